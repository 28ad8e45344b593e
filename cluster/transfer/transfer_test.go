package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

const testShard storage.ShardID = 1

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testSubject(i int) record.Subject { return record.Subject(fmt.Sprintf("9%09d", i)) }

// testChange returns a command that writes a record with a search record, a posting, an event and an outcome.
func testChange(i, size int) record.Command {
	r := rand.New(rand.NewPCG(uint64(i), 1))
	body := make([]byte, 0, size+64)
	for len(body) < size {
		body = fmt.Appendf(body, `{"family":"%x","birthDate":"1970-01-01"},`, r.Uint32())
	}
	k := record.Key{Subject: testSubject(i), Table: record.Demographics}
	w := record.Write{Key: k, Version: 1, Body: body, Document: body[:min(len(body), 100)],
		Postings: []record.Posting{{Field: 1, Value: fmt.Appendf(nil, "%08x", r.Uint32())}}}
	return record.Command{Kind: record.KindMutation, Mutation: record.Mutation{
		Subject: k.Subject, Request: record.RequestID{byte(i), byte(i >> 8), 1},
		Outcome: record.Outcome{Status: 201, Version: 1, Subject: k.Subject},
		Reads:   []record.Read{{Key: k}}, Writes: []record.Write{w},
		Events: []record.Event{{Type: "change", Subject: k.Subject, Body: body[:20]}},
	}}
}

// replica is a store with one shard.
type replica struct {
	fs    storage.FS
	store *storage.Store
	shard *storage.Shard
}

func openReplica(t testing.TB, fs storage.FS) *replica {
	t.Helper()
	s, err := storage.Open("data", storage.Options{FS: fs, CacheBytes: 1 << 20})
	must(t, err)
	shard, err := s.Shard(testShard, 0, record.Slots-1)
	must(t, err)
	return &replica{fs: fs, store: s, shard: shard}
}

// newReplica returns a replica with the given number of entries applied. It is closed when the test ends.
func newReplica(t testing.TB, entries uint64) *replica {
	t.Helper()
	r := openReplica(t, storage.NewMemFS())
	t.Cleanup(func() { must(t, r.store.Close()) })
	r.apply(t, entries)
	return r
}

// apply applies entries up to an index.
func (r *replica) apply(t testing.TB, to uint64) {
	t.Helper()
	for index := r.shard.AppliedIndex() + 1; index <= to; index++ {
		results, err := r.shard.Apply(index, 1, []record.Command{testChange(int(index), 400)})
		must(t, err)
		if results[0].Conflict != nil {
			t.Fatal("a change was refused")
		}
	}
}

func (r *replica) snapshot(id storage.ShardID) (*storage.Snapshot, error) {
	if id != testShard {
		return nil, ErrNoShard
	}
	return r.shard.Snapshot()
}

func (r *replica) layers(id storage.ShardID) (*storage.Layers, error) {
	if id != testShard {
		return nil, ErrNoShard
	}
	return r.shard.Layers()
}

// checksum returns the checksum of the state visible at an index.
func checksum(t testing.TB, s *storage.Shard, at uint64) uint64 {
	t.Helper()
	v, err := s.View(at)
	must(t, err)
	defer v.Close()
	sum, err := v.Checksum(0, record.Slots-1)
	must(t, err)
	return sum
}

// equalAt commits an import and compares it with the source shard.
func equalAt(t testing.TB, from *storage.Shard, i *storage.Importer, m storage.Manifest) *storage.Shard {
	t.Helper()
	if missing := i.Missing(); len(missing) > 0 {
		t.Fatalf("parts %v are missing", missing)
	}
	to, err := i.Commit(nil)
	must(t, err)
	if to.AppliedIndex() != m.Index {
		t.Fatalf("applied %d, the manifest says %d", to.AppliedIndex(), m.Index)
	}
	if checksum(t, to, m.Index) != checksum(t, from, m.Index) {
		t.Fatalf("another state at %d", m.Index)
	}
	return to
}

// logBuffer captures log output.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (d *logBuffer) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.text.Write(p)
}

func (d *logBuffer) String() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.text.String()
}

func (d *logBuffer) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(d, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// newSource serves a replica's snapshots until the test ends.
func newSource(t testing.TB, r *replica, change func(*SourceConfig)) *Source {
	t.Helper()
	c := SourceConfig{Open: r.snapshot, OpenLayers: r.layers}
	if change != nil {
		change(&c)
	}
	s := NewSource(c)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// pipeDialer dials a source over pipes. Both ends of each go through wrap.
type pipeDialer struct {
	source *Source
	peer   string
	wrap   func(n int, source, receiver net.Conn) (net.Conn, net.Conn)

	mu     sync.Mutex
	dialed int
	served []error
	all    sync.WaitGroup
}

func (d *pipeDialer) dial(_ context.Context, head []byte) (net.Conn, error) {
	near, far := net.Pipe()
	d.mu.Lock()
	n := d.dialed
	d.dialed++
	d.mu.Unlock()
	if d.wrap != nil {
		near, far = d.wrap(n, near, far)
	}
	d.all.Go(func() {
		err := d.source.Serve(context.Background(), d.peer, head, near)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.served = append(d.served, err)
	})
	return far, nil
}

// quick returns a request with negligible backoff.
func quick() PullRequest {
	return PullRequest{Shard: testShard, Backoff: time.Millisecond, MaxBackoff: 2 * time.Millisecond}
}

// quickLayers is like quick, but asks for layers.
func quickLayers() PullRequest {
	request := quick()
	request.Layers = func() bool { return true }
	return request
}

// inBothForms runs a test with a request for a snapshot, and with one for layers.
func inBothForms(t *testing.T, test func(t *testing.T, request PullRequest)) {
	t.Run("snapshot", func(t *testing.T) { test(t, quick()) })
	t.Run("layers", func(t *testing.T) { test(t, quickLayers()) })
}

func TestPull(t *testing.T) { inBothForms(t, pullOverOlderState) }

func pullOverOlderState(t *testing.T, request PullRequest) {
	from, to := newReplica(t, 60), newReplica(t, 7)
	d := &pipeDialer{source: newSource(t, from, nil), peer: "n2"}
	var seen []Progress
	request.MinIndex = 60
	i, m, err := Pull(t.Context(), d.dial, to.store, request, func(p Progress) { seen = append(seen, p) })
	must(t, err)
	if got := equalAt(t, from.shard, i, m); got != to.shard {
		t.Fatal("the open shard was not swapped")
	}
	from.apply(t, 70)
	to.apply(t, 70)
	if checksum(t, from.shard, 70) != checksum(t, to.shard, 70) {
		t.Fatal("they do not go on alike")
	}
	last := seen[len(seen)-1]
	if last.Parts != last.PartsTotal || last.Bytes != m.Bytes() || last.BytesTotal != m.Bytes() || last.Index != 60 || last.Connections != 1 || last.Received == 0 || last.LastErr != nil {
		t.Fatalf("progress: %+v", last)
	}
	if m.Layered != (request.Layers != nil) {
		t.Fatal("the source has sent the other form")
	}
	if len(seen) != len(m.Parts)+1 || seen[0].Parts != 0 {
		t.Fatalf("%d reports of %d parts", len(seen), len(m.Parts))
	}
	d.all.Wait()
	if d.served[0] != nil {
		t.Fatalf("served: %v", d.served[0])
	}
	d.source.mu.Lock()
	defer d.source.mu.Unlock()
	if len(d.source.held) != 0 || len(d.source.pulls) != 0 {
		t.Fatal("a snapshot that is done with is kept")
	}
}

func TestPullEndsWithContext(t *testing.T) {
	to := newReplica(t, 0)
	refused := errors.New("refused")
	ctx, cancel := context.WithCancel(t.Context())
	tries := 0
	dial := func(context.Context, []byte) (net.Conn, error) {
		if tries++; tries == 5 {
			cancel()
		}
		return nil, refused
	}
	i, _, err := Pull(ctx, dial, to.store, quick(), nil)
	if !errors.Is(err, context.Canceled) || !errors.Is(err, refused) || !errors.Is(err, ErrLost) || i != nil || tries != 5 {
		t.Fatalf("after %d tries: %v", tries, err)
	}
}

// A replica that has already applied a split gets a fresh snapshot, even if the source holds one from before the split.
func TestPullPassesOverASnapshotFromBeforeASplit(t *testing.T) {
	from := newReplica(t, 20)
	source := newSource(t, from, nil)
	kept, err := source.acquire(request{shard: testShard})
	must(t, err)
	defer source.release(kept, done)
	for _, kind := range []record.Kind{record.KindPrepareSplit, record.KindMigrateKeys, record.KindSplit} {
		_, err := from.shard.Apply(from.shard.AppliedIndex()+1, 1, []record.Command{{Kind: kind, Floor: 20, Split: record.Split{New: uint16(testShard) + 1}}})
		must(t, err)
	}
	to, err := storage.Open("data", storage.Options{FS: storage.NewMemFS(), CacheBytes: 1 << 20})
	must(t, err)
	defer func() { must(t, to.Close()) }()
	_, err = to.Replica(testShard, *from.shard.Bounds())
	must(t, err)
	d := &pipeDialer{source: source, peer: "n2"}
	if _, m, err := Pull(t.Context(), d.dial, to, quick(), nil); err != nil || m.Generation != 1 {
		t.Errorf("a snapshot of generation %d: %v", m.Generation, err)
	}
	d.all.Wait()
}
