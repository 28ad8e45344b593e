package storage

import (
	"vertebra/storage/record"
)

// obsoleteVersion is a version that a purge removes.
type obsoleteVersion struct {
	key record.Key
	// next is the index of the version that replaced it, or 0 for a deletion that hides nothing any more.
	index, next uint64
}

// purge removes the versions in a purge marker's scope that were replaced at or before its index, and the deletions that
// hid them. It reports false if the work limit stopped it, which happens only after it has removed a version.
//
// It keeps no position, because what it has removed is not found again. The state therefore stays the only input, as
// replicas require.
func (a *applier) purge(g garbage, at uint64, left *int) (done bool, err error) {
	for _, s := range purgedSpans(g) {
		obsolete, err := a.obsoleteIn(s, at, max(*left, 0)+2)
		if err != nil {
			return false, err
		}
		for i, v := range obsolete {
			*left--
			if err := a.dropVersion(v.key, v.index, v.next, left); err != nil {
				return false, err
			}
			if *left <= 0 && i < len(obsolete)-1 {
				return false, nil
			}
		}
	}
	return true, nil
}

// purgedSpans returns the spans of the record versions that a purge marker covers. For a whole subject they do not
// depend on record.LastTable, which differs between releases.
func purgedSpans(g garbage) (spans []span) {
	switch g.purge {
	case record.PurgeRecord:
		return []span{within(appendRecord(nil, g.key))}
	case record.PurgeTable:
		return []span{within(appendSubject(nil, g.key.Subject, g.key.Table))}
	}
	for table := record.Table(1); table < record.OutboxCursors; table++ {
		spans = append(spans, within(appendSubject(nil, g.key.Subject, table)))
	}
	return spans
}

// obsoleteIn returns the versions in a span that no read at or above an index needs. Those of each record are complete
// and oldest first, so that a deletion never goes before what it hides. It stops once it has enough.
func (a *applier) obsoleteIn(s span, at uint64, enough int) (all []obsoleteVersion, _ error) {
	var newestFirst []obsoleteVersion // of the current record
	var newer obsoleteVersion
	flush := func() {
		for i := len(newestFirst) - 1; i >= 0; i-- {
			all = append(all, newestFirst[i])
		}
		newestFirst = newestFirst[:0]
	}
	for kv, err := range scan(a.reader, s) {
		if err != nil {
			return nil, err
		}
		key, index, err := cutRecord(kv.key)
		if err != nil {
			return nil, err
		}
		if index > at {
			continue
		}
		if key == newer.key {
			newer = obsoleteVersion{key, index, newer.index}
			newestFirst = append(newestFirst, newer)
			continue
		}
		flush()
		if len(all) >= enough {
			break
		}
		h, _, _, err := cutVersionValue(kv.value)
		if err != nil {
			return nil, err
		}
		newer = obsoleteVersion{key: key, index: index}
		if h.deleted() {
			newestFirst = append(newestFirst, newer)
		}
	}
	flush()
	return all, nil
}
