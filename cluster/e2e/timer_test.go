package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/index"
	"vertebra/storage/record"
)

func alarmNode(t *testing.T, changes ...func(*cluster.Config)) *cluster.Node {
	config := NodeConfig(t.TempDir())
	WithAlarms(&config)
	for _, change := range changes {
		change(&config)
	}
	n := StartNode(t, config)
	t.Cleanup(func() { CloseNode(t, n) })
	return n
}

// When AdvanceClock returns, every due timer on every shard has run once, including those set by other timers. No other
// timer has run.
func TestAdvanceClockRunsDueTimers(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := alarmNode(t)
		for i := range 40 {
			SetAlarm(t, n, AlarmKey(record.Subject(fmt.Sprint("s", i)), "a"), "3600", "0", "0", "7200")
		}
		AdvanceClock(t, n, 59*time.Minute)
		for i := range 40 {
			if lines := FiredAlarms(t, n, record.Subject(fmt.Sprint("s", i))); len(lines) != 0 {
				t.Fatalf("s%d: %q a minute early", i, lines)
			}
		}
		for step, want := range []int{3, 3, 4, 4} {
			AdvanceClock(t, n, time.Hour)
			for i := range 40 {
				if lines := FiredAlarms(t, n, record.Subject(fmt.Sprint("s", i))); len(lines) != want {
					t.Fatalf("step %d s%d: %q, want %d", step, i, lines, want)
				}
			}
		}
	})
}

// A timer fires on time without AdvanceClock, even if it is set for earlier than the loop's next wake-up.
func TestTimerFiresWhenDue(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := alarmNode(t)
		SetAlarm(t, n, AlarmKey("s", "late"), "3600")
		began := time.Now()
		SetAlarm(t, n, AlarmKey("s", "soon"), "0.2")
		Until(t, "rung", func() bool { return len(FiredAlarms(t, n, "s")) == 1 })
		if took := time.Since(began); took < 200*time.Millisecond || took > jobs.TimerSleep/2 {
			t.Errorf("a timer of 0.2 s took %v", took)
		}
	})
}

// Rewriting or deleting a record cancels its previous timer.
func TestChangingRecordCancelsTimer(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := alarmNode(t)
		SetAlarm(t, n, AlarmKey("s", "later"), "60")
		SetAlarm(t, n, AlarmKey("s", "later"), "600")
		SetAlarm(t, n, AlarmKey("s", "sooner"), "600")
		SetAlarm(t, n, AlarmKey("s", "sooner"), "60")
		SetAlarm(t, n, AlarmKey("s", "never"), "60")
		SetAlarm(t, n, AlarmKey("s", "never"))
		SetAlarm(t, n, AlarmKey("s", "gone"), "60")
		SetAlarm(t, n, AlarmKey("s", "back"), "60")
		SetAlarm(t, n, AlarmKey("s", "back"), "600")
		SetAlarm(t, n, AlarmKey("s", "back"), "60")
		Update(t, n, "s", record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{Key: AlarmKey("s", "gone")}}}, nil
		})
		AdvanceClock(t, n, 61*time.Second)
		if lines := FiredAlarms(t, n, "s"); len(lines) != 2 || !slices.Contains(lines, "sooner 2") || !slices.Contains(lines, "back 3") {
			t.Errorf("after a minute %q", lines)
		}
		AdvanceClock(t, n, 600*time.Second)
		if lines := FiredAlarms(t, n, "s"); len(lines) != 3 || lines[2] != "later 2" {
			t.Errorf("after ten %q", lines)
		}
	})
}

// A subject's timers run in order of their due times.
func TestTimersOfASubjectRunInOrder(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := alarmNode(t)
		var want []string
		for i := range 50 { // a minute apart, because setting one can take seconds
			SetAlarm(t, n, AlarmKey("s", fmt.Sprint("a", 49-i)), fmt.Sprint(60*(55-i)))
			want = append(want, fmt.Sprintf("a%d 1", i))
		}
		AdvanceClock(t, n, time.Hour)
		if lines := FiredAlarms(t, n, "s"); !slices.Equal(lines, want) {
			t.Errorf("%q", lines)
		}
	})
}

// A failing rule does not block other timers. It is retried at a bounded rate and catches up once it works again.
func TestFailingTimerDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	const sick record.Table = 202
	rules := map[string]func(key record.Key) (record.Mutation, error){
		"error":     func(record.Key) (record.Mutation, error) { return record.Mutation{}, errors.New("no") },
		"unchanged": func(record.Key) (record.Mutation, error) { return record.Mutation{}, nil },
		"elsewhere": func(key record.Key) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{Key: AlarmKey(key.Subject, "x"), Version: 1}}}, nil
		},
		"as before": func(key record.Key) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{Key: key, Version: 2, Postings: []record.Posting{record.Due(time.UnixMicro(5))}}}}, nil
		},
	}
	for name, fails := range rules {
		RunSimulated(t, name, func(t *testing.T) {
			var mu sync.Mutex
			attempts, healthy := 0, false
			n := alarmNode(t, func(c *cluster.Config) {
				c.Timers[sick] = func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
					mu.Lock()
					defer mu.Unlock()
					attempts++
					if healthy {
						return record.Mutation{Writes: []record.Write{{Key: key}}}, nil
					}
					return fails(key)
				}
			})
			Update(t, n, "s", record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{
					Key: record.Key{Subject: "s", Table: sick}, Version: 1, Postings: []record.Posting{record.Due(time.UnixMicro(5))},
				}}}, nil
			})
			SetAlarm(t, n, AlarmKey("s", "well"), "0")
			Until(t, "the other rung", func() bool { return len(FiredAlarms(t, n, "s")) == 1 })
			AdvanceClock(t, n, time.Second)
			mu.Lock()
			if attempts == 0 || attempts > 20 {
				t.Errorf("asked %d times", attempts)
			}
			healthy = true
			mu.Unlock()
			AdvanceClock(t, n, time.Hour)
			v, err := n.View(t.Context(), "s", base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			defer v.Close()
			if _, found, _ := v.Get(record.Key{Subject: "s", Table: sick}); found {
				t.Error("not done when the rule worked again")
			}
		})
	}
}

// A node runs the timers that came due while it was stopped.
func TestOverdueTimersRunAtStartup(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		n := StartNode(t, config) // no rules, so no timer runs
		for i := range 20 {
			SetAlarm(t, n, AlarmKey(record.Subject(fmt.Sprint("s", i)), "a"), "0")
		}
		CloseNode(t, n)
		WithAlarms(&config)
		n = StartNode(t, config)
		defer CloseNode(t, n)
		if err := n.RunTimers(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			if lines := FiredAlarms(t, n, record.Subject(fmt.Sprint("s", i))); len(lines) != 1 {
				t.Errorf("s%d: %q", i, lines)
			}
		}
	})
}

// A task's result is written once, and the task does not run again until it is next due.
func TestTaskResultIsStoredOnce(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var mu sync.Mutex
		done := map[string]int{}
		n := alarmNode(t, func(c *cluster.Config) {
			c.Tasks = map[record.Table]jobapi.TimerTask{calls: func(v record.Reader, key record.Key, now time.Time) (jobapi.Job, error) {
				old, _, err := v.Get(key)
				return func(ctx context.Context) jobapi.TimerFunc {
					mu.Lock()
					done[key.Rest]++
					mu.Unlock()
					return func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
						w := record.Write{Key: key, Version: old.Version + 1}
						if old.Version < 3 {
							w.Postings = []record.Posting{record.Due(now)}
						}
						return record.Mutation{Writes: []record.Write{w}}, nil
					}
				}, err
			}}
		})
		for i := range 100 { // more than the concurrency limit
			subject := record.Subject(fmt.Sprint("s", i%7))
			Update(t, n, subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{
					Key: record.Key{Subject: subject, Table: calls, Rest: fmt.Sprint(i)}, Version: 1, Postings: []record.Posting{record.Due(n.Now())},
				}}}, nil
			})
		}
		time.Sleep(time.Minute) // simulated
		mu.Lock()
		defer mu.Unlock()
		for i := range 100 {
			if times := done[fmt.Sprint(i)]; times != 3 {
				t.Errorf("task %d ran %d times, want 3", i, times)
			}
		}
	})
}

// Slow tasks do not use the slots of another kind of task, in the same table or another.
func TestJobKindsDoNotBlockEachOther(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const others record.Table = 204
		var mu sync.Mutex
		begun := map[string]int{}
		count := func(kind string) int {
			mu.Lock()
			defer mu.Unlock()
			return begun[kind]
		}
		stuck := make(chan struct{})
		defer close(stuck)
		task := func(_ record.Reader, key record.Key, _ time.Time) (jobapi.Job, error) {
			kind, _, _ := strings.Cut(key.Rest, "/")
			if kind == "later" && count(kind) == 0 {
				mu.Lock()
				defer mu.Unlock()
				begun[kind]++
				return nil, jobapi.ErrLater
			}
			return func(ctx context.Context) jobapi.TimerFunc {
				mu.Lock()
				begun[kind]++
				mu.Unlock()
				if kind == "slow" {
					select {
					case <-stuck:
					case <-ctx.Done():
					}
				}
				return forget
			}, nil
		}
		n := alarmNode(t, func(c *cluster.Config) {
			c.Shards = 1
			c.Tasks = map[record.Table]jobapi.TimerTask{calls: task, others: task}
			c.TaskKind = func(key record.Key) jobapi.TaskKind {
				if strings.HasPrefix(key.Rest, "slow") {
					return jobapi.TaskKind{Name: "slow", MaxConcurrent: 5}
				}
				return jobapi.TaskKind{}
			}
		})
		write := func(table record.Table, rest string) {
			writeCall(t, n, record.Key{Subject: "s", Table: table, Rest: rest}, 1, n.Now())
		}
		for i := range 8 {
			write(calls, fmt.Sprint("slow/", i))
		}
		Until(t, "the slow ones have their places", func() bool { return count("slow") == 5 })
		write(calls, "quick")
		write(others, "other")
		write(calls, "later")
		Until(t, "the others are done", func() bool { return count("quick") == 1 && count("other") == 1 && count("later") == 2 })
		if slow := count("slow"); slow != 5 {
			t.Errorf("%d slow ones at once", slow)
		}
	})
}

// AdvanceClock also waits for tasks, and for the tasks that they make due.
func TestAdvanceClockWaitsForTasks(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var done atomic.Int64
		n := alarmNode(t, func(c *cluster.Config) {
			c.Tasks = map[record.Table]jobapi.TimerTask{calls: func(v record.Reader, key record.Key, now time.Time) (jobapi.Job, error) {
				old, _, err := v.Get(key)
				return func(ctx context.Context) jobapi.TimerFunc {
					Pause(t, 20*time.Millisecond)
					done.Add(1)
					return func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
						w := record.Write{Key: key, Version: old.Version + 1}
						if old.Version < 5 {
							w.Postings = []record.Posting{record.Due(now)}
						}
						return record.Mutation{Writes: []record.Write{w}}, nil
					}
				}, err
			}}
		})
		Update(t, n, "s", record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{
				Key: record.Key{Subject: "s", Table: calls}, Version: 1, Postings: []record.Posting{record.Due(n.Now().Add(time.Hour))},
			}}}, nil
		})
		AdvanceClock(t, n, time.Hour)
		if times := done.Load(); times != 5 {
			t.Errorf("done %d times", times)
		}
	})
}

func TestProfileCannotSearchTimerField(t *testing.T) {
	config := NodeConfig(t.TempDir())
	config.Profiles[Alarms] = &index.Profile{Number: 9, Name: "spy", Composites: []index.Composite{{Number: record.FieldDue}}}
	if n, err := cluster.Start(t.Context(), config); err == nil {
		CloseNode(t, n)
		t.Error("a profile searches what is due")
	}
}
