package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// A backup's journal is the sequence of objects in cuts/ID. Each holds a few cuts and, for every shard that wrote a
// little, a fragment with its new log entries. One object therefore serves all shards. The leader later writes each
// shard's fragments again as one segment, so a restore needs only the last few minutes of the journal.
//
//	0 | length, JSON array of cuts | for each fragment: length, chain name, length, encoded segment
//
// An object without fragments may be just the JSON array, which is all that older releases read and write.

// JournalRange locates the fragments of one chain. The zero value means that segments hold all entries.
type JournalRange struct {
	// After is the last entry in the chain's segments.
	After consensus.EntryID `json:"after"`
	// Backup is the ID of the backup whose journal has the fragments.
	Backup string `json:"backup"`
	// First and Last name the objects with the first and last fragments, and Objects counts that range.
	First   string `json:"first"`
	Last    string `json:"last"`
	Objects int    `json:"objects"`
	// incomplete is set by Around if the listing has too few objects in the range.
	incomplete bool
}

// segmentsEnd returns an entry that the chain's segments had reached when the cut was written.
func (s ShardCut) segmentsEnd() consensus.EntryID {
	if s.Journal.Objects == 0 {
		return s.EntryID
	}
	return s.Journal.After
}

// JournalName returns the name of the journal object whose first cut is c.
func (c Cut) JournalName() string { return c.Time.UTC().Format(cutsTime) }

func (c Cluster) journalFolder(backup string) string {
	return path.Join(c.ID, "cuts", path.Base(backup))
}

// PutJournal writes cuts together with encoded segments, keyed by chain name.
func (c Cluster) PutJournal(ctx context.Context, backup string, cuts []Cut, fragments map[string][]byte) error {
	if len(fragments) == 0 {
		return c.PutCuts(ctx, backup, cuts)
	}
	encoded, err := json.Marshal(cuts)
	if err != nil {
		return err
	}
	content := record.AppendBytes([]byte{0}, encoded)
	for _, chain := range slices.Sorted(maps.Keys(fragments)) {
		content = record.AppendBytes(record.AppendBytes(content, chain), fragments[chain])
	}
	_, err = c.archive.putFormat(ctx, c.journalFolder(backup)+"/"+cuts[0].JournalName(), journalFormat, content)
	return err
}

// splitJournal splits a journal object into its JSON and its fragments. It returns nothing if the object is malformed.
func splitJournal(content []byte) (cuts []byte, fragments map[string][]byte) {
	rest, framed := bytes.CutPrefix(content, []byte{0})
	if !framed {
		return content, nil
	}
	r := record.Decoder{Rest: rest}
	cuts, fragments = r.Bytes(), map[string][]byte{}
	for len(r.Rest) > 0 && !r.Bad {
		chain := string(r.Bytes())
		fragments[chain] = r.Bytes()
	}
	if r.Bad {
		return nil, nil
	}
	return cuts, fragments
}

func decodeCuts(name string, content []byte) (cuts []Cut, err error) {
	if encoded, _ := splitJournal(content); json.Unmarshal(encoded, &cuts) != nil || len(cuts) == 0 {
		return nil, fmt.Errorf("%s: %w", name, objstore.ErrDamaged)
	}
	return cuts, nil
}

func (a *Archive) getCuts(ctx context.Context, name string) ([]Cut, error) {
	content, err := a.get(ctx, name)
	if err != nil {
		return nil, err
	}
	return decodeCuts(name, content)
}

// markIncomplete compares the journal ranges of some cuts with the sorted listing of a backup's journal.
func (c Cluster) markIncomplete(cuts []Cut, backup string, names []string) {
	prefix := c.journalFolder(backup) + "/"
	for _, cut := range cuts {
		for i := range cut.Shards {
			if r := &cut.Shards[i].Journal; r.Backup == backup {
				first, hasFirst := slices.BinarySearch(names, prefix+r.First)
				last, hasLast := slices.BinarySearch(names, prefix+r.Last)
				r.incomplete = !hasFirst || !hasLast || last-first+1 < r.Objects
			}
		}
	}
}

func (c Cluster) missingFromJournal(of ShardCut) error {
	return fmt.Errorf("%s: an object from %s to %s with entries of shard %d: %w",
		c.journalFolder(of.Journal.Backup), of.Journal.First, of.Journal.Last, of.Shard, objstore.ErrMissing)
}

// journalNames lists the objects that cover the journal ranges of some shards of one cut.
func (c Cluster) journalNames(ctx context.Context, shards []ShardCut) (names []string, err error) {
	var backup, first, last string
	for _, s := range shards {
		if r := s.Journal; r.First != "" {
			backup, first, last = r.Backup, min(cmp.Or(first, r.First), r.First), max(last, r.Last)
		}
	}
	if first == "" {
		return nil, nil
	}
	items, err := c.archive.store.listAfter(ctx, c.journalFolder(backup), first[:len(first)-1])
	for _, found := range items {
		if found.Name <= last {
			names = append(names, c.journalFolder(backup)+"/"+found.Name)
		}
	}
	return names, err
}

// tail collects the entries between a chain's last segment and a cut.
type tail struct {
	to      ShardCut
	end     consensus.EntryID // the last entry so far
	entries []consensus.RawEntry
	damage  error // the first unreadable object, which matters only if end falls short of the cut
}

// add appends the entries of a fragment that continue the tail. Fragments of a deposed leader may overlap others.
func (t *tail) add(fragment []byte) {
	previous, entries, _ := DecodeSegment(fragment) // without entries the tail falls short, which the caller notices
	for _, entry := range entries {
		mark := entry.ID()
		if previous.Matches(t.end) && entry.Index <= t.to.Index {
			t.entries, t.end = append(t.entries, entry), mark
		}
		previous = mark
	}
}

// readTails extends tails as far as the journal allows, reading each object once.
func (c Cluster) readTails(ctx context.Context, tails []*tail) error {
	var shards []ShardCut
	for _, t := range tails {
		if t.end.Index < t.to.Index {
			shards = append(shards, t.to)
		}
	}
	names, err := c.journalNames(ctx, shards)
	for err == nil && len(names) > 0 {
		for content, failed := range c.archive.getAll(ctx, names, readAhead) { // stops after an error
			names = names[1:]
			if !objstore.IsUnreadable(failed) {
				err = failed
			}
			_, fragments := splitJournal(content)
			for _, t := range tails {
				t.damage = cmp.Or(t.damage, failed)
				if fragments[t.to.Chain] != nil {
					t.add(fragments[t.to.Chain])
				}
			}
		}
	}
	return err
}

// Resume prepares the chains of the newest cut for a new leader. It writes the entries that only the journal has as
// segments, and returns the last entry of each chain, or the zero mark if the chain cannot be continued.
//
// It lists only what was written since the cut, so its cost does not depend on the length of the chains.
func (c Cluster) Resume(ctx context.Context, cut Cut) ([]consensus.EntryID, error) {
	ends, tails := make([]consensus.EntryID, len(cut.Shards)), make([]*tail, len(cut.Shards))
	err := forEach(ctx, len(ends), 4*readAhead, func(ctx context.Context, i int) error {
		to := cut.Shards[i]
		chain, end := c.Chain(to.Chain), to.segmentsEnd()
		items, err := c.archive.store.listAfter(ctx, chain.folder, fmt.Sprintf(segmentPattern, end.Index+1, 0))
		if later := contiguous(items, end.Index); len(later) > 0 {
			end, err = chain.lastEntry(ctx, later[len(later)-1].span)
		}
		ends[i], tails[i] = end, (&tail{to: to, end: end})
		if objstore.IsUnreadable(err) {
			return nil
		}
		return err
	})
	if err == nil {
		err = c.readTails(ctx, tails)
	}
	if err != nil {
		return nil, err
	}
	return ends, forEach(ctx, len(ends), readAhead, func(ctx context.Context, i int) (err error) {
		if t := tails[i]; len(t.entries) > 0 {
			_, err = c.Chain(t.to.Chain).PutSegment(ctx, ends[i], t.entries)
			ends[i] = t.end
			if errors.Is(err, objstore.ErrExists) {
				ends[i], err = consensus.EntryID{}, nil
			}
		}
		return err
	})
}
