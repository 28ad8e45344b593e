package archive

import (
	"bytes"
	"context"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"testing"

	"vertebra/cluster/backup/objstore"
)

// largeChain returns a chain whose base is followed by eight segments of one entry, each a quarter of the rotation's
// minimum, with its record and its last entry. Two small segments follow.
func largeChain(t *testing.T, a *Archive) (chain Chain, was VerifiedChain, since, to ShardCut) {
	chain = newChain(t, a.Cluster("c1"), "job")
	rng, last := rand.NewChaCha8([32]byte{}), entries(10, 10, "a")[0].ID()
	for index := uint64(11); index <= 20; index++ {
		next := entries(index, index, "a")
		if index <= 18 {
			next[0].Data = make([]byte, minRotationBytes/4)
			_, _ = rng.Read(next[0].Data)
		}
		must(chain.PutSegment(t.Context(), last, next))
		last = next[0].ID()
		to = ShardCut{Shard: 1, High: 9, EntryID: last, Chain: chain.Name}
		if index == 18 {
			was, since = must(chain.Contents(t.Context())).Verified(0), to
		}
	}
	return chain, was, since, to
}

func TestVerifiedObjectsAreReadInRotation(t *testing.T) {
	a, store := openFaulty(t)
	chain, was, since, to := largeChain(t, a)
	contents := must(chain.Contents(t.Context()))
	var mu sync.Mutex
	reads := map[string]int{}
	store.get = func(ctx context.Context, name string) ([]byte, error) {
		mu.Lock()
		reads[path.Base(name)]++
		mu.Unlock()
		return store.Store.Get(ctx, name)
	}
	for range 2 {
		was.Next = must(contents.ReadBackSince(t.Context(), was, since.EntryID, to))
	}
	for _, s := range contents.segments {
		want := 1
		if s.last > since.Index {
			want = 2
		}
		if got := reads[path.Base(chain.segmentName(s.span))]; got != want {
			t.Errorf("two backups read the segment with entry %d %d times, want %d", s.last, got, want)
		}
	}
	if got := reads["part-000000"]; got != 1 {
		t.Errorf("two backups read the first part %d times", got)
	}
}

func TestReadBackSinceFindsDamage(t *testing.T) {
	cutShort := func(t *testing.T, a *Archive, name string) {
		object := bytes.Clone(must(a.store.get(t.Context(), name)))
		check(t, overwrite(t.Context(), a, name, object[:len(object)-1]))
	}
	for name, c := range map[string]struct {
		entry  uint64
		harm   func(*testing.T, *Archive, string)
		passes int // backups that succeed first
	}{
		"a new segment is corrupt":      {19, flipBit, 0},
		"a verified segment is short":   {18, cutShort, 0},
		"a verified segment is corrupt": {18, flipBit, 1},
	} {
		t.Run(name, func(t *testing.T) {
			a := must(Open(t.TempDir(), nil))
			chain, was, since, to := largeChain(t, a)
			c.harm(t, a, chain.segmentName(span{c.entry, c.entry}))
			contents := must(chain.Contents(t.Context()))
			var errs []error
			for range c.passes + 1 {
				next, err := contents.ReadBackSince(t.Context(), was, since.EntryID, to)
				was.Next, errs = next, append(errs, err)
			}
			if slices.IndexFunc(errs, objstore.IsDamage) != c.passes {
				t.Errorf("successive backups return %v", errs)
			}
		})
	}
}
