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

// DefaultFindings is the default for CheckOptions.MaxFindings.
const DefaultFindings = 100

// CheckOptions configures a consistency check.
type CheckOptions struct {
	// FS is the store's file system. If nil, the operating system's is used.
	FS FS
	// CacheBytes is the size of the block cache. Zero means DefaultCacheBytes.
	CacheBytes int64
	// MaxFindings limits the calls to OnFinding, but not the count in the report. Zero means DefaultFindings.
	MaxFindings int
	// OnFinding, if set, is called for each finding.
	OnFinding func(Finding)
}

// Finding describes an inconsistency. It identifies the record by slot, table and redacted subject.
type Finding struct {
	Shard   ShardID
	Problem Problem
	Slot    record.Slot
	Table   record.Table
	Subject record.Subject // prints redacted
	Index   uint64         // log index, 0 where there is none
}

// String formats the finding as one line.
func (f Finding) String() string {
	return fmt.Sprintf("shard %d: %s: slot %d, table %d, %v, log index %d",
		f.Shard, f.Problem, f.Slot, f.Table, f.Subject, f.Index)
}

// Problem is a kind of inconsistency.
type Problem string

// The problems that a check can detect.
const (
	// ProblemKey is a malformed key.
	ProblemKey Problem = "unreadable key"
	// ProblemValue is a malformed value.
	ProblemValue Problem = "unreadable value"
	// ProblemSlot is a record stored outside its subject's slot, or in a slot that no shard owns.
	ProblemSlot Problem = "record in a wrong slot"
	// ProblemAhead is data written by an entry above the applied index.
	ProblemAhead Problem = "written above the applied index"
	// ProblemDocument is a search document that is missing or belongs to a different version.
	ProblemDocument Problem = "search document does not match its record"
	// ProblemPostingMissing is a posting that is listed in a search document but not stored.
	ProblemPostingMissing Problem = "posting missing"
	// ProblemPostingCover is a covering posting whose copy of the search document is out of date.
	ProblemPostingCover Problem = "covering posting has a stale search document"
	// ProblemPostingDead is a posting that no retained version of its record lists.
	ProblemPostingDead Problem = "orphaned posting"
	// ProblemDirectoryMissing is a posting that the directory of postings lacks, so that searches may miss its record.
	ProblemDirectoryMissing Problem = "posting missing from the directory"
	// ProblemDirectorySurplus is a key in the directory of postings whose posting does not exist.
	ProblemDirectorySurplus Problem = "orphaned key in the directory"
	// ProblemOutcome is an expiry marker whose outcome is missing.
	ProblemOutcome Problem = "expiry without an outcome"
	// ProblemLogGap is a gap in a log.
	ProblemLogGap Problem = "log with a gap"
	// ProblemLogShort is a log that ends before the applied index, or starts too late to be replayed from it.
	ProblemLogShort Problem = "log is not contiguous with the applied index"
)

// CheckReport summarises a check.
type CheckReport struct {
	Shards, Records, Versions, Documents, Postings, Queued, Outcomes, LogEntries uint64
	// Findings counts all findings, including those beyond MaxFindings.
	Findings uint64
}

// CheckStore opens the store in dir read-only and verifies that:
//
//   - all keys and values can be decoded;
//   - records match their search documents, and documents match the stored postings;
//   - the directory of postings matches them, where it claims to be complete;
//   - nothing is newer than the applied index;
//   - each log has no gaps and connects to the state of the shard with the same ID.
//
// Reading everything also verifies pebble's block checksums. A mismatch ends the check with [ErrDamaged].
func CheckStore(dir string, o CheckOptions) (report CheckReport, err error) {
	s, err := Open(dir, Options{FS: o.FS, CacheBytes: o.CacheBytes, ReadOnly: true})
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	return s.Check(o)
}

// Check is like [CheckStore] for an open store. It reads a snapshot of the state, because even an idle node writes in
// the background.
func (s *Store) Check(o CheckOptions) (report CheckReport, err error) {
	if o.MaxFindings == 0 {
		o.MaxFindings = DefaultFindings
	}
	var state *pebble.EventuallyFileOnlySnapshot // an installation would remove keys from an ordinary snapshot
	err = s.betweenInstallations(func() error {
		state = pebbleOf(s.state).NewEventuallyFileOnlySnapshot([]pebble.KeyRange{allKeys().keyRange()})
		return nil
	})
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, s.closeSnapshot(state)) }()
	c := &checker{db: state, options: o}
	if err := errors.Join(orDamage(StateDir, c.shards()), orDamage(LogDir, c.logs(s.logs))); err != nil {
		return c.report, fmt.Errorf("storage: check: %w", err)
	}
	return c.report, nil
}

type checker struct {
	db      pebble.Reader
	options CheckOptions
	report  CheckReport
	applied map[ShardID]uint64

	shard         ShardID
	meta          shardMeta
	seek          *pebble.Iterator  // for point lookups
	carried       []expectedPosting // postings waiting to be looked up
	expectedCount uint64            // number of postings listed by search documents
	cover         []byte            // expected value of the current document's covering postings
}

// expectedPosting is a posting that must exist. Its value must be empty or equal to cover, which is set only if the
// record's newest version lists the posting.
type expectedPosting struct{ key, cover []byte }

func (c *checker) addFinding(p Problem, k record.Key, index uint64) {
	c.report.Findings++
	if c.options.OnFinding == nil || c.report.Findings > uint64(c.options.MaxFindings) {
		return
	}
	f := Finding{Shard: c.shard, Problem: p, Table: k.Table, Subject: k.Subject, Index: index}
	if k.Subject != "" {
		f.Slot = k.Slot()
	}
	c.options.OnFinding(f)
}

func (c *checker) shards() error {
	c.applied = make(map[ShardID]uint64)
	var at []span
	var owners []slotOwner
	for kv, err := range scan(c.db, within([]byte{spaceState})) {
		if err != nil {
			return err
		}
		kept, err := decodeShardMeta(kv.value)
		if err != nil || len(kv.key) != 3 {
			c.addFinding(ProblemValue, record.Key{}, 0)
			continue
		}
		c.shard, c.meta = shardOfState(kv.key), kept
		c.applied[c.shard] = kept.index
		c.report.Shards++
		at, owners = append(at, slotSpan(kept.Low, kept.High)), append(owners, slotOwner{c.shard, kept.Bounds})
		if err := c.oneShard(); err != nil {
			return err
		}
	}
	// Any remaining records are in slots that no shard owns.
	slices.SortFunc(at, func(a, b span) int { return bytes.Compare(a.low, b.low) })
	between := within([]byte{spaceRecord})
	c.shard = 0
	for _, s := range append(at, span{low: between.high, high: between.high}) {
		for kv, err := range scan(c.db, span{low: between.low, high: s.low}) {
			if err != nil {
				return err
			}
			k, index, _ := cutRecord(kv.key)
			c.addFinding(ProblemSlot, k, index)
		}
		between.low = s.high
	}
	return c.directory(owners)
}

func (c *checker) oneShard() (err error) {
	if c.seek, err = c.db.NewIter(nil); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.seek.Close()) }()
	c.expectedCount = 0
	if err := c.records(); err != nil {
		return err
	}
	if err := c.lookUp(); err != nil {
		return err
	}
	return errors.Join(c.postings(), c.logOrderedSpaces())
}

// records checks every version of every record and search document.
func (c *checker) records() error {
	var prefix []byte
	var of []record.Posting // postings listed by any version of the current document
	var last record.Key
	for kv, err := range scan(c.db, slotSpan(c.meta.Low, c.meta.High)) {
		if err != nil {
			return err
		}
		k, index, err := cutRecord(kv.key)
		if err == nil { // re-encode with the stored slot, which may be wrong
			again := appendPart(appendSlotTable(nil, slotOf(kv.key), k.Table), string(k.Subject))
			if !bytes.Equal(kv.key, appendVersion(appendPart(again, k.Rest), index)) {
				err = errKey
			}
		}
		if err != nil {
			c.addFinding(ProblemKey, record.Key{}, 0)
			continue
		}
		if k.Slot() != slotOf(kv.key) {
			c.addFinding(ProblemSlot, k, index)
		}
		if index > c.meta.index {
			c.addFinding(ProblemAhead, k, index)
		}
		if p := kv.key[:len(kv.key)-versionLen]; !bytes.Equal(p, prefix) {
			if err := c.expectPostings(last, of); err != nil {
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
	return c.expectPostings(last, of)
}

// version checks a record version and the presence of its search document.
func (c *checker) version(k record.Key, index uint64, value []byte) error {
	c.report.Versions++
	h, _, body, err := cutVersionValue(value)
	switch {
	case err != nil:
	case isDelta(h, body):
		if _, err = expandDelta(c.seek, k, index, nil, body); err != nil && !errors.Is(err, ErrCorrupt) {
			return err
		}
	case h.flags&flagCompressed != 0:
		_, err = decompress(nil, body)
	}
	if err != nil || h.deleted() != (h.version == 0) {
		c.addFinding(ProblemValue, k, index)
		return nil
	}
	if h.flags&(flagDocument|flagNoDocument) == 0 {
		return nil
	}
	d, at, err := seekDocument(c.seek, k, index)
	switch {
	case errors.Is(err, ErrCorrupt):
		c.addFinding(ProblemValue, k, index)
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
		c.addFinding(ProblemDocument, k, index)
	}
	return nil
}

// document checks that a search document belongs to a record version, and adds its postings to of.
func (c *checker) document(k record.Key, index uint64, value []byte, of []record.Posting) ([]record.Posting, error) {
	c.report.Documents++
	d, err := cutDocumentValue(value)
	if err != nil {
		c.addFinding(ProblemValue, k, index)
		return of, nil
	}
	owner, err := documentOf(k)
	if err != nil {
		c.addFinding(ProblemKey, k, index)
		return of, nil
	}
	if had, err := c.documentInUse(owner, index); err != nil || !had {
		c.addFinding(ProblemDocument, owner, index)
		return of, err
	}
	carried := clonedPostings(d.postings)
	newest := c.cover == nil // non-nil from here on, even if empty
	if newest {
		c.cover = d.appendCover([]byte{}, index)
	}
	for i := range carried {
		carried[i].Covers = newest // may be covering
	}
	return append(of, without(carried, of)...), nil
}

// documentInUse reports whether a retained version uses the search document written at the given index: either the version
// written with it, or the next retained one, by inheritance.
func (c *checker) documentInUse(owner record.Key, at uint64) (bool, error) {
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
		return false, nil // a malformed value is reported with its record
	}
	_, of, err := seekDocument(c.seek, owner, first)
	return of == at, err
}

// expectPostings queues a search document's postings to be checked for existence.
func (c *checker) expectPostings(k record.Key, postings []record.Posting) error {
	const atOnce = 1 << 14
	if len(postings) == 0 {
		return nil
	}
	owner, err := documentOf(k)
	if err != nil {
		return nil // already reported
	}
	for i, p := range postings {
		if !containsPosting(postings[:i], p) { // one version may name a posting twice
			c.expectedCount++
			carried := expectedPosting{key: appendPosting(nil, c.shard, p, owner)}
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

// lookUp checks the queued postings in key order, so that the iterator only moves forward.
func (c *checker) lookUp() error {
	slices.SortFunc(c.carried, func(a, b expectedPosting) int { return bytes.Compare(a.key, b.key) })
	it, err := c.db.NewIter(within([]byte{spacePosting}).options())
	if err != nil {
		return err
	}
	defer it.Close()
	has := func(key []byte) bool { return it.SeekGE(key) && bytes.Equal(it.Key(), key) }
	for _, carried := range c.carried {
		problem := ProblemPostingMissing
		if has(carried.key) || c.meta.Folding() && has(renumbered(carried.key, c.meta.Absorbed)) {
			if cover := it.Value(); len(cover) == 0 || bytes.Equal(cover, carried.cover) {
				continue
			}
			problem = ProblemPostingCover
		}
		_, p, _ := cutPosting(carried.key)
		c.addFinding(problem, p.Key, 0)
	}
	c.carried = c.carried[:0]
	return it.Error()
}

// space yields the shard's keys in one key space, including those still under an absorbed shard's ID.
func (c *checker) space(space byte) iter.Seq2[pair, error] {
	return func(yield func(pair, error) bool) {
		for _, s := range append([]span{spaceSpan(space, c.shard)}, c.meta.otherSpans()...) {
			if s.low[0] != space || shardOfState(s.low) != c.shard && !c.meta.Folding() {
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

// postings looks for orphaned postings. If the stored and expected counts match and none is missing, there can be no
// orphans, so records are looked up only when the counts differ.
func (c *checker) postings() error {
	var there uint64
	for kv, err := range c.space(spacePosting) {
		if err != nil {
			return err
		}
		there++
		if _, _, err := cutPosting(kv.key); err != nil {
			c.addFinding(ProblemKey, record.Key{}, 0)
		}
	}
	c.report.Postings += there
	if there == c.expectedCount {
		return nil
	}
	for kv, err := range c.space(spacePosting) {
		if err != nil {
			return err
		}
		field, p, err := cutPosting(kv.key)
		if err != nil || c.meta.MigratingKeys() && c.meta.movedAway(p.Key.Subject) {
			continue
		}
		carried := false
		for ok := c.seek.SeekPrefixGE(appendRecord(nil, documentKey(p.Key))); ok && !carried; ok = c.seek.Next() {
			d, err := cutDocumentValue(c.seek.Value())
			carried = err == nil && containsPosting(d.postings, record.Posting{Field: field, Value: p.Value})
		}
		if err := c.seek.Error(); err != nil {
			return err
		}
		if !carried || c.meta.movedAway(p.Key.Subject) {
			c.addFinding(ProblemPostingDead, p.Key, 0)
		}
	}
	return nil
}
