package spool

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

func readAll(s *Spool, n int) (pairs []string, err error) {
	err = s.Read(n, func(key, value []byte) error {
		pairs = append(pairs, string(key)+"="+string(value))
		return nil
	})
	return pairs, err
}

// fill adds random pairs to partition 0 from several goroutines, and flushes it.
func fill(t testing.TB, s *Spool, rng *rand.Rand, count, valueBytes int) (pairs []string) {
	for range count {
		pairs = append(pairs, fmt.Sprintf("%016x=%s", rng.Uint64(), strings.Repeat("v", rng.IntN(valueBytes))))
	}
	var group sync.WaitGroup
	for chunk := range slices.Chunk(pairs, 100) {
		group.Go(func() {
			for _, pair := range chunk {
				key, value, _ := bytes.Cut([]byte(pair), []byte("="))
				if err := s.Add(0, key, value); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	if err := s.Flush(0); err != nil {
		t.Fatal(err)
	}
	return pairs
}

func TestReadSortsAndForgetsRunsAfterCheckpoint(t *testing.T) {
	for seed := range uint64(12) {
		rng := rand.New(rand.NewPCG(seed, 0))
		c := Config{Prefix: filepath.Join(t.TempDir(), "s"), BufferBytes: 1 << (10 + seed), ReadBytes: rng.Int64N(1 << 20)}
		s := New(c, make([]Extent, 2))
		want := fill(t, s, rng, 300, 1000)
		checkpoint, err := s.Sync(0)
		if err != nil {
			t.Fatal(err)
		}
		fill(t, s, rng, 200, 1000)
		s = New(c, []Extent{checkpoint, {}})
		want = append(want, fill(t, s, rng, 100, 1000)...)
		slices.Sort(want)
		for range 2 {
			if got, err := readAll(s, 0); err != nil || !slices.Equal(got, want) {
				t.Fatalf("seed %d: read %d pairs, %v; want %d in order", seed, len(got), err, len(want))
			}
		}
		if got, err := readAll(s, 1); err != nil || got != nil {
			t.Fatalf("seed %d: the empty partition has %d pairs, %v", seed, len(got), err)
		}
	}
}

// FuzzCorruptFile checks that a modified or truncated file never yields other pairs without an error.
func FuzzCorruptFile(f *testing.F) {
	for at := range uint16(40) {
		f.Add(at*3, byte(1), at%4 == 0)
	}
	f.Fuzz(func(t *testing.T, at uint16, mask byte, truncate bool) {
		s := New(Config{Prefix: filepath.Join(t.TempDir(), "s"), BufferBytes: 100}, make([]Extent, 1))
		fill(t, s, rand.New(rand.NewPCG(1, 0)), 10, 20)
		content, err := os.ReadFile(s.path(0))
		if err != nil {
			t.Fatal(err)
		}
		i := int(at) % len(content)
		content[i] ^= max(mask, 1)
		if truncate {
			content = content[:i]
		}
		if err := os.WriteFile(s.path(0), content, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readAll(s, 0); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("got %v, want ErrCorrupt", err)
		}
	})
}
