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
	"strings"

	"github.com/minio/minlz"

	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Chain is the state of one shard at a log index, its base, and the shard's log from there on in segments.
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

// NewChain names a chain that a job begins for a shard.
func (c Cluster) NewChain(shard uint16, job string) Chain {
	return c.Chain(fmt.Sprintf("%05d-%s-%s", shard, job, strings.ToLower(rand.Text()[:8])))
}

// ChainsOf lists the chains that a job has begun, whether they have a base or not.
func (c Cluster) ChainsOf(ctx context.Context, job string) (chains []Chain, err error) {
	items, err := c.archive.store.list(ctx, path.Join(c.ID, "shards"))
	for _, found := range items {
		if found.folder && strings.Contains(found.name, "-"+job+"-") {
			chains = append(chains, c.Chain(found.name))
		}
	}
	return chains, err
}

// KeyVersion is the version of the key that objects are encrypted with now; 0 without keys.
func (c Chain) KeyVersion() uint32 {
	if c.archive.keys == nil {
		return 0
	}
	return uint32(c.archive.keys.Newest())
}

func (c Chain) partName(number int) string { return fmt.Sprintf("%s/part-%06d", c.folder, number) }

// PutPart writes a part of the base, and returns how many bytes it takes.
func (c Chain) PutPart(ctx context.Context, number int, part []byte) (int64, error) {
	return c.archive.put(ctx, c.partName(number), part)
}

// Parts yields some parts of the base, in the order asked for.
func (c Chain) Parts(ctx context.Context, numbers []int) iter.Seq2[[]byte, error] {
	names := make([]string, len(numbers))
	for i, number := range numbers {
		names[i] = c.partName(number)
	}
	return c.archive.getAll(ctx, names, 2)
}

// base is the object that makes a chain one.
type base struct {
	Manifest []byte `json:"manifest"`
	Key      uint32 `json:"key,omitempty"`
}

// PutBase writes the manifest, after all parts. key is the version of the key when the first part was written.
func (c Chain) PutBase(ctx context.Context, m storage.Manifest, key uint32) error {
	return c.archive.putJSON(ctx, c.folder+"/base", base{m.AppendBinary(nil), key})
}

// PutSegment writes the entries that follow one, and returns how many bytes they take:
//
//	index, term and sum of the entry before, as uvarints | a block of MinLZ with, for each entry: term, length, data
func (c Chain) PutSegment(ctx context.Context, after consensus.Mark, entries []consensus.Logged) (int64, error) {
	var head, plain []byte
	for _, n := range []uint64{after.Index, after.Term, after.Sum} {
		head = binary.AppendUvarint(head, n)
	}
	for _, entry := range entries {
		plain = record.AppendBytes(binary.AppendUvarint(plain, entry.Term), entry.Data)
	}
	content, err := minlz.AppendEncoded(head, plain, minlz.LevelFastest)
	if err != nil {
		return 0, err
	}
	return c.archive.put(ctx, c.segmentName(span{after.Index + 1, after.Index + uint64(len(entries))}), content)
}

// SegmentBytes is where a segment ends at the latest. With the entry that exceeds it, it fits one block of MinLZ.
const SegmentBytes = 4 << 20

// span is the first and the last log index of a segment.
type span struct{ first, last uint64 }

const segmentPattern = "log-%016x-%016x"

func (c Chain) segmentName(s span) string {
	return c.folder + "/" + fmt.Sprintf(segmentPattern, s.first, s.last)
}

func decodeSegment(content []byte) (after consensus.Mark, entries []consensus.Logged, err error) {
	r := record.Cutter{Rest: content}
	after = consensus.Mark{Index: r.Uvarint(), Term: r.Uvarint(), Sum: r.Uvarint()}
	if size, err := minlz.DecodedLen(r.Rest); r.Bad || err != nil || size > minlz.MaxBlockSize {
		return after, nil, ErrDamaged
	}
	if r.Rest, err = minlz.Decode(nil, r.Rest); err != nil {
		return after, nil, ErrDamaged
	}
	for len(r.Rest) > 0 && !r.Bad {
		entries = append(entries, consensus.Logged{Index: after.Index + 1 + uint64(len(entries)), Term: r.Uvarint(), Data: r.Bytes()})
	}
	if r.Bad || len(entries) == 0 {
		return after, nil, ErrDamaged
	}
	return after, entries, nil
}

// Contents is what a chain had when it was listed.
type Contents struct {
	Chain
	Manifest storage.Manifest
	// Key is the oldest version of the key that the chain needs; 0 in the clear.
	Key uint32
	// BaseBytes and LogBytes are what base and segments take in the archive.
	BaseBytes, LogBytes int64
	// segments lead from the base as far as there is no gap. Two leaders may have shipped ranges that overlap.
	segments []span
}

// Contents lists a chain. ErrMissing: it has no base, or the base lacks a part.
func (c Chain) Contents(ctx context.Context) (has Contents, err error) {
	var b base
	if err := c.archive.getJSON(ctx, c.folder+"/base", &b); err != nil {
		return has, err
	}
	has.Chain, has.Key = c, b.Key
	if has.Manifest, err = storage.DecodeManifest(b.Manifest); err != nil {
		return has, fmt.Errorf("%s/base: %w: this build cannot read its manifest", c.folder, ErrNewer)
	}
	items, err := c.archive.store.list(ctx, c.folder)
	if err != nil {
		return has, err
	}
	var spans []span
	parts := map[string]bool{}
	for _, found := range items {
		var s span
		if _, err := fmt.Sscanf(found.name, segmentPattern, &s.first, &s.last); err == nil {
			spans, has.LogBytes = append(spans, s), has.LogBytes+found.bytes
		} else {
			parts[c.folder+"/"+found.name], has.BaseBytes = true, has.BaseBytes+found.bytes
		}
	}
	for number := range has.Manifest.Parts {
		if !parts[c.partName(number)] {
			return has, fmt.Errorf("%s: %w", c.partName(number), ErrMissing)
		}
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(b.last, a.last)) })
	for _, s := range spans {
		if end := has.End(); s.first <= end+1 && s.last > end {
			has.segments = append(has.segments, s)
		}
	}
	return has, nil
}

// Segments is how many segments a restore to the chain's end reads.
func (c Contents) Segments() int { return len(c.segments) }

// End is the log index that the chain reaches without a gap.
func (c Contents) End() uint64 {
	if len(c.segments) == 0 {
		return c.Manifest.Index
	}
	return c.segments[len(c.segments)-1].last
}

// Tail reads the entry at End.
func (c Contents) Tail(ctx context.Context) (consensus.Mark, error) {
	if len(c.segments) == 0 {
		return consensus.Mark{Index: c.Manifest.Index, Term: c.Manifest.Term}, nil
	}
	name := c.segmentName(c.segments[len(c.segments)-1])
	content, err := c.archive.get(ctx, name)
	if err != nil {
		return consensus.Mark{}, err
	}
	_, entries, err := decodeSegment(content)
	if err != nil {
		return consensus.Mark{}, fmt.Errorf("%s: %w", name, err)
	}
	return entries[len(entries)-1].Mark(), nil
}

// Reaches returns nil if the chain is of a shard as a cut has it, and its listing has all entries up to the cut.
func (c Contents) Reaches(to ShardCut) error {
	m := &c.Manifest
	if uint16(m.Shard) != to.Shard || m.Low != to.Low || m.High != to.High || m.Index > to.Index {
		return fmt.Errorf("%s/base: %w: it is not the one of shard %d", c.folder, ErrDamaged, to.Shard)
	}
	if c.End() < to.Index {
		return fmt.Errorf("%s: the segment with entry %d: %w", c.folder, c.End()+1, ErrMissing)
	}
	return nil
}

// Replay gives the entries from the base up to a cut to a function, a segment at a time. It checks that each segment goes on
// from the entry before it, and that the last entry is the cut's: segments of another history are refused.
func (c Contents) Replay(ctx context.Context, to ShardCut, apply func([]consensus.Logged) error) error {
	if err := c.Reaches(to); err != nil {
		return err
	}
	var names []string
	for i := 0; i < len(c.segments) && c.Manifest.Index < to.Index && (i == 0 || c.segments[i-1].last < to.Index); i++ {
		names = append(names, c.segmentName(c.segments[i]))
	}
	at, read := consensus.Mark{Index: c.Manifest.Index, Term: c.Manifest.Term}, 0
	for content, err := range c.archive.getAll(ctx, names, readAhead) {
		if err != nil {
			return err
		}
		joint, entries, err := decodeSegment(content)
		for ; len(entries) > 0 && entries[0].Index <= at.Index; entries = entries[1:] {
			joint = entries[0].Mark()
		}
		if err != nil || len(entries) == 0 || !joint.Is(at) {
			return fmt.Errorf("%s: %w: it does not go on from entry %d", names[read], ErrDamaged, at.Index)
		}
		entries = entries[:min(uint64(len(entries)), to.Index-at.Index)]
		if err := apply(entries); err != nil {
			return err
		}
		at, read = entries[len(entries)-1].Mark(), read+1
	}
	if !at.Is(to.Mark) {
		return fmt.Errorf("%s: %w: entry %d is not the one of the cut", c.folder, ErrDamaged, to.Index)
	}
	return nil
}

// readAhead is how many requests for small objects are under way at once.
const readAhead = 16

// getAll yields objects in order, while it fetches some that come next. It ends after an error.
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
