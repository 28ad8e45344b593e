package record

import "iter"

// Reader reads a shard at a fixed log index. The byte slices in returned records are immutable and remain valid for the
// Reader's lifetime.
type Reader interface {
	// Get returns the newest version of a record and reports whether the record exists.
	Get(Key) (Record, bool, error)
	// Scan yields a subject's records in one table, ordered by Key.Rest.
	Scan(Subject, Table) iter.Seq2[Record, error]
	// ScanFrom is like Scan but starts at the first record with Rest >= from.
	ScanFrom(subject Subject, table Table, from string) iter.Seq2[Record, error]
	// History yields a record's retained versions, newest first. A deletion appears with Version 0 and no body.
	History(Key) iter.Seq2[Record, error]
}
