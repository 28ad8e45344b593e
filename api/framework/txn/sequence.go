package txn

import (
	"vertebra/storage/record"
)

// Sequence runs transaction functions in order, as parts of tx. In each of them, Get sees the earlier writes of tx, but
// scans and histories do not. Only the last write of a record is committed.
func (tx *Tx) Sequence(parts ...Func) error {
	for _, part := range parts {
		m, err := Run(pendingReader{tx}, tx.Subject(), part)
		if err != nil {
			return err
		}
		for _, read := range m.Reads {
			if tx.writeOf(read.Key) == nil {
				tx.Require(read.Key, read.Version)
			}
		}
		for _, w := range m.Writes {
			if earlier := tx.writeOf(w.Key); earlier != nil {
				*earlier = w
			} else {
				tx.BlindWrite(w)
			}
		}
		tx.mutation.Appends = append(tx.mutation.Appends, m.Appends...)
		tx.mutation.Purges = append(tx.mutation.Purges, m.Purges...)
		tx.Emit(m.Events...)
	}
	return nil
}

// writeOf returns the transaction's write of a record, or nil.
func (tx *Tx) writeOf(key record.Key) *record.Write {
	for i := range tx.mutation.Writes {
		if w := &tx.mutation.Writes[i]; w.Key == key {
			return w
		}
	}
	return nil
}

// pendingReader reads single records as a transaction will leave them.
type pendingReader struct{ *Tx }

// Get implements record.Reader.
func (r pendingReader) Get(key record.Key) (record.Record, bool, error) {
	w := r.writeOf(key)
	if w == nil {
		return r.Tx.Get(key)
	}
	return record.Record{Key: key, Version: w.Version, Attributes: w.Attributes, Body: w.Body}, w.Version != 0, nil
}
