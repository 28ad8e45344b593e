package e2e

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// calls is a table whose timers are tasks.
const calls record.Table = 203

func writeCall(t *testing.T, n *cluster.Node, key record.Key, version uint64, due time.Time) {
	t.Helper()
	Update(t, n, key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Writes: []record.Write{{Key: key, Version: version, Postings: []record.Posting{record.Due(due)}}}}, nil
	})
}

func forget(_ record.Reader, key record.Key, _ time.Time) (record.Mutation, error) {
	return record.Mutation{Writes: []record.Write{{Key: key}}}, nil
}

// Rewriting a record while its task runs does not start a second task. If it is due again, it runs after the first
// finishes.
func TestJobsOfOneRecordRunSerially(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var begun atomic.Int64
		first := make(chan struct{})
		n := alarmNode(t, func(c *cluster.Config) {
			c.Tasks = map[record.Table]jobapi.TimerTask{calls: func(record.Reader, record.Key, time.Time) (jobapi.Job, error) {
				nth := begun.Add(1)
				return func(context.Context) jobapi.TimerFunc {
					if nth == 1 {
						<-first
					}
					return forget
				}, nil
			}}
		})
		key := record.Key{Subject: "s", Table: calls}
		due := n.Now().Add(-time.Second)
		writeCall(t, n, key, 1, due)
		Until(t, "begun", func() bool { return begun.Load() == 1 })
		for i, again := range []time.Time{due, due, due.Add(time.Second)} {
			writeCall(t, n, key, uint64(i+2), again)
			SetAlarm(t, n, AlarmKey("s", fmt.Sprint(i)), "0") // due after the task
			Until(t, "rung", func() bool { return len(FiredAlarms(t, n, "s")) == i+1 })
			if jobs := begun.Load(); jobs != 1 {
				t.Errorf("write %d: %d jobs at once", i, jobs)
			}
		}
		close(first)
		Until(t, "what came due meanwhile is done", func() bool {
			v, err := n.View(t.Context(), "s", base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			defer v.Close()
			_, there, err := v.Get(key)
			return err == nil && !there
		})
		if jobs := begun.Load(); jobs != 2 {
			t.Errorf("%d jobs in all", jobs)
		}
	})
}

// A jump of the clock does not make a running job count as slow, but a job that really is slow does not block it.
func TestAdvanceClockWaitsForRunningJob(t *testing.T) {
	for length, awaited := range map[time.Duration]bool{3 * time.Second: true, 20 * time.Second: false} {
		RunSimulated(t, length.String(), func(t *testing.T) {
			var begun, ended atomic.Bool
			n := alarmNode(t, func(c *cluster.Config) {
				c.Tasks = map[record.Table]jobapi.TimerTask{calls: func(record.Reader, record.Key, time.Time) (jobapi.Job, error) {
					return func(ctx context.Context) jobapi.TimerFunc {
						begun.Store(true)
						ended.Store(pacing.Sleep(ctx, length))
						return forget
					}, nil
				}}
			})
			writeCall(t, n, record.Key{Subject: "s", Table: calls}, 1, n.Now())
			Until(t, "begun", begun.Load)
			AdvanceClock(t, n, time.Hour)
			if ended.Load() != awaited {
				t.Errorf("the job has ended: %v, want %v", ended.Load(), awaited)
			}
		})
	}
}

// A timer that fired just before a drain may have left work in another shard, so that drain must report it.
func TestDrainReportsEarlierWorkOnce(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := alarmNode(t)
		SetAlarm(t, n, AlarmKey("s", "a"), "0")
		Pause(t, time.Second)
		for i, want := range []byte{1, 0} {
			resp, err := n.Jobs().HandleDrainTimers(t.Context(), n.Table().ShardOf("s"), n.Now().UnixMicro())
			if err != nil || resp[1] != want {
				t.Errorf("drain %d: response %v, error %v, want %d", i, resp, err, want)
			}
		}
	})
}

// A node can close while its busy timer loop has uncollected task results.
func TestCloseWithUncollectedTasks(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const jobs = jobs.DefaultMaxJobs + jobs.DefaultMaxJobs/2
		var begun, ended atomic.Int64
		release := make(chan struct{})
		config := NodeConfig(t.TempDir())
		config.Shards = 1
		config.Tasks = map[record.Table]jobapi.TimerTask{calls: func(record.Reader, record.Key, time.Time) (jobapi.Job, error) {
			nth := begun.Add(1)
			for ended.Load() < nth-1 { // wait for a free task slot
				Pause(t, time.Millisecond)
			}
			if nth == jobs {
				<-release
			}
			return func(context.Context) jobapi.TimerFunc {
				ended.Add(1)
				return forget
			}, nil
		}}
		n := StartNode(t, config)
		Update(t, n, "s", record.RequestID{}, func(record.Reader) (m record.Mutation, err error) {
			for i := range jobs {
				key := record.Key{Subject: "s", Table: calls, Rest: fmt.Sprint(i)}
				m.Writes = append(m.Writes, record.Write{Key: key, Version: 1, Postings: []record.Posting{record.Due(n.Now())}})
			}
			return m, nil
		})
		Until(t, "all begun", func() bool { return begun.Load() == jobs })
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		<-n.Table().ShardOf("s").Local().Ctx.Done()
		close(release)
		select {
		case err := <-closed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(20 * time.Second):
			t.Fatal("the node does not close")
		}
	})
}
