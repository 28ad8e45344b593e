package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minlz"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Chain is a snapshot of one shard, called its base, followed by the shard's log in segments.
type Chain struct {
	archive *Archive
	// Name is SHARD-JOB-RANDOM. No two attempts at a base share one.
	Name   string
	folder string
}

// Chain returns a chain by its name.
func (c Cluster) Chain(name string) Chain {
	return Chain{c.archive, name, path.Join(c.ID, "shards", path.Base(name))}
}

func (c Chain) cluster() Cluster { return c.archive.Cluster(path.Dir(path.Dir(c.folder))) }

// NewChain returns a chain with a new name. It writes nothing.
func (c Cluster) NewChain(shard uint16, job string) Chain {
	return c.Chain(fmt.Sprintf("%05d-%s-%s", shard, job, strings.ToLower(rand.Text()[:8])))
}

// ChainsOf lists the chains that a job has started, including those with an incomplete base.
func (c Cluster) ChainsOf(ctx context.Context, job string) (chains []Chain, err error) {
	items, err := c.archive.store.list(ctx, path.Join(c.ID, "shards"))
	for _, found := range items {
		if found.Folder && strings.Contains(found.Name, "-"+job+"-") {
			chains = append(chains, c.Chain(found.Name))
		}
	}
	return chains, err
}

// KeyVersion returns the key version with which new objects are encrypted, or 0 without keys.
func (c Chain) KeyVersion() uint32 {
	if c.archive.keys == nil {
		return 0
	}
	return uint32(c.archive.keys.Newest())
}

func (c Chain) partName(number int) string { return fmt.Sprintf("%s/part-%06d", c.folder, number) }

// PutPart writes a part of the base and returns its stored size.
func (c Chain) PutPart(ctx context.Context, number int, part []byte) (int64, error) {
	return c.archive.put(ctx, c.partName(number), part)
}

// Parts yields the given parts of the base, in that order.
func (c Chain) Parts(ctx context.Context, numbers []int) iter.Seq2[[]byte, error] {
	names := make([]string, len(numbers))
	for i, number := range numbers {
		names[i] = c.partName(number)
	}
	return c.archive.getAll(ctx, names, 2)
}

// base is the object that marks a chain's snapshot as complete.
type base struct {
	Manifest []byte `json:"manifest"`
	Key      uint32 `json:"key,omitempty"`
}

// PutBase writes the manifest, which must follow all parts. key is the key version of the first part.
func (c Chain) PutBase(ctx context.Context, m storage.Manifest, key uint32) error {
	return c.archive.putJSON(ctx, c.folder+"/base", base{m.AppendBinary(nil), key})
}

// Created returns when the job that started the chain was requested.
func (c Chain) Created() time.Time { return timeOfID(jobOfChain(c.Name)) }

// jobOfChain returns the job ID in a chain's name.
func jobOfChain(name string) string {
	_, rest, _ := strings.Cut(name, "-")
	return rest[:max(0, strings.LastIndexByte(rest, '-'))]
}

// PutSegment writes the entries that follow a mark, and returns their stored size. It returns ErrExists if the chain
// has a damaged segment or different entries for the same range.
func (c Chain) PutSegment(ctx context.Context, after consensus.EntryID, entries []consensus.RawEntry) (int64, error) {
	content, err := EncodeSegment(after, entries)
	if err != nil {
		return 0, err
	}
	s := span{after.Index + 1, after.Index + uint64(len(entries))}
	bytes, err := c.archive.put(ctx, c.segmentName(s), content)
	if errors.Is(err, objstore.ErrExists) { // another leader may have encoded the same entries differently
		if last, failed := c.lastEntry(ctx, s); failed == nil && last == entries[len(entries)-1].ID() {
			return 0, nil
		}
	}
	return bytes, err
}

// EncodeSegment encodes the entries that follow a mark:
//
//	index, term and sum of the mark, as uvarints | a MinLZ block with the term, length and data of each entry
func EncodeSegment(after consensus.EntryID, entries []consensus.RawEntry) ([]byte, error) {
	var head, plain []byte
	for _, n := range []uint64{after.Index, after.Term, after.Sum} {
		head = binary.AppendUvarint(head, n)
	}
	for _, entry := range entries {
		plain = record.AppendBytes(binary.AppendUvarint(plain, entry.Term), entry.Data)
	}
	return minlz.AppendEncoded(head, plain, minlz.LevelFastest)
}

// SegmentBytes is the size at which a segment ends. Including the entry that exceeds it, a segment fits in one MinLZ
// block.
const SegmentBytes = 4 << 20

// span is the first and the last log index of a segment.
type span struct{ first, last uint64 }

const segmentPattern = "log-%016x-%016x"

func (c Chain) segmentName(s span) string {
	return c.folder + "/" + fmt.Sprintf(segmentPattern, s.first, s.last)
}

// parseSegmentName is the inverse of segmentPattern. It avoids fmt.Sscanf, which is slow for a million names.
func parseSegmentName(name string) (s span, ok bool) {
	rest, ok := strings.CutPrefix(name, "log-")
	if !ok || len(rest) != 33 || rest[16] != '-' {
		return s, false
	}
	first, errFirst := strconv.ParseUint(rest[:16], 16, 64)
	last, errLast := strconv.ParseUint(rest[17:], 16, 64)
	return span{first, last}, errFirst == nil && errLast == nil
}

// segment is a listed segment.
type segment struct {
	span
	bytes int64
}

// contiguous returns the segments of a listing that continue from a log index without a gap. They may overlap, because
// two leaders may have shipped the same entries.
func contiguous(items []objstore.Item, end uint64) (segments []segment) {
	var all []segment
	for _, found := range items {
		if s, ok := parseSegmentName(found.Name); ok && s.last > end {
			all = append(all, segment{s, found.Bytes})
		}
	}
	slices.SortFunc(all, func(a, b segment) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(b.last, a.last)) })
	for _, s := range all {
		if s.first <= end+1 && s.last > end {
			segments, end = append(segments, s), s.last
		}
	}
	return segments
}

// DecodeSegment is the inverse of EncodeSegment. A segment has at least one entry.
func DecodeSegment(content []byte) (after consensus.EntryID, entries []consensus.RawEntry, err error) {
	r := record.Decoder{Rest: content}
	after = consensus.EntryID{Index: r.Uvarint(), Term: r.Uvarint(), Sum: r.Uvarint()}
	if size, err := minlz.DecodedLen(r.Rest); r.Bad || err != nil || size > minlz.MaxBlockSize {
		return after, nil, objstore.ErrDamaged
	}
	if r.Rest, err = minlz.Decode(nil, r.Rest); err != nil {
		return after, nil, objstore.ErrDamaged
	}
	for len(r.Rest) > 0 && !r.Bad {
		entries = append(entries, consensus.RawEntry{Index: after.Index + 1 + uint64(len(entries)), Term: r.Uvarint(), Data: r.Bytes()})
	}
	if r.Bad || len(entries) == 0 {
		return after, nil, objstore.ErrDamaged
	}
	return after, entries, nil
}

// Contents is a listing of a chain.
type Contents struct {
	Chain
	Manifest storage.Manifest
	// Key is the oldest key version that the chain needs, or 0 if it is not encrypted.
	Key uint32
	// BaseBytes and LogBytes are the stored sizes of the base and the segments.
	BaseBytes, LogBytes int64
	// segments continue from the base up to the first gap.
	segments []segment
}

// Contents lists a chain. It returns ErrMissing if the base or one of its parts is missing.
func (c Chain) Contents(ctx context.Context) (has Contents, err error) {
	var b base
	if err := c.archive.getJSON(ctx, c.folder+"/base", &b); err != nil {
		return has, err
	}
	has.Chain, has.Key = c, b.Key
	if has.Manifest, err = storage.DecodeManifest(b.Manifest); err != nil {
		return has, fmt.Errorf("%s/base: %w: this build cannot read its manifest", c.folder, objstore.ErrNewer)
	}
	items, err := c.archive.store.list(ctx, c.folder)
	if err != nil {
		return has, err
	}
	parts := map[string]bool{}
	for _, found := range items {
		if strings.HasPrefix(found.Name, "log-") {
			has.LogBytes += found.Bytes
		} else if !strings.HasPrefix(found.Name, ".") {
			parts[c.folder+"/"+found.Name], has.BaseBytes = true, has.BaseBytes+found.Bytes
		}
	}
	for number := range has.Manifest.Parts {
		if !parts[c.partName(number)] {
			return has, fmt.Errorf("%s: %w", c.partName(number), objstore.ErrMissing)
		}
	}
	has.segments = contiguous(items, has.Manifest.Index)
	return has, nil
}

// Segments returns the number of segments that a restore to the chain's end reads.
func (c Contents) Segments() int { return len(c.segments) }

// End returns the log index that the segments reach without a gap. The journal may have later entries.
func (c Contents) End() uint64 {
	if len(c.segments) == 0 {
		return c.Manifest.Index
	}
	return c.segments[len(c.segments)-1].last
}

// Tail reads the entry at End.
func (c Contents) Tail(ctx context.Context) (consensus.EntryID, error) {
	if len(c.segments) == 0 {
		return consensus.EntryID{Index: c.Manifest.Index, Term: c.Manifest.Term}, nil
	}
	return c.lastEntry(ctx, c.segments[len(c.segments)-1].span)
}

func (c Chain) lastEntry(ctx context.Context, s span) (consensus.EntryID, error) {
	name := c.segmentName(s)
	content, err := c.archive.get(ctx, name)
	if err != nil {
		return consensus.EntryID{}, err
	}
	_, entries, err := DecodeSegment(content)
	if err != nil {
		return consensus.EntryID{}, fmt.Errorf("%s: %w", name, err)
	}
	return entries[len(entries)-1].ID(), nil
}

// Reaches returns nil if the chain matches the shard of a cut, and the listings show every object up to the cut.
func (c Contents) Reaches(to ShardCut) error {
	err := c.segmentsReach(to)
	if err == nil && c.End() < to.Index && to.Journal.incomplete {
		return c.cluster().missingFromJournal(to)
	}
	return err
}

// segmentsReach is like Reaches, but assumes that the journal is complete.
func (c Contents) segmentsReach(to ShardCut) error {
	m := &c.Manifest
	if uint16(m.Shard) != to.Shard || m.Low != to.Low || m.High != to.High || m.Index > to.Index {
		return fmt.Errorf("%s/base: %w: it does not match shard %d", c.folder, objstore.ErrDamaged, to.Shard)
	}
	if c.End() < min(to.Index, to.segmentsEnd().Index) {
		return fmt.Errorf("%s: the segment with entry %d: %w", c.folder, c.End()+1, objstore.ErrMissing)
	}
	return nil
}

// Replay passes the entries from the base up to a cut to apply, in batches. It rejects entries of another history by
// checking that each segment continues from the previous entry, and that the last entry is the cut's.
func (c Contents) Replay(ctx context.Context, to ShardCut, apply func([]consensus.RawEntry) error) error {
	if err := c.segmentsReach(to); err != nil {
		return err
	}
	var names []string
	for i := 0; i < len(c.segments) && c.Manifest.Index < to.Index && (i == 0 || c.segments[i-1].last < to.Index); i++ {
		names = append(names, c.segmentName(c.segments[i].span))
	}
	at, read := consensus.EntryID{Index: c.Manifest.Index, Term: c.Manifest.Term}, 0
	for content, err := range c.archive.getAll(ctx, names, readAhead) {
		if err != nil {
			return err
		}
		joint, entries, err := DecodeSegment(content)
		for ; len(entries) > 0 && entries[0].Index <= at.Index; entries = entries[1:] {
			joint = entries[0].ID()
		}
		if err != nil || len(entries) == 0 || !joint.Matches(at) {
			return fmt.Errorf("%s: %w: it does not continue from entry %d", names[read], objstore.ErrDamaged, at.Index)
		}
		entries = entries[:min(uint64(len(entries)), to.Index-at.Index)]
		if err := apply(entries); err != nil {
			return err
		}
		at, read = entries[len(entries)-1].ID(), read+1
	}
	if at.Index < to.Index {
		rest := &tail{to: to, end: at}
		if err := c.cluster().readTails(ctx, []*tail{rest}); err != nil {
			return err
		}
		if at = rest.end; at.Index < to.Index {
			return cmp.Or(rest.damage, c.cluster().missingFromJournal(to))
		}
		if err := apply(rest.entries); err != nil {
			return err
		}
	}
	if !at.Matches(to.EntryID) {
		return fmt.Errorf("%s: %w: entry %d does not match the cut", c.folder, objstore.ErrDamaged, to.Index)
	}
	return nil
}

// readAhead is the number of concurrent requests for small objects.
const readAhead = 16

// getAll yields objects in order while prefetching the next ones. It stops after an error.
func (a *Archive) getAll(ctx context.Context, names []string, ahead int) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(errors.New("no longer needed"))
		type fetched struct {
			content []byte
			err     error
		}
		var queue []chan fetched
		for next := 0; next < len(names) || len(queue) > 0; queue = queue[1:] {
			for ; next < len(names) && len(queue) < ahead; next++ {
				name, done := names[next], make(chan fetched, 1)
				queue = append(queue, done)
				go func() {
					content, err := a.get(ctx, name)
					done <- fetched{content, err}
				}()
			}
			if got := <-queue[0]; !yield(got.content, got.err) || got.err != nil {
				return
			}
		}
	}
}
