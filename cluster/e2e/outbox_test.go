package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Every event is delivered automatically, exactly once per target and in order per subject, across shards.
func TestEventsArriveOnceAndInOrder(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		var want []string
		for i := range 100 {
			Emit(t, n, "s", fmt.Sprint("e", i), "m1", "m2", "m1")
			Emit(t, n, record.Subject(fmt.Sprint("s", i)), "x", "m3")
			want = append(want, fmt.Sprint("s e", i))
		}
		Until(t, "delivered", func() bool { return len(Inbox(t, n, "m2")) == 100 && len(Inbox(t, n, "m3")) == 100 })
		if lines := Inbox(t, n, "m2"); !slices.Equal(lines, want) {
			t.Errorf("m2 has %q", lines)
		}
		AwaitDelivered(t, n)
		if lines := Inbox(t, n, "m1"); len(lines) != 200 || lines[0] != lines[1] {
			t.Errorf("two deliveries of an event for one target: %d", len(lines))
		}
	})
}

// A delivery does not wait in its mailbox's transaction queue, and a round does not wait for the previous cursor
// update. Each wait would cost a log entry.
func TestDeliveriesBypassSubjectQueue(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		Emit(t, n, "s", "e0", "m")
		AwaitDelivered(t, n)
		s := n.Table().ShardOf("s")
		cursor := record.Key{Subject: s.Claim().InternalSubject("cursor"), Table: record.OutboxCursors}
		Until(t, "the cursor's record has moved", func() bool { // otherwise it would block the second round
			v, err := n.View(t.Context(), cursor.Subject, base.Freshness{})
			if err != nil {
				return false
			}
			defer v.Close()
			_, found, err := v.Get(cursor)
			return found && err == nil
		})
		for _, subject := range []record.Subject{"m", cursor.Subject} {
			line := n.Table().ShardOf(subject).Queue
			if err := line.Enter(t.Context(), subject); err != nil {
				t.Fatal(err)
			}
			defer line.Leave(subject)
		}
		for i := range 2 {
			Emit(t, n, "s", fmt.Sprint("e", i+1), "m")
			Until(t, "delivered", func() bool { return len(Inbox(t, n, "m")) == i+2 })
		}
	})
}

// An update without deliveries costs one log entry, and the stored cursor still advances.
func TestCursorUpdatesAreBatched(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		cursor := record.Key{Subject: n.Table().ShardOf("s").Claim().InternalSubject("cursor"), Table: record.OutboxCursors}
		moves := func() uint64 {
			v, err := n.View(t.Context(), cursor.Subject, base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			defer v.Close()
			found, _, err := v.Get(cursor)
			if err != nil {
				t.Fatal(err)
			}
			return found.Version
		}
		began := time.Now()
		for range 50 {
			Emit(t, n, "s", "for nobody")
			AwaitDelivered(t, n)
		}
		Until(t, "the cursor's record has moved", func() bool { return moves() > 0 })
		if moved := moves(); moved > uint64(time.Since(began)/time.Second) {
			t.Errorf("%d moves in %v", moved, time.Since(began))
		}
	})
}

// Delivered also waits for the events that deliveries emit.
func TestDeliveriesEmitEvents(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		for i := range 10 {
			Emit(t, n, record.Subject(fmt.Sprint("s", i)), "relay to m2", "m1")
		}
		AwaitDelivered(t, n)
		if a, b := Inbox(t, n, "m1"), Inbox(t, n, "m2"); len(a) != 10 || len(b) != 10 {
			t.Errorf("%q, %q", a, b)
		}
	})
}

// An event matches every subscription acknowledged before it, whichever node leads. It does not match deleted or wiped
// ones.
func TestSubscriptionAppliesToNextEvent(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t)
		key := record.Key{Subject: record.ControlPrefix + "sub/1", Table: Followed}
		for i := range 20 {
			Update(t, n, key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: key, Version: uint64(i + 1), Body: fmt.Append(nil, "m", i)}}}, nil
			})
			Emit(t, n, record.Subject(fmt.Sprint("s", i)), "hello")
			AwaitDelivered(t, n)
			if lines := Inbox(t, n, record.Subject(fmt.Sprint("m", i))); len(lines) != 1 {
				t.Fatalf("m%d has %q", i, lines)
			}
		}
		if err := n.Wipe(t.Context()); err != nil {
			t.Fatal(err)
		}
		if len(p.Cached()) != 0 || p.Resets() == 0 {
			t.Errorf("after a wipe %v", p.Cached())
		}
		Emit(t, n, "s", "again", "m0")
		AwaitDelivered(t, n)
		if lines := Inbox(t, n, "m0"); len(lines) != 1 {
			t.Errorf("after a wipe m0 has %q", lines)
		}
	})
}

// lagging is a follower that applies control group changes slowly.
type lagging struct {
	*Mail
	t testing.TB
}

func (l lagging) Put(key record.Key, body []byte) {
	Pause(l.t, 100*time.Millisecond)
	l.Mail.Put(key, body)
}

// Acknowledged subscriptions match even if the shard's leader lags behind the control group.
func TestLaggingNodeMatchesAcknowledgedSubscriptions(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			p := NewMail()
			p.Configure(c)
			c.Follow[Followed], c.Shards = lagging{p, t}, 4
		})
		for i := range 8 {
			key := record.Key{Subject: record.Subject(fmt.Sprint(record.ControlPrefix, "sub/", i)), Table: Followed}
			mailbox := record.Subject(fmt.Sprint("m", i))
			Update(t, nodes[0], key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: key, Version: 1, Body: []byte(mailbox)}}}, nil
			})
			Emit(t, nodes[0], record.Subject(fmt.Sprint("s", i)), "hello")
			AwaitDelivered(t, nodes[0])
			if lines := Inbox(t, nodes[0], mailbox); len(lines) != 1 {
				t.Errorf("%s has %q", string(mailbox), lines)
			}
		}
	})
}

// A lagging node must not dead-letter queued deliveries because it has not seen their mailbox yet.
func TestLaggingNodeKeepsQueuedDeliveries(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			p := NewMail()
			p.Configure(c)
			c.Follow[Followed], c.Shards = lagging{p, t}, 4
			c.Outbox.Deliver = func(v record.Reader, to record.Subject, deliveries []jobapi.Delivery, now time.Time) (record.Mutation, error) {
				_, known := p.Cached()[record.ControlPrefix+string(to)]
				if !known {
					return record.Mutation{}, jobapi.ErrUndeliverable
				}
				return p.Deliver(v, to, deliveries, now)
			}
		})
		for i, n := range nodes {
			mailbox := record.Subject(fmt.Sprint("m", i))
			from := n.Table().Shards()[1]
			key := jobs.TargetKey(from.Claim(), mailbox)
			Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				waits := []jobapi.Delivery{{To: mailbox, Event: jobapi.EventID{Shard: from.ID, Index: 1, Ordinal: 0}, Body: []byte("hello")}}
				return jobs.EnqueueMutation(v, key, string(mailbox), n.Now(), time.Hour, []string{"1"}, waits)
			})
			registry := record.Key{Subject: record.ControlPrefix + mailbox, Table: Followed}
			Update(t, nodes[0], registry.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: registry, Version: 1, Body: []byte(mailbox)}}}, nil
			})
			v, err := n.View(t.Context(), key.Subject, base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			job, err := jobs.Of(n.Table().ShardOf(key.Subject).Local()).RetryQueued(v, key, n.Now())
			v.Close()
			if err != nil {
				t.Fatal(err)
			}
			job(t.Context())
			if lines := Inbox(t, n, mailbox); !slices.Equal(lines, []string{"hello"}) {
				t.Errorf("%s gives %s %q", n.Identity().Node, string(mailbox), lines)
			}
		}
	})
}

// A failing mailbox does not delay others. When it recovers, it receives queued and new deliveries in order.
func TestFailingMailboxDoesNotBlockOthers(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t)
		p.SetClosed("m1", true)
		var want []string
		for i := range 150 { // more than one transaction delivers
			Emit(t, n, "s", fmt.Sprint("e", i), "m1", "m2")
			want = append(want, fmt.Sprint("s e", i))
		}
		AwaitDelivered(t, n)
		if a, b := Inbox(t, n, "m1"), Inbox(t, n, "m2"); len(a) != 0 || !slices.Equal(b, want) {
			t.Fatalf("%d, %q", len(a), b)
		}
		p.SetClosed("m1", false)
		for i := 150; i < 200; i++ {
			Emit(t, n, "s", fmt.Sprint("e", i), "m1")
			want = append(want, fmt.Sprint("s e", i))
		}
		Until(t, "all there", func() bool { return len(Inbox(t, n, "m1")) >= len(want) })
		if lines := Inbox(t, n, "m1"); !slices.Equal(lines, want) {
			t.Errorf("%q", lines)
		}
	})
}

// One event may produce more deliveries for a target than fit in a transaction. That must not delay other targets,
// whether they are sent or queued.
func TestLargeFanOutDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	for _, closed := range []bool{false, true} {
		RunSimulated(t, fmt.Sprint("closed ", closed), func(t *testing.T) {
			n, p := StartMailNode(t)
			p.SetClosed("m1", closed)
			text := strings.Repeat("x", 30_000)
			Emit(t, n, "s", text, slices.Repeat([]string{"m1"}, 45)...)
			Emit(t, n, "s", "small", slices.Repeat([]string{"m1"}, 3*jobapi.DeliveryCount)...)
			Emit(t, n, "s", "last", "m1", "m2")
			AwaitDelivered(t, n)
			if lines := Inbox(t, n, "m2"); !slices.Equal(lines, []string{"s last"}) {
				t.Errorf("m2 has %q", lines)
			}
			p.SetClosed("m1", false)
			want := slices.Concat(slices.Repeat([]string{"s " + text}, 45), slices.Repeat([]string{"s small"}, 3*jobapi.DeliveryCount), []string{"s last"})
			Until(t, "all there", func() bool { return len(Inbox(t, n, "m1")) >= len(want) })
			if lines := Inbox(t, n, "m1"); !slices.Equal(lines, want) {
				t.Errorf("m1 has %d, want %d, or in another order", len(lines), len(want))
			}
		})
	}
}

// forwardClock can be moved forward.
type forwardClock struct {
	shard.SystemClock
	ahead atomic.Int64
}

func (c *forwardClock) Now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

// A round spends limited time on a slow target and queues the rest.
func TestDeliveriesToSlowTargetAreQueued(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		clock := &forwardClock{}
		n, _ := StartMailNode(t, func(c *cluster.Config) {
			deliver := c.Outbox.Deliver
			c.Clock, c.Outbox.Deliver = clock, func(v record.Reader, to record.Subject, deliveries []jobapi.Delivery, now time.Time) (record.Mutation, error) {
				clock.ahead.Add(int64(jobs.DeliveryTimeout))
				return deliver(v, to, deliveries, now)
			}
		})
		Emit(t, n, "s", "e", slices.Repeat([]string{"m1"}, 3*jobapi.DeliveryCount)...)
		Until(t, "all there", func() bool { return len(Inbox(t, n, "m1")) == 3*jobapi.DeliveryCount })
		registry := prometheus.NewRegistry()
		registry.MustRegister(n.Jobs().Outbox.Queued)
		if seen, err := registry.Gather(); err != nil || seen[0].GetMetric()[0].GetCounter().GetValue() != 2*jobapi.DeliveryCount {
			t.Errorf("queued: %v, %v", seen, err)
		}
	})
}

// Deliveries that exceed the mutation size limit together are sent in smaller batches.
func TestOversizedDeliveryBatchIsSplit(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t)
		p.SetClosed("m1", true)
		var want []string
		for i := range 6 {
			Emit(t, n, "s", fmt.Sprint("with pictures ", i), "m1")
			want = append(want, fmt.Sprint("s with pictures ", i))
		}
		AwaitDelivered(t, n)
		p.SetClosed("m1", false)
		Until(t, "all there", func() bool { return len(Inbox(t, n, "m1")) >= len(want) })
		if lines := Inbox(t, n, "m1"); !slices.Equal(lines, want) {
			t.Errorf("%q", lines)
		}
	})
}

func TestEveryNodeListsTheRecentEventsOfASubject(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, NewMail().Configure)
		emitOnce(t, nodes[0], "s", "a")
		emitOnce(t, nodes[0], "other", "b")
		for i, n := range nodes {
			var recent []jobapi.RecentEvent
			RetryUntilLeader(t, func() (err error) {
				recent, err = n.Jobs().RecentEvents(t.Context(), "s")
				return err
			})
			if len(recent) != 1 || recent[0].Type != "told" {
				t.Errorf("node %d lists %+v", i, recent)
			}
		}
	})
}

// No event is lost under constant leader changes, mailbox failures and the loss of a node. BenchmarkOutboxUnderKills is
// the large version.
func TestNoEventIsLostAcrossLeaderChanges(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		p := NewMail()
		nodes := StartCluster(t, 3, p.Configure, func(c *cluster.Config) { c.Shards = 4 })
		const people, events, mailboxes = 20, 12, 7
		ctx, stop := context.WithCancel(t.Context())
		var moving sync.WaitGroup
		moving.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				handOver(ctx, nodes, round)
				ThinkTime(t, leaderChurnPause())
				p.SetClosed(record.Subject(fmt.Sprint("m", round%mailboxes)), round%2 == 0)
			}
		})
		want := map[string][]string{}
		var mu sync.Mutex
		var telling sync.WaitGroup
		for s := range people {
			telling.Go(func() {
				subject := record.Subject(fmt.Sprint("s", s))
				for e := range events {
					a, b := fmt.Sprint("m", (s+e)%mailboxes), fmt.Sprint("m", (s*e)%mailboxes)
					line := fmt.Sprintf("%s e%d", string(subject), e)
					mu.Lock()
					for _, m := range slices.Compact([]string{a, b}) {
						want[m] = append(want[m], line)
					}
					mu.Unlock()
					emitOnce(t, nodes[(s+e)%3], subject, fmt.Sprint("e", e), slices.Compact([]string{a, b})...)
				}
			})
		}
		telling.Wait()
		stop()
		moving.Wait()
		for m := range mailboxes {
			p.SetClosed(record.Subject(fmt.Sprint("m", m)), false)
		}
		CloseNode(t, nodes[2])
		for m := range mailboxes {
			mailbox := fmt.Sprint("m", m)
			Until(t, "delivered", func() bool { return len(Inbox(t, nodes[0], record.Subject(mailbox))) >= len(want[mailbox]) })
		}
		AwaitDelivered(t, nodes[1])
		for m := range mailboxes {
			mailbox := fmt.Sprint("m", m)
			checkInbox(t, mailbox, Inbox(t, nodes[0], record.Subject(mailbox)), want[mailbox])
		}
	})
}

// emitOnce emits an event exactly once, retrying with the same request ID after an unknown outcome.
func emitOnce(t testing.TB, n *cluster.Node, subject record.Subject, text string, to ...string) {
	t.Helper()
	id := record.RequestID{1}
	copy(id[1:], string(subject)+text)
	rule := EmitRule(subject, text, to...)
	for {
		_, err := n.Update(t.Context(), subject, id, func(v record.Reader) (record.Mutation, error) {
			m, err := rule(v)
			m.Request, m.Outcome = id, record.Outcome{Status: 200, Subject: subject}
			return m, err
		})
		if err == nil {
			return
		}
		if t.Context().Err() != nil {
			t.Error(err)
			return
		}
		ThinkTime(t, time.Millisecond)
	}
}

// checkInbox checks that a mailbox has each expected delivery once, in order per subject.
func checkInbox(t testing.TB, mailbox string, got, want []string) {
	t.Helper()
	last := map[string]int{}
	for _, line := range got {
		var subject string
		var e int
		if _, err := fmt.Sscanf(line, "%s e%d", &subject, &e); err != nil {
			t.Fatal(line, err)
		}
		if before, some := last[subject]; some && e <= before {
			t.Errorf("%s: %s comes after e%d", mailbox, line, before)
		}
		last[subject] = e
	}
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		t.Errorf("%s has %d, want %d:\n%q\n%q", mailbox, len(got), len(want), got, want)
	}
}

// An event that is being delivered when a wipe begins leaves nothing in its mailbox.
func TestWipeRemovesADeliveryInProgress(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t, func(c *cluster.Config) {
			match := c.Outbox.Match
			c.Outbox.Match = func(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
				deliveries, err := match(v, e)
				Pause(t, time.Second)
				return deliveries, err
			}
		})
		Emit(t, n, "ann", "moved", "gp")
		Pause(t, 500*time.Millisecond)
		NoError(t, n.Wipe(t.Context()))
		AwaitDelivered(t, n)
		if inbox := Inbox(t, n, "gp"); len(inbox) > 0 {
			t.Errorf("after the wipe, the mailbox has %q", inbox)
		}
	})
}
