package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// writeTimers writes count records of a table, each with a subject of its own, that are all due at one time.
func writeTimers(t testing.TB, n *cluster.Node, table record.Table, count int, due time.Time) {
	t.Helper()
	byShard := map[base.ShardID][]record.Write{}
	for i := range count {
		key := record.Key{Subject: record.Subject(fmt.Sprint(table, "/", i)), Table: table}
		id := n.Table().ShardOf(key.Subject).ID
		byShard[id] = append(byShard[id], record.Write{Key: key, Version: 1, Postings: []record.Posting{record.Due(due)}})
	}
	for _, all := range byShard {
		for writes := range slices.Chunk(all, 500) {
			Update(t, n, writes[0].Key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: writes}, nil
			})
		}
	}
}

// backlogOf returns a kind's backlog according to the status, and its size according to the metrics.
func backlogOf(t *testing.T, n *cluster.Node, kind string) (backlog placement.Backlog, gauge float64) {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.Jobs().Backlogs)
	families, gatherErr := registry.Gather()
	status, err := n.Status(t.Context())
	if err := errors.Join(err, gatherErr); err != nil {
		t.Fatal(err)
	}
	for _, m := range families[0].GetMetric() {
		if m.GetLabel()[0].GetValue() == kind {
			gauge = m.GetGauge().GetValue()
		}
	}
	for _, b := range status.Backlogs {
		if b.Kind == kind {
			backlog = b
		}
	}
	return backlog, gauge
}

// One kind of work costs a thousand times as much as usual, and has a backlog in every shard. Requests, jobs that
// compute, jobs that wait for the network and plain timers all keep their pace on a simulated machine with two cores.
func TestExpensiveJobsDoNotStarveOtherWork(t *testing.T) {
	const expensiveJobs, expensiveTimers, cheapJobs, networkJobs, cheapTimers record.Table = 210, 211, 212, 213, 214
	const cost, backlog, others = 300 * time.Microsecond, 1200, 100
	for kind, expensive := range map[string]record.Table{"quality": expensiveJobs, "timer": expensiveTimers} {
		RunSimulated(t, kind, func(t *testing.T) {
			cores := make(chan struct{}, 2)
			compute := func(d time.Duration) {
				cores <- struct{}{}
				Pause(t, d)
				<-cores
			}
			var done [256]atomic.Int64
			timer := func(d time.Duration) jobapi.TimerFunc {
				return func(r record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
					compute(d)
					done[key.Table].Add(1)
					return forget(r, key, now)
				}
			}
			task := func(work func()) jobapi.TimerTask {
				return func(record.Reader, record.Key, time.Time) (jobapi.Job, error) {
					return func(context.Context) jobapi.TimerFunc { work(); return timer(0) }, nil
				}
			}
			n := alarmNode(t, func(c *cluster.Config) {
				c.Cores, c.Shards = cap(cores), 3
				c.Timers = map[record.Table]jobapi.TimerFunc{expensiveTimers: timer(1000 * cost), cheapTimers: timer(cost)}
				c.Tasks = map[record.Table]jobapi.TimerTask{
					expensiveJobs: task(func() { compute(1000 * cost) }),
					cheapJobs:     task(func() { compute(cost) }),
					networkJobs:   task(func() { Pause(t, time.Second) }),
				}
				c.TaskWork = map[record.Table]background.Kind{expensiveJobs: background.Quality, cheapJobs: background.Task}
			})
			serve := func(d time.Duration) (slowest time.Duration) {
				for end := time.Now().Add(d); time.Now().Before(end); Pause(t, 20*time.Millisecond) {
					began := time.Now()
					n.Scheduler().NoteRequest()
					compute(cost)
					FiredAlarms(t, n, "s")
					slowest = max(slowest, time.Since(began))
				}
				return slowest
			}
			start := n.Now().Add(time.Second)
			writeTimers(t, n, expensive, backlog, start)
			for table := cheapJobs; table <= cheapTimers; table++ {
				writeTimers(t, n, table, others, start.Add(time.Second))
			}
			if slowest := serve(4 * time.Second); slowest > 10*cost {
				t.Errorf("a request took %v", slowest)
			}
			for table := cheapJobs; table <= cheapTimers; table++ {
				if got := done[table].Load(); got != others {
					t.Errorf("table %d: %d of %d timers have run", table, got, others)
				}
			}
			before := done[expensive].Load()
			serve(9 * time.Second)
			if got := done[expensive].Load() - before; got < 19 || got > 23 {
				t.Errorf("%d expensive items ran in 9 s, and the share pays for 21", got)
			}
			if b, gauge := backlogOf(t, n, kind); b.Items < backlog-40 || b.Items > backlog || gauge < backlog-40 {
				t.Errorf("the backlog is %+v, and the gauge %v", b, gauge)
			}
		})
	}
}

// The loop handles each timer of a backlog a constant number of times, even if others keep being set for an earlier time.
func TestBackdatedTimersCauseNoRescan(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const backlog = 1000
		var handled, done atomic.Int64
		n := alarmNode(t, func(c *cluster.Config) {
			c.Shards = 1
			c.TaskKind = func(record.Key) jobapi.TaskKind { handled.Add(1); return jobapi.TaskKind{} }
			c.Tasks = map[record.Table]jobapi.TimerTask{calls: func(record.Reader, record.Key, time.Time) (jobapi.Job, error) {
				return func(context.Context) jobapi.TimerFunc { Pause(t, 100*time.Millisecond); done.Add(1); return forget }, nil
			}}
		})
		writeTimers(t, n, calls, backlog, n.Now())
		for i := range 50 {
			SetAlarm(t, n, AlarmKey("s", fmt.Sprint(i)), "-3600")
			Until(t, "the backdated timer has run", func() bool { return len(FiredAlarms(t, n, "s")) == i+1 })
		}
		if err := n.RunTimers(t.Context()); err != nil || done.Load() != backlog || handled.Load() > 15*backlog {
			t.Errorf("%d jobs ran, their timers were handled %d times; error %v", done.Load(), handled.Load(), err)
		}
	})
}

func TestQueueBacklogIsReportedAcrossARestart(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const entries = 20
		head := record.Key{Subject: "queue", Table: calls}
		var subjects [record.Slots]record.Subject
		for i := range 20 * record.Slots {
			subject := record.Subject(strconv.Itoa(i))
			subjects[subject.Slot()] = subject
		}
		subjects[head.Slot()] = head.Subject
		config := NodeConfig(t.TempDir())
		config.Queues = []cluster.Queue{{Table: calls, Subject: func(slot record.Slot) record.Subject { return subjects[slot] }}}
		config.TaskWork = map[record.Table]background.Kind{calls: background.Quality}
		n := StartNode(t, config)
		defer func() { CloseNode(t, n) }()
		empty := func() bool { b, gauge := backlogOf(t, n, "quality"); return b.Items == 0 && gauge == 0 }
		Until(t, "the queues are known to be empty", empty)
		Update(t, n, head.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
			appends := slices.Repeat([]record.Append{{Key: head}}, entries)
			return record.Mutation{Writes: []record.Write{{Key: head, Version: 1}}, Appends: appends}, nil
		})
		if empty() {
			t.Error("there is no backlog just after entries were added")
		}
		CloseNode(t, n)
		n = StartNode(t, config)
		Pause(t, 2*time.Second)
		if b, gauge := backlogOf(t, n, "quality"); b.Items != entries || gauge != entries || b.SecondsLeft != 0 {
			t.Errorf("after a restart the backlog is %+v, and the gauge %v", b, gauge)
		}
		for left := entries - 1; left >= 0; left-- {
			Update(t, n, head.Subject, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
				for entry, err := range r.ScanFrom(head.Subject, calls, "\x00") {
					return record.Mutation{Writes: []record.Write{{Key: entry.Key}}}, err
				}
				return record.Mutation{}, nil
			})
			Pause(t, time.Second)
			if b, _ := backlogOf(t, n, "quality"); left == 8 && (b.SecondsLeft < 7 || b.SecondsLeft > 12) {
				t.Errorf("with 8 seconds left the backlog is %+v", b)
			}
		}
		Until(t, "the backlog is gone", empty)
	})
}
