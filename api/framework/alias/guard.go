package alias

import "vertebra/storage/record"

// GuardKey returns the key of the record that serialises the conditional creates for a patient. A scan does not detect
// a concurrent insert, so each such create reads this record's version and advances it. Its body is empty, and its key
// cannot be that of an ID's fences.
func GuardKey(person record.Subject) record.Key {
	return record.Key{Subject: person, Table: record.AliasFences}
}
