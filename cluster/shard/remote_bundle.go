package shard

import (
	"slices"

	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// bundle is a set of one subject's records, and optionally the stored outcome of a request. The records of a scanned
// table are in key order. Complete means that no requested record was left out. Otherwise Partial lists the tables in
// which some were.
type bundle struct {
	Records  []record.Record
	Complete bool
	Partial  []byte
	// If set, hint lists the records that were requested. The bundle says nothing about any others.
	hint    *prefetch.Hint
	request record.RequestID
	outcome *record.Outcome
	index   uint64 // log index of the outcome
}

// Holds reports whether b has all of the subject's records in the table.
func (b *bundle) Holds(table record.Table) bool {
	if b.hint != nil {
		return slices.Contains(b.hint.Tables, table) && b.hasRequested(table)
	}
	return table <= record.LastTable && b.hasRequested(table) // internal tables are not prefetched
}

// holdsKey reports whether b has the subject's record with the given key, if there is one.
func (b *bundle) holdsKey(key record.Key) bool {
	same := func(k record.Key) bool { return k.Table == key.Table && k.Rest == key.Rest }
	return b.Holds(key.Table) || b.hint != nil && slices.ContainsFunc(b.hint.Keys, same) && b.hasRequested(key.Table)
}

// hasRequested reports whether no requested record of the table was left out.
func (b *bundle) hasRequested(table record.Table) bool {
	return b.Complete || len(b.Partial) > 0 && !slices.Contains(b.Partial, byte(table))
}

// bundleBytes limits the total size of prefetched records, and bundleRecordBytes the size of each. Nearly all patients
// fit. An occasional large record, such as a summary, is fetched on demand.
const (
	bundleBytes       = 64 << 10
	bundleRecordBytes = 16 << 10
)

// bundleOf collects the records and the outcome that a request asks for.
func bundleOf(from *storage.View, req viewRequest) (b bundle, err error) {
	if req.hint != nil {
		b, err = bundleOfHint(from, req.subject, req.hint)
	} else {
		b, err = bundleOfSubject(from, req.subject)
	}
	if err != nil || req.request.IsZero() {
		return b, err
	}
	outcome, at, found, err := from.Outcome(req.subject, req.request)
	if found {
		b.outcome, b.index = &outcome, at
	}
	return b, err
}

// bundleOfHint collects the records that a hint lists. Its keys are read through the read cache. They may add up to
// readBytes, because the reader is likely to need each of them.
func bundleOfHint(from *storage.View, subject record.Subject, hint *prefetch.Hint) (bundle, error) {
	// The reader's scan of a table must not find a record twice.
	tables := slices.Clone(hint.Tables)
	slices.Sort(tables)
	b, err := bundleOfTables(from, subject, slices.Compact(tables))
	if err != nil {
		return b, err
	}
	size := 0
	for _, key := range hint.Keys {
		if slices.Contains(hint.Tables, key.Table) {
			continue
		}
		key.Subject = subject
		found, exists, err := from.Get(key)
		switch n := len(found.Body) + len(found.Attributes); {
		case err != nil:
			return b, err
		case size+n > readBytes:
			b.Complete, b.Partial = false, append(b.Partial, byte(key.Table))
		case exists:
			size += n
			b.Records = append(b.Records, found)
		}
	}
	return b, nil
}

// bundleOfSubject collects a subject's records in all tables of the services.
func bundleOfSubject(from *storage.View, subject record.Subject) (b bundle, err error) {
	tables, err := from.CandidateTables(subject, record.LastTable)
	if err != nil {
		return b, err
	}
	// Every node adds an audit block to every shard about once a second, and has no use for the oldest ones.
	audit := slices.Index(tables, record.AuditBlocks)
	if audit >= 0 {
		tables = slices.Delete(tables, audit, audit+1)
	}
	b, err = bundleOfTables(from, subject, tables)
	if audit >= 0 {
		b.Complete, b.Partial = false, append(b.Partial, byte(record.AuditBlocks))
	}
	return b, err
}

// bundleOfTables collects a subject's records within the limits of bundleBytes and bundleRecordBytes.
func bundleOfTables(from StateReader, subject record.Subject, tables []record.Table) (b bundle, err error) {
	size := 0
	for _, table := range tables {
		for found, err := range from.ScanFrom(subject, table, "") {
			if err != nil {
				return b, err
			}
			n := len(found.Body) + len(found.Attributes)
			if n > bundleRecordBytes || size+n > bundleBytes {
				// Skip the rest of the table, which may be long.
				b.Partial = append(b.Partial, byte(table))
				break
			}
			size += n
			b.Records = append(b.Records, clone(found))
		}
	}
	b.Complete = len(b.Partial) == 0
	return b, nil
}

// clone copies a record out of the view's memory.
func clone(r record.Record) record.Record {
	r.Body, r.Attributes = slices.Clone(r.Body), slices.Clone(r.Attributes)
	return r
}
