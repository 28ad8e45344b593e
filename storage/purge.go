package storage

import (
	"vertebra/storage/record"
)

// obsoleteVersion is a version that a purge removes.
type obsoleteVersion struct {
	key record.Key
	// next is the index of the next newer version that stays, or 0 for a deletion that hides nothing any more.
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

// obsoleteIn returns the versions in a span that no read at or above an index needs, and stops once it has enough. Those
// of a record are newest first, so that a delta goes before its base. A deletion follows all that it hides.
func (a *applier) obsoleteIn(s span, at uint64, enough int) (all []obsoleteVersion, _ error) {
	var current obsoleteVersion    // the version of the record that is visible at the index
	var deletion []obsoleteVersion // current, if it is a deletion
	for kv, err := range scan(a.reader, s) {
		if err != nil || len(all) >= enough {
			return all, err
		}
		key, index, err := cutRecord(kv.key)
		if err != nil {
			return nil, err
		}
		if index > at {
			continue
		}
		if key == current.key {
			all = append(all, obsoleteVersion{key, index, current.index})
			continue
		}
		h, _, _, err := cutVersionValue(kv.value)
		if err != nil {
			return nil, err
		}
		all, deletion, current = append(all, deletion...), nil, obsoleteVersion{key: key, index: index}
		if h.deleted() {
			deletion = append(deletion, current)
		}
	}
	return append(all, deletion...), nil
}
