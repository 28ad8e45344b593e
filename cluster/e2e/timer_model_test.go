package e2e

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/shard"
	"vertebra/lab/property"
	"vertebra/storage"
	"vertebra/storage/record"
)

// stillClock is a frozen clock, so that only AdvanceClock changes the cluster time.
type stillClock struct{ shard.SystemClock }

func (stillClock) Now() time.Time { return time.Date(2026, 4, 1, 12, 0, 0, 0, time.UTC) }

// chimes is a table of repeating timers. A body holds the due time in seconds, followed by the remaining intervals.
const chimes record.Table = 204

func chime(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
	old, _, err := v.Get(key)
	if err != nil {
		return record.Mutation{}, err
	}
	steps := strings.Fields(string(old.Body))
	m := record.Mutation{
		Writes:  []record.Write{{Key: key, Version: old.Version + 1}},
		Appends: []record.Append{{Key: record.Key{Subject: key.Subject, Table: AlarmLog}, Body: fmt.Appendf(nil, "%s %d %s", key.Rest, old.Version, steps[0])}},
	}
	if len(steps) > 1 {
		m.Writes[0] = chimeWrite(key, old.Version+1, nextSteps(steps))
	}
	return m, nil
}

// nextSteps returns a chime's body after it fires.
func nextSteps(steps []string) []string {
	at, _ := strconv.Atoi(steps[0])
	step, _ := strconv.Atoi(steps[1])
	return append([]string{strconv.Itoa(at + step)}, steps[2:]...)
}

func chimeWrite(key record.Key, version uint64, steps []string) record.Write {
	at, _ := strconv.Atoi(steps[0])
	return record.Write{
		Key: key, Version: version, Body: []byte(strings.Join(steps, " ")),
		Postings: []record.Posting{record.Due(stillClock{}.Now().Add(time.Duration(at) * time.Second))},
	}
}

// chimeModel is the reference model of the timers.
type chimeModel struct {
	now     int
	version map[record.Key]uint64
	steps   map[record.Key][]string
	log     map[record.Subject][]string
}

// run fires timers until none is due.
func (m *chimeModel) run() {
	for key, steps := range m.steps {
		for len(steps) > 0 {
			if at, _ := strconv.Atoi(steps[0]); at > m.now {
				break
			}
			m.log[key.Subject] = append(m.log[key.Subject], fmt.Sprintf("%s %d %s", key.Rest, m.version[key], steps[0]))
			m.version[key]++
			if len(steps) == 1 {
				steps = nil
			} else {
				steps = nextSteps(steps)
			}
		}
		m.steps[key] = steps
	}
}

// Under random writes, deletes, clock changes and restarts, exactly the due timers fire, once each.
func TestTimersMatchModel(t *testing.T) {
	t.Parallel()
	property.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "chimes")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		config := NodeConfig(dir)
		config.FS = storage.NewMemFS() // syncs would dominate the startup time
		config.Shards, config.Clock, config.Timers = 1, stillClock{}, map[record.Table]jobapi.TimerFunc{chimes: chime}
		w := &chimeWorld{T: t, config: config, model: chimeModel{
			version: map[record.Key]uint64{}, steps: map[record.Key][]string{}, log: map[record.Subject][]string{},
		}}
		w.start()
		defer func() { _ = w.node.Close() }()
		for range rapid.IntRange(1, 12).Draw(t, "operations") {
			rapid.OneOf(rapid.Just(w.write), rapid.Just(w.write), rapid.Just(w.delete), rapid.Just(w.advance), rapid.Just(w.restart)).Draw(t, "operation")()
		}
		w.compare()
	})
}

type chimeWorld struct {
	*rapid.T
	config cluster.Config
	node   *cluster.Node
	model  chimeModel
}

func (w *chimeWorld) must(err error) {
	if err != nil {
		w.Fatal(err)
	}
}

func (w *chimeWorld) start() {
	n, err := cluster.Start(w.Context(), w.config)
	w.must(err)
	w.node = n
	w.must(n.Ready(w.Context()))
}

func (w *chimeWorld) restart() {
	w.must(w.node.Close())
	w.start()
}

func (w *chimeWorld) key() record.Key {
	return record.Key{
		Subject: record.Subject(rapid.SampledFrom([]string{"s1", "s2", "s3"}).Draw(w.T, "subject")), Table: chimes,
		Rest: rapid.SampledFrom([]string{"a", "b"}).Draw(w.T, "rest"),
	}
}

func (w *chimeWorld) write() {
	key := w.key()
	steps := []string{strconv.Itoa(w.model.now + rapid.IntRange(-5, 100).Draw(w.T, "due"))}
	for range rapid.IntRange(0, 4).Draw(w.T, "steps") {
		steps = append(steps, strconv.Itoa(rapid.SampledFrom([]int{1, 7, 50, 4000}).Draw(w.T, "step")))
	}
	w.must(w.node.RunTimers(w.Context()))
	w.model.version[key]++
	w.model.steps[key] = steps
	w.put(key, w.model.version[key], steps)
	w.model.run()
}

func (w *chimeWorld) delete() {
	key := w.key()
	w.must(w.node.RunTimers(w.Context()))
	if w.model.version[key] > 0 {
		w.model.version[key], w.model.steps[key] = 0, nil
		w.put(key, 0, nil)
	}
}

func (w *chimeWorld) put(key record.Key, version uint64, steps []string) {
	_, err := w.node.Update(w.Context(), key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		write := record.Write{Key: key}
		if version > 0 {
			write = chimeWrite(key, version, steps)
		}
		return record.Mutation{Writes: []record.Write{write}}, nil
	})
	w.must(err)
}

func (w *chimeWorld) advance() {
	by := rapid.SampledFrom([]int{1, 6, 60, 5000}).Draw(w.T, "by")
	w.model.now += by
	w.model.run()
	w.must(w.node.AdvanceClock(w.Context(), time.Duration(by)*time.Second))
	w.compare()
}

func (w *chimeWorld) compare() {
	w.must(w.node.RunTimers(w.Context()))
	for _, subject := range []record.Subject{"s1", "s2", "s3"} {
		v, err := w.node.View(w.Context(), subject, base.Freshness{})
		w.must(err)
		var got []string
		for r, err := range v.Scan(subject, AlarmLog) {
			w.must(err)
			got = append(got, string(r.Body))
		}
		v.Close()
		want := slices.Sorted(slices.Values(w.model.log[subject]))
		slices.Sort(got)
		if !slices.Equal(got, want) {
			w.Fatalf("at %d s: %q, want %q", w.model.now, got, want)
		}
	}
}
