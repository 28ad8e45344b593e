package requests

import (
	"cmp"
	"slices"

	"vertebra/storage/record"
)

const (
	// A view fetches the first page of a history with its firstPageAt-th record, and from its allPagesAt-th, as many pages
	// as it needs. A reader of a few records should not pay for a long history.
	firstPageAt, allPagesAt = 4, 16
	// maxAheadBytes limits what a view keeps of one history. Earlier records are then fetched singly.
	maxAheadBytes = 32 << 20
)

// readAhead holds consecutive records of one subject and table, so that the calls of a remote view depend on the bytes
// that it reads and not on the number of records. It only moves forward, so no order of reads fetches a page twice.
type readAhead struct {
	gets int
	// records are all those whose Rest is at least from, and is below next unless complete is set.
	records    []record.Record
	from, next string
	complete   bool
	bytes      int
}

// readAheadTo counts a read of key, and fetches the pages that it justifies. It returns nil unless the table is a history.
func (r *RemoteRead) readAheadTo(key record.Key) (*readAhead, error) {
	if !isHistory(key.Table) {
		return nil, nil
	}
	if r.histories == nil {
		r.histories = map[record.Key]*readAhead{}
	}
	start := record.Key{Subject: key.Subject, Table: key.Table}
	a := cmp.Or(r.histories[start], new(readAhead))
	r.histories[start] = a
	a.gets++
	for due := a.gets == firstPageAt; due || a.gets >= allPagesAt; due = false {
		if a.complete || key.Rest < a.next {
			break
		}
		start.Rest = a.next
		page, err := r.ask(readScan, start, 0)
		if err != nil {
			return nil, err
		}
		a.add(page)
	}
	return a, nil
}

// add appends the next page, and drops the earliest records beyond the limit.
func (a *readAhead) add(page bundle) {
	a.complete = page.Complete || len(page.Records) == 0
	for _, found := range page.Records {
		a.records = append(a.records, found)
		a.bytes += len(found.Body) + len(found.Attributes)
		a.next = found.Key.Rest + "\x00"
	}
	for a.bytes > maxAheadBytes {
		a.bytes -= len(a.records[0].Body) + len(a.records[0].Attributes)
		a.records[0] = record.Record{}
		a.records = a.records[1:]
		a.from = a.records[0].Key.Rest
	}
}

// covers reports whether a has the record, if it exists. a may be nil.
func (a *readAhead) covers(key record.Key) bool {
	return a != nil && key.Rest >= a.from && (a.complete || key.Rest < a.next)
}

func (a *readAhead) get(key record.Key) (record.Record, bool, error) {
	i, found := slices.BinarySearchFunc(a.records, key.Rest, func(r record.Record, rest string) int {
		return cmp.Compare(r.Key.Rest, rest)
	})
	if !found {
		return record.Record{}, false, nil
	}
	return a.records[i], true, nil
}

// isHistory reports whether a table has clinical records of which a request may read all that a patient has.
func isHistory(t record.Table) bool {
	switch t {
	case record.Results, record.ResultDocuments, record.Referrals, record.ReferralContents, record.ReferralMessages,
		record.CareContacts, record.Immunisations, record.Implants, record.Activities, record.Communications:
		return true
	}
	return t.GrowsWithHistory()
}
