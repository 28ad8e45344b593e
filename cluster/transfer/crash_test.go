package transfer

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"

	"vertebra/storage"
)

// pullSome cancels a pull after the given number of parts.
func pullSome(t *testing.T, d *pipeDialer, to *replica, request PullRequest, parts int) Progress {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var last Progress
	_, _, err := Pull(ctx, d.dial, to.store, request, func(p Progress) {
		last = p
		if p.Parts >= parts {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) || last.Parts < parts || last.Parts == last.PartsTotal {
		t.Fatalf("%+v: %v", last, err)
	}
	return last
}

// Parts reported as received survive a power failure, and only the others are sent again.
func TestReceiverCrash(t *testing.T) { inBothForms(t, crashReceiver) }

func crashReceiver(t *testing.T, request PullRequest) {
	from := newReplica(t, 40)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	for seed := range uint64(10) {
		fs := storage.NewCrashableMemFS()
		to := openReplica(t, fs)
		before := pullSome(t, d, to, request, 2)
		d.all.Wait()
		dark := storage.CrashClone(fs, int(seed*11), seed)
		must(t, to.store.Close())

		to = openReplica(t, dark)
		var seen []Progress
		i, m, err := Pull(t.Context(), d.dial, to.store, request, func(p Progress) { seen = append(seen, p) })
		must(t, err)
		if seen[0].Parts < before.Parts || seen[0].Bytes < before.Bytes {
			t.Fatalf("%d parts were there, %d are after a crash", before.Parts, seen[0].Parts)
		}
		equalAt(t, from.shard, i, m)
		must(t, to.store.Close())
	}
}

// After a source crash, the pull resumes from a snapshot at the same index, and restarts from one at a later index.
func TestSourceCrash(t *testing.T) {
	for name, later := range map[string]uint64{"same index": 40, "later index": 45} {
		t.Run(name, func(t *testing.T) {
			first, second := newReplica(t, 40), newReplica(t, later)
			source := NewSource(SourceConfig{Open: first.snapshot})
			d := &pipeDialer{source: source, peer: "n2"}
			to := newReplica(t, 0)
			parts, crashed := 0, false
			i, m, err := Pull(t.Context(), d.dial, to.store, quick(), func(p Progress) {
				switch {
				case p.Parts == 2 && !crashed:
					must(t, source.Close())
					d.source, crashed = newSource(t, second, nil), true
				case crashed && p.LastErr == nil && parts == 0:
					parts = p.Parts
				}
			})
			must(t, err)
			equalAt(t, second.shard, i, m)
			if m.Index != later || !crashed {
				t.Fatalf("pulled %d", m.Index)
			}
			if resumed := parts >= 2; resumed != (later == 40) {
				t.Fatalf("went on with %d parts", parts)
			}
		})
	}
}

// Entries applied during a pull do not affect the transferred state.
func TestApplyDuringPull(t *testing.T) { inBothForms(t, applyDuringPull) }

func applyDuringPull(t *testing.T, request PullRequest) {
	from := newReplica(t, 40)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	for range 5 {
		to := newReplica(t, 0)
		i, m, err := Pull(t.Context(), d.dial, to.store, request, func(p Progress) {
			from.apply(t, from.shard.AppliedIndex()+5)
			must(t, from.store.Flush())
		})
		must(t, err)
		if m.Index >= from.shard.AppliedIndex() {
			t.Fatal("nothing was applied meanwhile")
		}
		shard := equalAt(t, from.shard, i, m)
		to.apply(t, from.shard.AppliedIndex())
		at := from.shard.AppliedIndex()
		if checksum(t, shard, at) != checksum(t, from.shard, at) {
			t.Fatal("they do not go on alike")
		}
	}
}

// failingFS is a file system that fails when a part is moved into place.
type failingFS struct {
	storage.FS
	fail func() error
}

func (f *failingFS) Rename(from, to string) error {
	if strings.Contains(to, "part-") {
		if err := f.fail(); err != nil {
			return err
		}
	}
	return f.FS.Rename(from, to)
}

// A full disk fails the pull immediately and deletes the parts. Other disk errors keep them.
func TestReceiverWithoutSpace(t *testing.T) {
	from := newReplica(t, 40)
	for _, failure := range []error{syscall.ENOSPC, syscall.EIO} {
		parts := 0
		fs := &failingFS{storage.NewMemFS(), func() error {
			if parts++; parts > 2 {
				return failure
			}
			return nil
		}}
		to := openReplica(t, fs)
		d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
		_, _, err := Pull(t.Context(), d.dial, to.store, quick(), nil)
		full := failure == syscall.ENOSPC
		if !errors.Is(err, failure) || errors.Is(err, storage.ErrNoSpace) != full || d.dialed != 1 {
			t.Fatalf("%d connections, %v", d.dialed, err)
		}
		if left, _ := to.fs.List("data/import/shard-1"); (len(left) == 0) != full {
			t.Fatalf("after %v: %v is left", failure, left)
		}
		must(t, to.store.Close())
	}
}

// A pull fails without retrying if the store is ahead of the snapshot.
func TestReceiverIsAhead(t *testing.T) {
	from, to := newReplica(t, 10), newReplica(t, 11)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	if _, _, err := Pull(t.Context(), d.dial, to.store, quick(), nil); !errors.Is(err, storage.ErrOutOfOrder) || d.dialed != 1 {
		t.Fatalf("%d connections, %v", d.dialed, err)
	}
}

// Persistently corrupt parts fail the pull.
func TestPersistentCorruption(t *testing.T) {
	from, to := newReplica(t, 40), newReplica(t, 0)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2", wrap: func(_ int, a, b net.Conn) (net.Conn, net.Conn) {
		return &chunkChanger{Conn: a, of: kindPart, change: func(p []byte) { p[0] ^= 1 }}, b
	}}
	_, _, err := Pull(t.Context(), d.dial, to.store, quick(), nil)
	if !errors.Is(err, storage.ErrPart) || d.dialed != maxCorruptParts {
		t.Fatalf("%d connections, %v", d.dialed, err)
	}
}

// A bit flip anywhere in the manifest is detected.
func TestCorruptManifest(t *testing.T) {
	from := newReplica(t, 10)
	source := newSource(t, from, nil)
	for bit := 0; ; bit++ {
		to, changed := newReplica(t, 0), false
		d := &pipeDialer{source: source, peer: "n2", wrap: func(n int, a, b net.Conn) (net.Conn, net.Conn) {
			if n > 0 {
				return a, b
			}
			return &chunkChanger{Conn: a, of: kindManifest, change: func(p []byte) {
				if changed = bit/8 < len(p); changed {
					p[bit/8] ^= 1 << (bit % 8)
				}
			}}, b
		}}
		var seen []Progress
		i, m, err := Pull(t.Context(), d.dial, to.store, quick(), func(p Progress) { seen = append(seen, p) })
		must(t, err)
		equalAt(t, from.shard, i, m)
		if !changed {
			return
		}
		if seen[0].Index != 0 || !errors.Is(seen[0].LastErr, ErrProtocol) || d.dialed != 2 {
			t.Fatalf("bit %d: %d connections, %+v", bit, d.dialed, seen[0])
		}
		bit += 6 // cover every byte and every bit position
	}
}

// Unrequested parts are not accepted in place of the requested ones.
func TestUnrequestedParts(t *testing.T) {
	from, to := newReplica(t, 40), newReplica(t, 0)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2", wrap: func(n int, a, b net.Conn) (net.Conn, net.Conn) {
		if n == 0 {
			b = &frameChanger{Conn: b, of: kindWant, change: func(p []byte) { p[0] = 0 }}
		}
		return a, b
	}}
	var problem error
	i, m, err := Pull(t.Context(), d.dial, to.store, quick(), func(p Progress) {
		if p.LastErr != nil {
			problem = p.LastErr
		}
	})
	must(t, err)
	equalAt(t, from.shard, i, m)
	if d.dialed != 2 || !errors.Is(problem, ErrProtocol) {
		t.Fatalf("%d connections, %v", d.dialed, problem)
	}
}

// frameChanger changes the bodies of frames of a kind.
type frameChanger struct {
	net.Conn
	of     kind
	change func(body []byte)
}

func (f *frameChanger) Write(p []byte) (int, error) {
	if kind(p[0]) == f.of {
		p = bytes.Clone(p)
		f.change(p[frameHeader:])
	}
	return f.Conn.Write(p)
}

// chunkChanger alters the chunks that follow a header frame of the given kind.
type chunkChanger struct {
	net.Conn
	of, at kind
	change func(chunk []byte)
}

func (f *chunkChanger) Write(p []byte) (int, error) {
	switch kind(p[0]) {
	case kindManifest, kindPart:
		f.at = kind(p[0])
	case kindChunk:
		if f.at == f.of {
			p = bytes.Clone(p)
			f.change(p[frameHeader:])
		}
	}
	return f.Conn.Write(p)
}
