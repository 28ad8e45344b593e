package people

import (
	"context"
	"iter"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Search is like [ViewFunc.Each], for a search whose result a client gets. It presents a former identity as an invalidated
// number that has no records. Its records stay until they have been copied, and any other response would reveal that the
// patient has a new identity.
func (s ViewFunc) Search(ctx context.Context, n fhir.Number, ask func(record.Reader, Holder) error) error {
	first, former := true, false
	return s.Each(ctx, n, func(r record.Reader, of Holder) error {
		if first {
			survivor := of
			if of.Into != "" { // only the surviving number says what has become of the patient
				var err error
				if survivor, err = s.WithView(r, n).Survivor(ctx, n); err != nil {
					return err
				}
			}
			first, former = false, survivor.Restrictions.OfFormerIdentity()
		}
		if former {
			r, of.Restrictions = noRecords{}, NumberOnly()
		}
		return ask(r, of)
	})
}

// noRecords is a record.Reader of an empty shard.
type noRecords struct{}

// Get implements record.Reader.
func (noRecords) Get(record.Key) (record.Record, bool, error) { return record.Record{}, false, nil }

// Scan implements record.Reader.
func (n noRecords) Scan(record.Subject, record.Table) iter.Seq2[record.Record, error] { return n.none }

// ScanFrom implements record.Reader.
func (n noRecords) ScanFrom(record.Subject, record.Table, string) iter.Seq2[record.Record, error] {
	return n.none
}

// History implements record.Reader.
func (n noRecords) History(record.Key) iter.Seq2[record.Record, error] { return n.none }

func (noRecords) none(func(record.Record, error) bool) {}
