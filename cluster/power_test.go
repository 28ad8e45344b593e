package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// powerSeeds returns how many power failures a test simulates.
func powerSeeds() int { return testenv.Size(20, 200) }

// ledger records each subject's last acknowledged version. A subject has one writer, so versions are acknowledged in
// order.
type ledger struct {
	mu    sync.Mutex
	acked map[record.Subject]uint64
	total int
}

func (l *ledger) note(subject record.Subject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acked[subject]++
	l.total++
}

func (l *ledger) snapshot() map[record.Subject]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	copied := make(map[record.Subject]uint64, len(l.acked))
	for s, v := range l.acked {
		copied[s] = v
	}
	return copied
}

// losePower simulates a power loss at a random point during writes. It returns the crashed disk and the acknowledged
// versions.
func losePower(t *testing.T, seed uint64, dir string, skipSync bool) (*storage.CrashableFS, map[record.Subject]uint64) {
	random := rand.New(rand.NewPCG(seed, 2))
	fs := storage.NewCrashableMemFS()
	config := NodeConfig(dir)
	config.FS = fs
	cluster.SetSkipLogSync(&config, skipSync)
	n := StartNode(t, config)
	ctx, stop := context.WithCancel(t.Context())
	l := &ledger{acked: map[record.Subject]uint64{}}
	plug := make(chan struct{})
	pullAfter := 1 + random.IntN(60)
	var once sync.Once
	var writers sync.WaitGroup
	for w := range 8 {
		writers.Go(func() {
			subject := record.Subject(fmt.Sprint("s", w))
			for i := 0; ctx.Err() == nil; i++ {
				if _, err := n.Update(ctx, subject, record.RequestID{}, Put(subject, fmt.Sprint("name", i), "leeds")); err != nil {
					return
				}
				l.note(subject)
				if l.count() >= pullAfter {
					once.Do(func() { close(plug) })
				}
			}
		})
	}
	<-plug
	if random.IntN(3) == 0 {
		if err := n.Host().Store.Flush(); err != nil { // a flush of the state at a bad moment
			t.Error(err)
		}
	}
	acked := l.snapshot()
	crashed := storage.CrashClone(fs, random.IntN(101), seed)
	stop()
	writers.Wait()
	CloseNode(t, n)
	return crashed, acked
}

func (l *ledger) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// lostAfter starts a node on the crashed disk and returns the acknowledged writes that a read or search misses.
func lostAfter(t *testing.T, dir string, fs *storage.CrashableFS, acked map[record.Subject]uint64) (lost []string) {
	config := NodeConfig(dir)
	config.FS = fs
	n, err := cluster.Start(t.Context(), config)
	if err != nil {
		return []string{err.Error()}
	}
	defer CloseNode(t, n)
	if err := n.Ready(t.Context()); err != nil {
		return []string{err.Error()}
	}
	towns, _ := Find(t, n, FieldTown, "leeds", 100)
	byTown := map[string]bool{}
	for _, s := range towns {
		byTown[s] = true
	}
	for subject, version := range acked {
		body, have := Get(t, n, subject, base.Freshness{})
		want := fmt.Sprintf("name%d|leeds", have-1)
		switch byName, _ := Find(t, n, FieldName, fmt.Sprint("name", have-1), 100); {
		case have < version:
			lost = append(lost, fmt.Sprintf("%s: version %d of %d", string(subject), have, version))
		case body != want:
			lost = append(lost, fmt.Sprintf("%s: %q is not version %d", string(subject), body, have))
		case len(byName) == 0 || !byTown[string(subject)]:
			lost = append(lost, fmt.Sprintf("%s: not found by name (%v) or town (%v)", string(subject), byName, byTown[string(subject)]))
		}
	}
	return lost
}

// The search index is on the real disk, so it is ahead of the crashed state. That can also happen in production,
// because it is synced separately.
func TestPowerLossLosesNothingAcknowledged(t *testing.T) {
	t.Parallel()
	acknowledged := 0
	for seed := range uint64(powerSeeds()) {
		dir := t.TempDir()
		fs, acked := losePower(t, seed, dir, false)
		acknowledged += len(acked)
		if lost := lostAfter(t, dir, fs, acked); len(lost) > 0 {
			t.Fatalf("seed %d: %v", seed, lost)
		}
	}
	if acknowledged < powerSeeds() {
		t.Errorf("only %d acknowledged writes in %d runs", acknowledged, powerSeeds())
	}
}

// The power-loss test must detect a log that is not synced.
func TestPowerLossFindsALogThatIsNotSynced(t *testing.T) {
	t.Parallel()
	for seed := range uint64(powerSeeds()) {
		dir := t.TempDir()
		fs, acked := losePower(t, seed, dir, true)
		if lost := lostAfter(t, dir, fs, acked); len(lost) > 0 {
			t.Logf("found at seed %d: %v", seed, lost)
			return
		}
	}
	t.Errorf("%d losses of power did not find a log that acknowledges before it syncs", powerSeeds())
}
