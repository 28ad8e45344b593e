package record

// These posting fields are work lists: they list records by a status that nearly every record leaves. The store skips
// their outdated postings, so a scan does not pay for a list's history. The numbers are stored on disk.
const (
	FieldPharmacyList     uint16 = 3000
	FieldRegistrationList uint16 = 3400
	FieldReferralList     uint16 = 8701
	FieldDeathList        uint16 = 10000
)

// IsWorkList reports whether a posting field is a work list. The result affects only speed.
func IsWorkList(field uint16) bool {
	return field == FieldPharmacyList || field == FieldRegistrationList || field == FieldReferralList ||
		field == FieldDeathList
}
