package people

import "vertebra/storage/record"

// FieldUnusual is that of the posting which a Patient has that IsUnusual. Its value is the NHS number. On disk.
const FieldUnusual uint16 = 12

// UnusualBackfill names the backfill after which older Patients have that posting too. On disk.
const UnusualBackfill = "unusual"

// IsUnusual reports whether a number cannot be listed as it is: it was merged or invalidated, or the person is very restricted. Few
// are, and a list of many people need read no other Patients.
func (s Standing) IsUnusual() bool {
	return s.Status.State != Live || s.Security == VeryRestricted
}

// UnusualPosting is the posting of FieldUnusual.
func UnusualPosting(of record.Subject) record.Posting {
	return record.Posting{Field: FieldUnusual, Value: []byte(of)}
}
