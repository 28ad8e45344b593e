package people

import "vertebra/storage/record"

// FieldUnusual is the posting field of patients for whom IsUnusual is true. Its value is the NHS number. The field
// number is persisted and must not change.
const FieldUnusual uint16 = 12

// UnusualBackfill is the stored name of the backfill that adds the posting to older records.
const UnusualBackfill = "unusual"

// IsUnusual reports whether a number is merged, invalidated or very restricted. Few are, and a long list of patients
// needs to read only their records.
func (s AccessStatus) IsUnusual() bool {
	return s.Status.State != Live || s.Security == VeryRestricted
}

// UnusualPosting returns a patient's FieldUnusual posting.
func UnusualPosting(of record.Subject) record.Posting {
	return record.Posting{Field: FieldUnusual, Value: []byte(of)}
}
