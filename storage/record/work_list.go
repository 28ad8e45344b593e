package record

// These posting fields are work lists: they list records by a status that nearly every record leaves. The store skips
// their outdated postings, so a scan does not pay for a list's history. The numbers are stored on disk.
const (
	FieldPharmacyList     uint16 = 3000
	FieldRegistrationList uint16 = 3400
	FieldReferralList     uint16 = 8701
	FieldDeathList        uint16 = 10000
	// FieldLabels holds the [Labelled] postings of all tables.
	FieldLabels uint16 = 14000
)

// These posting fields list the quality states of a practice's patients, and the patients who are restricted, merged or
// invalidated. The numbers are stored on disk.
const (
	FieldPracticeQuality uint16 = 11000
	FieldConcealed       uint16 = 14001
)

// IsWorkList reports whether a posting field is a work list. The result affects only speed.
func IsWorkList(field uint16) bool {
	return field == FieldPharmacyList || field == FieldRegistrationList || field == FieldReferralList ||
		field == FieldDeathList || field == FieldLabels
}

// HasListChanges reports whether the store tracks the changes to the lists in a posting field, so that their totals can
// be cached. A list is the postings whose values agree up to the first zero byte. The result affects only speed.
func HasListChanges(field uint16) bool {
	return field == FieldRegistrationList || field == FieldDeathList || field == FieldPracticeQuality ||
		field == FieldConcealed
}
