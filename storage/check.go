package storage

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// DefaultFindings is how many findings a check reports when its options do not say.
const DefaultFindings = 100

// CheckOptions say how to check a store.
type CheckOptions struct {
	// FS is where the store lives; nil is the machine's file system.
	FS FS
	// CacheBytes bounds the block cache; 0 is DefaultCacheBytes.
	CacheBytes int64
	// MaxFindings bounds how many findings are reported; 0 is DefaultFindings. The
	// report counts them all.
	MaxFindings int
	// Found is told of each finding as it is made; may be nil.
	Found func(Finding)
}

// Finding is one thing that does not fit. It names the record by slot, table and
// redacted subject.
type Finding struct {
	Shard   ShardID
	Problem Problem
	Slot    record.Slot
	Table   record.Table
	Subject record.Subject // prints redacted
	Index   uint64         // log index, 0 where there is none
}

// String prints the finding as one line.
func (f Finding) String() string {
	return fmt.Sprintf("shard %d: %s: slot %d, table %d, %v, log index %d",
		f.Shard, f.Problem, f.Slot, f.Table, f.Subject, f.Index)
}

// Problem says what does not fit.
type Problem string

// The problems that a check knows.
const (
	// ProblemKey: a key that this package does not write.
	ProblemKey Problem = "unreadable key"
	// ProblemValue: a value that this package does not write.
	ProblemValue Problem = "unreadable value"
	// ProblemSlot: a record in a slot that is not its subject's, or that no shard has.
	ProblemSlot Problem = "record in a wrong slot"
	// ProblemAhead: something written by an entry above the applied index.
	ProblemAhead Problem = "written above the applied index"
	// ProblemDocument: a version without the search record that it should have, or one
	// that is another version's.
	ProblemDocument Problem = "search record does not fit its record"
	// ProblemPostingMissing: a search record carries a posting that is not there.
	ProblemPostingMissing Problem = "posting missing"
	// ProblemPostingCover: a posting covers another search record than its record has.
	ProblemPostingCover Problem = "posting covers another search record"
	// ProblemPostingDead: a posting that no kept version of its record carries.
	ProblemPostingDead Problem = "posting that no version carries"
	// ProblemOutcome: an expiry without its outcome.
	ProblemOutcome Problem = "expiry without an outcome"
	// ProblemLogGap: a log that misses entries between its first and its last.
	ProblemLogGap Problem = "log with a gap"
	// ProblemLogShort: a log that does not reach the applied index of its state, or
	// begins behind it, so that the state cannot be brought up to date.
	ProblemLogShort Problem = "log does not meet its state"
)

// CheckReport sums a check up.
type CheckReport struct {
	Shards, Records, Versions, Documents, Postings, Queued, Outcomes, LogEntries uint64
	// Findings counts all, also those that were not reported.
	Findings uint64
}

// CheckStore opens the store in dir for reading and checks all of it: that keys and
// values can be read, that records and their search records fit, that every posting
// carried is there and every posting there is carried, that nothing is newer than the
// applied index, that logs have no gaps and meet their states (a shard's log is the
// group's of the same number). Reading everything also verifies the database's own
// checksums: a block that fails them ends the check with ErrDamaged.
func CheckStore(dir string, o CheckOptions) (report CheckReport, err error) {
	s, err := Open(dir, Options{FS: o.FS, CacheBytes: o.CacheBytes, ReadOnly: true})
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	return s.Check(o)
}

// Check checks an open store, as its state is at the call: a node writes on its own account too.
func (s *Store) Check(o CheckOptions) (report CheckReport, err error) {
	if o.MaxFindings == 0 {
		o.MaxFindings = DefaultFindings
	}
	state := s.state.NewSnapshot()
	defer func() { err = errors.Join(err, state.Close()) }()
	c := &checker{db: state, options: o}
	if err := errors.Join(orDamage(StateFolder, c.shards()), orDamage(LogFolder, c.logs(s.logs))); err != nil {
		return c.report, fmt.Errorf("storage: check: %w", err)
	}
	return c.report, nil
}

type checker struct {
	db      pebble.Reader
	options CheckOptions
	report  CheckReport
	applied map[ShardID]uint64

	shard   ShardID
	kept    bookkeeping
	seek    *pebble.Iterator // for looking one key up
	carried []carriedPosting // those that wait to be looked up
	owed    uint64           // how many postings the search records carry
	cover   []byte           // what a posting of the newest version of the search record at hand may have
}

// carriedPosting is a posting that must be there, with what it may cover: nothing, unless the
// newest version of the record carries it.
type carriedPosting struct{ key, cover []byte }

func (c *checker) found(p Problem, k record.Key, index uint64) {
	c.report.Findings++
	if c.options.Found == nil || c.report.Findings > uint64(c.options.MaxFindings) {
		return
	}
	f := Finding{Shard: c.shard, Problem: p, Table: k.Table, Subject: k.Subject, Index: index}
	if k.Subject != "" {
		f.Slot = k.Slot()
	}
	c.options.Found(f)
}

func (c *checker) shards() error {
	c.applied = make(map[ShardID]uint64)
	var at []span
	for kv, err := range scan(c.db, within([]byte{spaceState})) {
		if err != nil {
			return err
		}
		kept, err := cutBookkeeping(kv.value)
		if err != nil || len(kv.key) != 3 {
			c.found(ProblemValue, record.Key{}, 0)
			continue
		}
		c.shard, c.kept = shardOfState(kv.key), kept
		c.applied[c.shard] = kept.index
		c.report.Shards++
		at = append(at, slotSpan(kept.Low, kept.High))
		if err := c.oneShard(); err != nil {
			return err
		}
	}
	// What is left lies in slots that no shard has.
	slices.SortFunc(at, func(a, b span) int { return bytes.Compare(a.low, b.low) })
	between := within([]byte{spaceRecord})
	c.shard = 0
	for _, s := range append(at, span{low: between.high, high: between.high}) {
		for kv, err := range scan(c.db, span{low: between.low, high: s.low}) {
			if err != nil {
				return err
			}
			k, index, _ := cutRecord(kv.key)
			c.found(ProblemSlot, k, index)
		}
		between.low = s.high
	}
	return nil
}

func (c *checker) oneShard() (err error) {
	if c.seek, err = c.db.NewIter(nil); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.seek.Close()) }()
	c.owed = 0
	if err := c.records(); err != nil {
		return err
	}
	if err := c.lookUp(); err != nil {
		return err
	}
	return errors.Join(c.postings(), c.upkeep())
}

// records checks all versions of all records and search records.
func (c *checker) records() error {
	var prefix []byte
	var of []record.Posting // what the versions of the search record at hand carry
	var last record.Key
	for kv, err := range scan(c.db, slotSpan(c.kept.Low, c.kept.High)) {
		if err != nil {
			return err
		}
		k, index, err := cutRecord(kv.key)
		if err == nil { // the slot need not be its own
			again := appendPart(appendSlotTable(nil, slotOf(kv.key), k.Table), string(k.Subject))
			if !bytes.Equal(kv.key, appendVersion(appendPart(again, k.Rest), index)) {
				err = errKey
			}
		}
		if err != nil {
			c.found(ProblemKey, record.Key{}, 0)
			continue
		}
		if k.Slot() != slotOf(kv.key) {
			c.found(ProblemSlot, k, index)
		}
		if index > c.kept.index {
			c.found(ProblemAhead, k, index)
		}
		if p := kv.key[:len(kv.key)-versionLen]; !bytes.Equal(p, prefix) {
			if err := c.owe(last, of); err != nil {
				return err
			}
			prefix, of, last, c.cover = append(prefix[:0], p...), of[:0], k, nil
			if k.Table < record.Documents {
				c.report.Records++
			}
		}
		if k.Table != record.Documents {
			err = c.version(k, index, kv.value)
		} else {
			of, err = c.document(k, index, kv.value, of)
		}
		if err != nil {
			return err
		}
	}
	return c.owe(last, of)
}

// version checks one version of a record, and that its search record is there.
func (c *checker) version(k record.Key, index uint64, value []byte) error {
	c.report.Versions++
	h, _, _, err := cutVersionValue(value)
	if err != nil || h.deleted() != (h.version == 0) {
		c.found(ProblemValue, k, index)
		return nil
	}
	if h.flags&(flagDocument|flagNoDocument) == 0 {
		return nil
	}
	d, at, err := seekDocument(c.seek, k, index)
	switch {
	case errors.Is(err, ErrCorrupt):
		c.found(ProblemValue, k, index)
		return nil
	case err != nil:
		return err
	}
	var fits bool
	switch {
	case h.flags&flagSameDocument != 0:
		fits = d.version != 0
	case h.flags&flagNoDocument != 0:
		fits = at == index && d.version == 0
	default:
		fits = at == index && d.version == h.version
	}
	if !fits {
		c.found(ProblemDocument, k, index)
	}
	return nil
}

// document checks that a search record stands beside a version, and collects what
// postings its versions carry.
func (c *checker) document(k record.Key, index uint64, value []byte, of []record.Posting) ([]record.Posting, error) {
	c.report.Documents++
	d, err := cutDocumentValue(value)
	if err != nil {
		c.found(ProblemValue, k, index)
		return of, nil
	}
	owner, err := documentOf(k)
	if err != nil {
		c.found(ProblemKey, k, index)
		return of, nil
	}
	if had, err := c.isHad(owner, index); err != nil || !had {
		c.found(ProblemDocument, owner, index)
		return of, err
	}
	carried := clonedPostings(d.postings)
	newest := c.cover == nil // it is not from here on, though it may be empty
	if newest {
		c.cover = d.appendCover([]byte{}, index)
	}
	for i := range carried {
		carried[i].Covers = newest // or may
	}
	return append(of, without(carried, of)...), nil
}

// isHad reports whether a version has the search record that was written at an index: the one
// written with it, or the first that is kept of those behind, which took it over.
func (c *checker) isHad(owner record.Key, at uint64) (bool, error) {
	prefix := appendRecord(nil, owner)
	if !c.seek.SeekLT(appendVersion(bytes.Clone(prefix), at-1)) || !bytes.HasPrefix(c.seek.Key(), prefix) {
		return false, c.seek.Error()
	}
	first := versionOf(c.seek.Key())
	if first == at {
		return true, nil
	}
	value, err := c.seek.ValueAndErr()
	if err != nil {
		return false, err
	}
	h, _, _, err := cutVersionValue(value)
	if err != nil || h.flags&flagSameDocument == 0 {
		return false, nil // what cannot be read is reported where its record is
	}
	_, of, err := seekDocument(c.seek, owner, first)
	return of == at, err
}

// owe notes that these postings of a search record must be there.
func (c *checker) owe(k record.Key, postings []record.Posting) error {
	const atOnce = 1 << 14
	if len(postings) == 0 {
		return nil
	}
	owner, err := documentOf(k)
	if err != nil {
		return nil // reported where it was read
	}
	for i, p := range postings {
		if !carries(postings[:i], p) { // one version may name a posting twice
			c.owed++
			carried := carriedPosting{key: appendPosting(nil, c.shard, p, owner)}
			if p.Covers {
				carried.cover = c.cover
			}
			c.carried = append(c.carried, carried)
		}
	}
	if len(c.carried) < atOnce {
		return nil
	}
	return c.lookUp()
}

// lookUp looks for the postings owed in key order, so that each seek begins where the
// last one ended.
func (c *checker) lookUp() error {
	slices.SortFunc(c.carried, func(a, b carriedPosting) int { return bytes.Compare(a.key, b.key) })
	it, err := c.db.NewIter(within([]byte{spacePosting}).options())
	if err != nil {
		return err
	}
	defer it.Close()
	has := func(key []byte) bool { return it.SeekGE(key) && bytes.Equal(it.Key(), key) }
	for _, carried := range c.carried {
		problem := ProblemPostingMissing
		if has(carried.key) || c.kept.Folding() && has(renumbered(carried.key, c.kept.Took)) {
			if cover := it.Value(); len(cover) == 0 || bytes.Equal(cover, carried.cover) {
				continue
			}
			problem = ProblemPostingCover
		}
		_, p, _ := cutPosting(carried.key)
		c.found(problem, p.Key, 0)
	}
	c.carried = c.carried[:0]
	return it.Error()
}

// space yields the shard's keys of one space, those that are not folded in yet too.
func (c *checker) space(space byte) iter.Seq2[pair, error] {
	return func(yield func(pair, error) bool) {
		for _, s := range append([]span{spaceSpan(space, c.shard)}, c.kept.otherSpans()...) {
			if s.low[0] != space || shardOfState(s.low) != c.shard && !c.kept.Folding() {
				continue
			}
			for kv, err := range scan(c.db, s) {
				if !yield(kv, err) {
					return
				}
			}
		}
	}
}

// postings counts the postings that are there. When all that are owed were found and
// there are no more than that, none is dead; only otherwise is each asked for its record.
func (c *checker) postings() error {
	var there uint64
	for kv, err := range c.space(spacePosting) {
		if err != nil {
			return err
		}
		there++
		if _, _, err := cutPosting(kv.key); err != nil {
			c.found(ProblemKey, record.Key{}, 0)
		}
	}
	c.report.Postings += there
	if there == c.owed {
		return nil
	}
	for kv, err := range c.space(spacePosting) {
		if err != nil {
			return err
		}
		field, p, err := cutPosting(kv.key)
		if err != nil || c.kept.Sorting() && c.kept.gave(p.Key.Subject) {
			continue
		}
		carried := false
		for ok := c.seek.SeekPrefixGE(appendRecord(nil, documentKey(p.Key))); ok && !carried; ok = c.seek.Next() {
			d, err := cutDocumentValue(c.seek.Value())
			carried = err == nil && carries(d.postings, record.Posting{Field: field, Value: p.Value})
		}
		if err := c.seek.Error(); err != nil {
			return err
		}
		if !carried || c.kept.gave(p.Key.Subject) {
			c.found(ProblemPostingDead, p.Key, 0)
		}
	}
	return nil
}
