package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

var (
	timersHeld  = flag.Int("timers", 100_000, "how many timers BenchmarkTimers holds, and BenchmarkMidnight fires")
	timersDir   = flag.String("timers-dir", "", "where BenchmarkTimers keeps its node; empty is a folder of the test")
	benchShards = 2
)

// firings records how late each timer fired.
type firings struct {
	mu   sync.Mutex
	late []time.Duration
	at   atomic.Int64
}

func (f *firings) rule(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
	old, _, err := v.Get(key)
	if err != nil {
		return record.Mutation{}, err
	}
	var micros int64
	if _, err := fmt.Sscan(string(old.Body[:16]), &micros); err != nil {
		return record.Mutation{}, err
	}
	f.mu.Lock()
	f.late = append(f.late, now.Sub(time.UnixMicro(micros)))
	f.mu.Unlock()
	f.at.Add(1)
	return record.Mutation{Writes: []record.Write{{Key: key, Version: old.Version + 1, Body: old.Body}}}, nil
}

// take returns the sorted delays and clears them.
func (f *firings) take() []time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	late := f.late
	f.late = nil
	f.at.Store(0)
	slices.Sort(late)
	return late
}

// fillTimers creates timers in large batches, because creating them is not being measured.
func fillTimers(b *testing.B, n *cluster.Node, name string, count int, due func(i int) time.Time) {
	b.Helper()
	const each = 500
	subjects := map[base.ShardID][]int{}
	var filling sync.WaitGroup
	workers := make(chan struct{}, 16)
	flush := func(id base.ShardID, numbers []int) {
		workers <- struct{}{}
		filling.Go(func() {
			defer func() { <-workers }()
			m := record.Mutation{}
			for _, i := range numbers {
				at := due(i)
				subject := record.Subject(fmt.Sprintf("%s%09d", name, i))
				m.Writes = append(m.Writes, record.Write{
					Key: AlarmKey(subject, "prescription"), Version: 1, Postings: []record.Posting{record.Due(at)},
					Body: fmt.Appendf(nil, "%016d and as much again as a short record has, sixty or so", at.UnixMicro()),
				})
			}
			m.Subject = m.Writes[0].Key.Subject
			for {
				_, err := n.Table().Shards()[id].Propose(context.Background(), record.Command{Kind: record.KindMutation, Mutation: m})
				if err == nil {
					return
				}
				b.Log(err)
				<-time.After(time.Second)
			}
		})
	}
	for i := range count {
		id := n.Table().ShardOf(record.Subject(fmt.Sprintf("%s%09d", name, i))).ID
		subjects[id] = append(subjects[id], i)
		if len(subjects[id]) == each {
			flush(id, subjects[id])
			subjects[id] = nil
		}
	}
	for id, rest := range subjects {
		if len(rest) > 0 {
			flush(id, rest)
		}
	}
	filling.Wait()
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkTimers measures the cost of holding many idle timers, the delay when 1,000 come due per second, and the
// throughput when 100,000 come due at once.
//
//	go test ./cluster/e2e -run '^$' -bench BenchmarkTimers -benchtime 1x -timers 10000000 -timeout 30m
func BenchmarkTimers(b *testing.B) {
	dir := *timersDir
	if dir == "" {
		dir = b.TempDir()
	}
	var f firings
	config := NodeConfig(dir)
	config.Shards, config.CacheBytes, config.MemTableBytes = benchShards, 256<<20, 64<<20
	config.Timers = map[record.Table]jobapi.TimerFunc{Alarms: f.rule}
	n := StartNode(b, config)
	began, year := time.Now(), time.Now().Add(365*24*time.Hour)
	if last := record.Subject(fmt.Sprintf("h%09d", *timersHeld-1)); len(alarmBody(b, n, last)) == 0 {
		fillTimers(b, n, "h", *timersHeld, func(i int) time.Time { return year.Add(time.Duration(i) * time.Millisecond) })
		b.ReportMetric(float64(*timersHeld)/time.Since(began).Seconds(), "written/s")
	}
	if err := n.Host().Store.Flush(); err != nil {
		b.Fatal(err)
	}
	CloseNode(b, n)
	began = time.Now()
	n = StartNode(b, config)
	defer CloseNode(b, n)
	b.ReportMetric(time.Since(began).Seconds(), "start-s")
	held(b, n)
	perSecond(b, n, &f)
	atOnce(b, n, &f)
}

// BenchmarkMidnight makes many timers due at one instant. It reports the process's CPU time for each, and the latency of
// the writes and of another table's timers that arrive meanwhile.
//
//	go test ./cluster/e2e -run '^$' -bench BenchmarkMidnight -benchtime 1x -timers 1000000 -timeout 30m
func BenchmarkMidnight(b *testing.B) {
	var fired atomic.Int64
	otherFired := make(chan struct{}, 1)
	config := NodeConfig(b.TempDir())
	config.Shards, config.CacheBytes, config.MemTableBytes = 6, 256<<20, 64<<20
	config.Timers = map[record.Table]jobapi.TimerFunc{
		calls: func(r record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			fired.Add(1)
			return forget(r, key, now)
		},
		Alarms: func(r record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			select {
			case otherFired <- struct{}{}:
			default:
			}
			return forget(r, key, now)
		},
	}
	n := StartNode(b, config)
	defer CloseNode(b, n)
	writeTimers(b, n, calls, *timersHeld, n.Now().Add(time.Hour))
	began, before := time.Now(), cpuTime()
	advanced := make(chan error, 1)
	go func() { advanced <- n.AdvanceClock(b.Context(), time.Hour) }()
	var writes, others []time.Duration
	for tick := time.Tick(50 * time.Millisecond); len(writes) == 0 || fired.Load() < int64(*timersHeld); <-tick {
		sent := time.Now()
		n.Scheduler().NoteRequest()
		SetAlarm(b, n, AlarmKey(record.Subject(fmt.Sprint("s", len(writes))), ""), "0")
		writes = append(writes, time.Since(sent))
		<-otherFired
		others = append(others, time.Since(sent))
	}
	if err := <-advanced; err != nil && !errors.Is(err, jobapi.ErrTimersLeft) {
		b.Fatal(err)
	}
	b.ReportMetric(float64((cpuTime()-before).Microseconds())/float64(*timersHeld), "cpu-µs/timer")
	b.ReportMetric(float64(*timersHeld)/time.Since(began).Seconds(), "timers/s")
	slices.Sort(writes)
	if len(writes) >= 1000 {
		b.ReportMetric(1000*writes[len(writes)*99/100].Seconds(), "write-p99-ms")
	}
	b.ReportMetric(1000*slices.Max(others).Seconds(), "other-timer-max-ms")
}

// alarmBody returns the body of a stored alarm. It is used to detect a directory that is already filled.
func alarmBody(b *testing.B, n *cluster.Node, subject record.Subject) []byte {
	b.Helper()
	v, err := n.View(b.Context(), subject, base.Freshness{})
	if err != nil {
		b.Fatal(err)
	}
	defer v.Close()
	found, _, err := v.Get(AlarmKey(subject, "prescription"))
	if err != nil {
		b.Fatal(err)
	}
	return found.Body
}

// held reports the cost of idle timers.
func held(b *testing.B, n *cluster.Node) {
	<-time.After(30 * time.Second) // let the initial compactions finish
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "heap-MiB")
	b.ReportMetric(float64(n.Host().Store.Metrics().State.DiskBytes)/float64(*timersHeld), "disk-B/timer")
	before := cpuTime()
	<-time.After(10 * time.Second)
	b.ReportMetric(float64(cpuTime()-before)/float64(10*time.Second)*100, "idle-cpu-%")
}

// perSecond fires 1,000 timers per second for twenty seconds.
func perSecond(b *testing.B, n *cluster.Node, f *firings) {
	const count = 20_000
	from := time.Now().Add(5 * time.Second)
	fillTimers(b, n, "r", count, func(i int) time.Time { return from.Add(time.Duration(i) * time.Millisecond) })
	if time.Now().After(from) {
		b.Error("filled too slowly")
	}
	before := cpuTime()
	Until(b, "fired", func() bool { return f.at.Load() >= count })
	b.ReportMetric(float64(cpuTime()-before)/float64(time.Since(from))*100, "cpu-at-1000/s-%")
	late := f.take()
	b.ReportMetric(float64(len(late)), "fired")
	b.ReportMetric(float64(late[len(late)/2].Microseconds())/1000, "late-p50-ms")
	b.ReportMetric(float64(late[len(late)*99/100].Microseconds())/1000, "late-p99-ms")
	b.ReportMetric(float64(late[len(late)-1].Microseconds())/1000, "late-max-ms")
}

// atOnce fires 100,000 timers at the same instant.
func atOnce(b *testing.B, n *cluster.Node, f *firings) {
	const count = 100_000
	at := time.Now().Add(10 * time.Second)
	fillTimers(b, n, "o", count, func(int) time.Time { return at })
	<-time.After(time.Until(at))
	Until(b, "fired", func() bool { return f.at.Load() >= count })
	took := f.take()
	last := took[len(took)-1]
	b.ReportMetric(float64(count)/last.Seconds(), "backlog-fired/s")
	b.ReportMetric(float64(len(took)), "backlog-fired")
}
