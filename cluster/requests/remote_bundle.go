package requests

import (
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/cluster/shard"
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
	hint *prefetch.Hint
	// walked lists the tables of the walk that has fetched the bundle, if any.
	walked  []record.Table
	request record.RequestID
	outcome *record.Outcome
	index   uint64 // log index of the outcome
}

// Holds reports whether b has all of the subject's records in the table.
func (b *bundle) Holds(table record.Table) bool {
	if b.hint != nil {
		return slices.Contains(b.hint.Tables, table) && b.hasRequested(table)
	}
	if table > record.LastTable { // only a walk prefetches an internal table
		return slices.Contains(b.walked, table) && !slices.Contains(b.Partial, byte(table))
	}
	return b.hasRequested(table)
}

// holdsKey reports whether b has the subject's record with the given key, if there is one.
func (b *bundle) holdsKey(key record.Key) bool {
	same := func(k record.Key) bool { return k.Table == key.Table && k.Rest == key.Rest }
	return b.Holds(key.Table) || b.hint != nil && slices.ContainsFunc(b.hint.Keys, same) && b.hasRequested(key.Table)
}

// holdsSelection reports whether b has all of the subject's records in a selection.
func (b *bundle) holdsSelection(s *record.Selection) bool {
	return b.hint != nil && b.hint.Selection != nil && b.hint.Selection.Equal(s) && b.hasRequested(s.Table)
}

// hasRequested reports whether no requested record of the table was left out.
func (b *bundle) hasRequested(table record.Table) bool {
	return b.Complete || len(b.Partial) > 0 && !slices.Contains(b.Partial, byte(table))
}

// bundleBytes limits the total size of prefetched records, and bundleRecordBytes the size of each. Nearly all patients
// fit. An occasional large record is fetched on demand.
const (
	bundleBytes       = 64 << 10
	bundleRecordBytes = 16 << 10
)

// bundleOf collects the records and the outcome that a request asks for.
func bundleOf(r *shard.Replica, from *storage.View, req viewRequest) (b bundle, err error) {
	if req.hint != nil {
		b, err = bundleOfHint(r, from, req.subject, req.hint)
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

// bundleOfHint collects the records that a hint lists. Those outside its tables are read through the read cache. They may
// add up to readBytes, because the reader is likely to need each of them.
func bundleOfHint(r *shard.Replica, from *storage.View, subject record.Subject, hint *prefetch.Hint) (bundle, error) {
	// The reader's scan of a table must not find a record twice.
	tables := slices.Clone(hint.Tables)
	slices.Sort(tables)
	b, err := bundleOfTables(from, subject, slices.Compact(tables))
	if err != nil {
		return b, err
	}
	c := hintCollector{bundle: b, from: from, subject: subject, tables: hint.Tables}
	if err := c.addKeys(hint.Keys); err != nil {
		return b, err
	}
	if s := hint.Selection; s != nil && !slices.Contains(hint.Tables, s.Table) {
		for found, err := range selected(r, from, subject, s, "") {
			if err != nil {
				return b, err
			}
			if !c.add(found) {
				break
			}
		}
	}
	err = c.addKeys(linkedKeys(c.Records, hint.Links))
	return c.bundle, err
}

// hintCollector adds single records to a bundle that already has some whole tables.
type hintCollector struct {
	bundle
	from    *storage.View
	subject record.Subject
	tables  []record.Table
	size    int
}

// add adds a record, or reports false if it is too large.
func (c *hintCollector) add(found record.Record) bool {
	n := len(found.Body) + len(found.Attributes)
	if c.size+n > readBytes {
		c.Complete, c.Partial = false, append(c.Partial, byte(found.Key.Table))
		return false
	}
	c.size += n
	c.Records = append(c.Records, found)
	return true
}

// addKeys adds the records that exist, outside the tables that are complete or known to be incomplete.
func (c *hintCollector) addKeys(keys []record.Key) error {
	for _, key := range keys {
		if slices.Contains(c.tables, key.Table) || slices.Contains(c.Partial, byte(key.Table)) {
			continue
		}
		key.Subject = c.subject
		found, exists, err := c.from.Get(key)
		if err != nil {
			return err
		}
		if exists {
			c.add(found)
		}
	}
	return nil
}

// linkedKeys returns the keys to which links lead from some records.
func linkedKeys(records []record.Record, links []prefetch.Link) (keys []record.Key) {
	for _, link := range links {
		for _, found := range records {
			if found.Key.Table != link.From {
				continue
			}
			rest := found.Key.Rest
			if link.Member != "" {
				rest = gjson.GetBytes(found.Body, gjson.Escape(link.Member)).Str
			}
			keys = append(keys, record.Key{Table: link.To, Rest: rest + link.Suffix})
		}
	}
	return keys
}

// bundleOfSubject collects a subject's records in the tables of the services, except for those that keep growing. A reader
// needs few of those, and says which in a hint.
func bundleOfSubject(from *storage.View, subject record.Subject) (b bundle, err error) {
	tables, err := from.CandidateTables(subject, record.LastTable)
	if err != nil {
		return b, err
	}
	var omitted []byte
	tables = slices.DeleteFunc(tables, func(table record.Table) bool {
		// Every node adds an audit block to every shard about once a second.
		grows := table.GrowsWithHistory() || table == record.AuditBlocks
		if grows {
			omitted = append(omitted, byte(table))
		}
		return grows
	})
	b, err = bundleOfTables(from, subject, tables)
	b.Partial = append(b.Partial, omitted...)
	b.Complete = len(b.Partial) == 0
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
