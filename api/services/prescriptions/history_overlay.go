package prescriptions

import (
	"errors"
	"iter"
	"slices"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// errNotReplayable means that a rule has done something that an overlay does not model.
var errNotReplayable = errors.New("prescriptions: a rule that scans, appends or deletes cannot be replayed")

// overlay lets several transactions on one prescription run within another. Each reads the writes of those before it.
// It implements record.Reader.
type overlay struct {
	// If set, base has the records that were not written.
	base record.Reader
	// writes has the newest write of each record.
	writes []record.Write
}

// run runs a transaction, and keeps its writes. It drops the events, which would announce the past as news.
func (o *overlay) run(person record.Subject, fn txn.Func) error {
	m, err := txn.Run(o, person, fn)
	if len(m.Appends) > 0 || slices.ContainsFunc(m.Writes, func(w record.Write) bool { return w.Version == 0 }) {
		return errNotReplayable
	}
	for _, w := range m.Writes {
		if i := o.index(w.Key); i >= 0 {
			o.writes[i] = w
		} else {
			o.writes = append(o.writes, w)
		}
	}
	return err
}

func (o *overlay) index(key record.Key) int {
	return slices.IndexFunc(o.writes, func(w record.Write) bool { return w.Key == key })
}

// Get implements record.Reader.
func (o *overlay) Get(key record.Key) (record.Record, bool, error) {
	if i := o.index(key); i >= 0 {
		w := &o.writes[i]
		return record.Record{Key: key, Version: w.Version, Attributes: w.Attributes, Body: w.Body}, true, nil
	}
	if o.base == nil {
		return record.Record{}, false, nil
	}
	return o.base.Get(key)
}

// Scan implements record.Reader. It fails.
func (*overlay) Scan(record.Subject, record.Table) iter.Seq2[record.Record, error] { return failScan }

// ScanFrom implements record.Reader. It fails.
func (*overlay) ScanFrom(record.Subject, record.Table, string) iter.Seq2[record.Record, error] {
	return failScan
}

// History implements record.Reader. It fails.
func (*overlay) History(record.Key) iter.Seq2[record.Record, error] { return failScan }

func failScan(yield func(record.Record, error) bool) { yield(record.Record{}, errNotReplayable) }
