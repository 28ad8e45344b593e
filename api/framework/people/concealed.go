package people

import (
	"vertebra/index"
	"vertebra/storage/record"
)

// ConcealedBackfill is the stored name of the backfill that adds ConcealedPosting to older records.
const ConcealedBackfill = "concealed"

// IsConcealed reports whether a number is merged, invalidated or restricted in any way.
func (s AccessStatus) IsConcealed() bool { return s.Status.State != Live || s.Security != Unrestricted }

// ConcealedPosting returns the posting of a patient for whom IsConcealed is true, in the form that index.Owners needs.
func (s AccessStatus) ConcealedPosting(of record.Subject) record.Posting {
	value := append([]byte("\x00"+of), 0, byte(s.Status.State), byte(s.Security))
	return record.Posting{Field: record.FieldConcealed, Value: value}
}

// UnrestrictedOwners makes a tally omit the records of restricted and invalidated patients, and set apart those under a
// merged number, whose patient may be in another shard.
func UnrestrictedOwners() *index.Owners {
	treat := func(attributes []byte) index.Treatment {
		switch s, err := AccessStatusOf(record.Record{Attributes: attributes}); {
		case s.Status.State == Superseded:
			return index.TreatApart
		case err != nil || s.IsConcealed():
			return index.TreatAsAbsent
		}
		return index.TreatAsUsual
	}
	return &index.Owners{
		Field: record.FieldConcealed, Backfill: ConcealedBackfill, Table: uint8(record.Demographics), Treat: treat,
	}
}
