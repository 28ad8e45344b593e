package cluster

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

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/jobs"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// Tables for the outbox tests. An event's body lists its target mailboxes, and a mailbox stores one line per delivery.
const (
	letters   record.Table = 210
	followed  record.Table = 211
	personals record.Table = 212
	pictures  record.Table = 213
)

// testOutbox is a service that makes, matches and delivers events.
type testOutbox struct {
	mu     sync.Mutex
	closed map[record.Subject]bool // mailboxes whose deliveries fail
	refuse map[string]bool         // deliveries that are undeliverable, by body
	known  map[string]string       // the followed control group records
	resets int
}

func newPost() *testOutbox {
	return &testOutbox{closed: map[record.Subject]bool{}, refuse: map[string]bool{}, known: map[string]string{}}
}

func (p *testOutbox) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resets++
	clear(p.known)
}

func (p *testOutbox) Put(key record.Key, body []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if body == nil {
		delete(p.known, string(key.Subject))
		return
	}
	p.known[string(key.Subject)] = string(body)
}

func (p *testOutbox) config(c *Config) {
	c.Outbox = &Outbox{Match: p.match, Deliver: p.deliver}
	c.Follow = map[record.Table]TableCache{followed: p}
}

// match parses an event body of the form "text|mailbox mailbox". Mailboxes in the followed table receive every event.
func (p *testOutbox) match(v record.Reader, e Event) (out []Delivery, err error) {
	text, to, _ := strings.Cut(string(e.Body), "|")
	for _, m := range strings.Fields(to) {
		out = append(out, Delivery{To: record.Subject(m), Kind: "letter", Body: []byte(string(e.Subject) + " " + text)})
	}
	for r, err := range v.Scan(e.Subject, personals) {
		if err != nil {
			return nil, err
		}
		out = append(out, Delivery{To: record.Subject(r.Body), Kind: "letter", Body: []byte(string(e.Subject) + " " + text)})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.known {
		out = append(out, Delivery{To: record.Subject(m), Kind: "letter", Body: []byte(string(e.Subject) + " " + text)})
	}
	return out, nil
}

func (p *testOutbox) deliver(v record.Reader, to record.Subject, deliveries []Delivery, now time.Time) (m record.Mutation, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed[to] {
		return m, errors.New("closed")
	}
	for _, d := range deliveries {
		if p.refuse[string(d.Body)] {
			return m, fmt.Errorf("%w: refused", ErrUndeliverable)
		}
		m.Appends = append(m.Appends, record.Append{Key: record.Key{Subject: to, Table: letters}, Body: d.Body})
		if strings.Contains(string(d.Body), "with pictures") {
			m.Appends = append(m.Appends, record.Append{Key: record.Key{Subject: to, Table: pictures}, Body: make([]byte, 300<<10)})
		}
		if _, relayed, ok := strings.Cut(string(d.Body), "relay to "); ok {
			m.Events = append(m.Events, record.Event{Type: "relayed", Subject: to, Body: []byte("relayed|" + relayed)})
		}
	}
	return m, nil
}

func (p *testOutbox) shut(to record.Subject, closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed[to] = closed
}

// emit updates a subject and emits an event for the given mailboxes.
func emit(t testing.TB, n *Node, subject record.Subject, text string, to ...string) {
	t.Helper()
	decide(t, n, subject, record.RequestID{}, emitRule(subject, text, to...))
}

func emitRule(subject record.Subject, text string, to ...string) shard.TxnFunc {
	return func(v record.Reader) (record.Mutation, error) {
		m, err := put(subject, "ann", "leeds")(v)
		m.Events = []record.Event{{Type: "told", Subject: subject, Body: []byte(text + "|" + strings.Join(to, " "))}}
		return m, err
	}
}

// inbox returns the deliveries in a mailbox.
func inbox(t testing.TB, n *Node, mailbox record.Subject) (lines []string) {
	t.Helper()
	var v *View
	retryUntilLeader(t, func() (err error) {
		v, err = n.View(t.Context(), mailbox, Freshness{})
		return err
	})
	defer v.Close()
	for r, err := range v.Scan(mailbox, letters) {
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, string(r.Body))
	}
	return lines
}

func delivered(t testing.TB, n *Node) {
	t.Helper()
	retryUntilLeader(t, func() error { return n.WaitDelivered(t.Context()) })
}

// retryUntilLeader calls an idempotent function, retrying while a shard has no leader.
func retryUntilLeader(t testing.TB, do func() error) {
	t.Helper()
	until(t, "every shard is led", func() bool {
		err := do()
		if err != nil && !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		return err == nil
	})
}

func postNode(t *testing.T, changes ...func(*Config)) (*Node, *testOutbox) {
	p := newPost()
	config := testConfig(t.TempDir())
	p.config(&config)
	for _, change := range changes {
		change(&config)
	}
	n := startNode(t, config)
	t.Cleanup(func() { closeNode(t, n) })
	return n, p
}

// Every event is delivered automatically, exactly once per target and in order per subject, across shards.
func TestEventsArriveOnceAndInOrder(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, _ := postNode(t)
		var want []string
		for i := range 100 {
			emit(t, n, "s", fmt.Sprint("e", i), "m1", "m2", "m1")
			emit(t, n, record.Subject(fmt.Sprint("s", i)), "x", "m3")
			want = append(want, fmt.Sprint("s e", i))
		}
		until(t, "delivered", func() bool { return len(inbox(t, n, "m2")) == 100 && len(inbox(t, n, "m3")) == 100 })
		if lines := inbox(t, n, "m2"); !slices.Equal(lines, want) {
			t.Errorf("m2 has %q", lines)
		}
		delivered(t, n)
		if lines := inbox(t, n, "m1"); len(lines) != 200 || lines[0] != lines[1] {
			t.Errorf("two deliveries of an event for one target: %d", len(lines))
		}
	})
}

// A delivery does not wait in its mailbox's transaction queue, and a round does not wait for the previous cursor
// update. Each wait would cost a log entry.
func TestDeliveriesBypassSubjectQueue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, _ := postNode(t)
		emit(t, n, "s", "e0", "m")
		delivered(t, n)
		s := n.ShardOf("s")
		cursor := record.Key{Subject: s.Claim().InternalSubject("cursor"), Table: record.OutboxCursors}
		until(t, "the cursor's record has moved", func() bool { // otherwise it would block the second round
			v, err := n.View(t.Context(), cursor.Subject, Freshness{})
			if err != nil {
				return false
			}
			defer v.Close()
			_, found, err := v.Get(cursor)
			return found && err == nil
		})
		for _, subject := range []record.Subject{"m", cursor.Subject} {
			line := n.ShardOf(subject).Queue
			if err := line.Enter(t.Context(), subject); err != nil {
				t.Fatal(err)
			}
			defer line.Leave(subject)
		}
		for i := range 2 {
			emit(t, n, "s", fmt.Sprint("e", i+1), "m")
			until(t, "delivered", func() bool { return len(inbox(t, n, "m")) == i+2 })
		}
	})
}

// An update without deliveries costs one log entry, and the stored cursor still advances.
func TestCursorUpdatesAreBatched(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, _ := postNode(t)
		cursor := record.Key{Subject: n.ShardOf("s").Claim().InternalSubject("cursor"), Table: record.OutboxCursors}
		moves := func() uint64 {
			v, err := n.View(t.Context(), cursor.Subject, Freshness{})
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
			emit(t, n, "s", "for nobody")
			delivered(t, n)
		}
		until(t, "the cursor's record has moved", func() bool { return moves() > 0 })
		if moved := moves(); moved > uint64(time.Since(began)/time.Second) {
			t.Errorf("%d moves in %v", moved, time.Since(began))
		}
	})
}

// Delivered also waits for the events that deliveries emit.
func TestDeliveriesMakeEvents(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, _ := postNode(t)
		for i := range 10 {
			emit(t, n, record.Subject(fmt.Sprint("s", i)), "relay to m2", "m1")
		}
		delivered(t, n)
		if a, b := inbox(t, n, "m1"), inbox(t, n, "m2"); len(a) != 10 || len(b) != 10 {
			t.Errorf("%q, %q", a, b)
		}
	})
}

// An event matches every subscription acknowledged before it, whichever node leads. It does not match deleted or wiped
// ones.
func TestSubscriptionAppliesToNextEvent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, p := postNode(t)
		key := record.Key{Subject: record.ControlPrefix + "sub/1", Table: followed}
		for i := range 20 {
			decide(t, n, key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: key, Version: uint64(i + 1), Body: fmt.Append(nil, "m", i)}}}, nil
			})
			emit(t, n, record.Subject(fmt.Sprint("s", i)), "hello")
			delivered(t, n)
			if lines := inbox(t, n, record.Subject(fmt.Sprint("m", i))); len(lines) != 1 {
				t.Fatalf("m%d has %q", i, lines)
			}
		}
		if err := n.Wipe(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.mu.Lock()
		if len(p.known) != 0 || p.resets == 0 {
			t.Errorf("after a wipe %v", p.known)
		}
		p.mu.Unlock()
		emit(t, n, "s", "again", "m0")
		delivered(t, n)
		if lines := inbox(t, n, "m0"); len(lines) != 1 {
			t.Errorf("after a wipe m0 has %q", lines)
		}
	})
}

// lagging is a follower that applies control group changes slowly.
type lagging struct {
	*testOutbox
	t testing.TB
}

func (l lagging) Put(key record.Key, body []byte) {
	pause(l.t, 100*time.Millisecond)
	l.testOutbox.Put(key, body)
}

// Acknowledged subscriptions match even if the shard's leader lags behind the control group.
func TestALateNodeMatchesWithWhatWasAcknowledged(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, func(c *Config) {
			p := newPost()
			p.config(c)
			c.Follow[followed], c.Shards = lagging{p, t}, 4
		})
		for i := range 8 {
			key := record.Key{Subject: record.Subject(fmt.Sprint(record.ControlPrefix, "sub/", i)), Table: followed}
			mailbox := record.Subject(fmt.Sprint("m", i))
			decide(t, nodes[0], key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: key, Version: 1, Body: []byte(mailbox)}}}, nil
			})
			emit(t, nodes[0], record.Subject(fmt.Sprint("s", i)), "hello")
			delivered(t, nodes[0])
			if lines := inbox(t, nodes[0], mailbox); len(lines) != 1 {
				t.Errorf("%s has %q", string(mailbox), lines)
			}
		}
	})
}

// A lagging node must not dead-letter queued deliveries because it has not seen their mailbox yet.
func TestALateNodeKnowsTheTargetsOfItsQueues(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, func(c *Config) {
			p := newPost()
			p.config(c)
			c.Follow[followed], c.Shards = lagging{p, t}, 4
			c.Outbox.Deliver = func(v record.Reader, to record.Subject, deliveries []Delivery, now time.Time) (record.Mutation, error) {
				p.mu.Lock()
				_, known := p.known[record.ControlPrefix+string(to)]
				p.mu.Unlock()
				if !known {
					return record.Mutation{}, ErrUndeliverable
				}
				return p.deliver(v, to, deliveries, now)
			}
		})
		for i, n := range nodes {
			mailbox := record.Subject(fmt.Sprint("m", i))
			from := n.Shards()[1]
			key := jobs.TargetKey(from.Claim(), mailbox)
			decide(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				waits := []Delivery{{To: mailbox, Event: EventID{Shard: from.ID, Index: 1, Ordinal: 0}, Body: []byte("hello")}}
				return jobs.EnqueueMutation(v, key, string(mailbox), n.Now(), time.Hour, []string{"1"}, waits)
			})
			registry := record.Key{Subject: record.ControlPrefix + mailbox, Table: followed}
			decide(t, nodes[0], registry.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: registry, Version: 1, Body: []byte(mailbox)}}}, nil
			})
			v, err := n.View(t.Context(), key.Subject, Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			job, err := jobs.Of(n.ShardOf(key.Subject).Local.Load()).RetryQueued(v, key, n.Now())
			v.Close()
			if err != nil {
				t.Fatal(err)
			}
			job(t.Context())
			if lines := inbox(t, n, mailbox); !slices.Equal(lines, []string{"hello"}) {
				t.Errorf("%s gives %s %q", n.identity.Node, string(mailbox), lines)
			}
		}
	})
}

// A failing mailbox does not delay others. When it recovers, it receives queued and new deliveries in order.
func TestFailingMailboxDoesNotBlockOthers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, p := postNode(t)
		p.shut("m1", true)
		var want []string
		for i := range 150 { // more than one transaction delivers
			emit(t, n, "s", fmt.Sprint("e", i), "m1", "m2")
			want = append(want, fmt.Sprint("s e", i))
		}
		delivered(t, n)
		if a, b := inbox(t, n, "m1"), inbox(t, n, "m2"); len(a) != 0 || !slices.Equal(b, want) {
			t.Fatalf("%d, %q", len(a), b)
		}
		p.shut("m1", false)
		for i := 150; i < 200; i++ {
			emit(t, n, "s", fmt.Sprint("e", i), "m1")
			want = append(want, fmt.Sprint("s e", i))
		}
		until(t, "all there", func() bool { return len(inbox(t, n, "m1")) >= len(want) })
		if lines := inbox(t, n, "m1"); !slices.Equal(lines, want) {
			t.Errorf("%q", lines)
		}
	})
}

// One event may produce more deliveries for a target than fit in a transaction. That must not delay other targets,
// whether they are sent or queued.
func TestLargeFanOutDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	for _, closed := range []bool{false, true} {
		runSimulated(t, fmt.Sprint("closed ", closed), func(t *testing.T) {
			n, p := postNode(t)
			p.shut("m1", closed)
			text := strings.Repeat("x", 30_000)
			emit(t, n, "s", text, slices.Repeat([]string{"m1"}, 45)...)
			emit(t, n, "s", "small", slices.Repeat([]string{"m1"}, 3*jobs.DeliveryCount)...)
			emit(t, n, "s", "last", "m1", "m2")
			delivered(t, n)
			if lines := inbox(t, n, "m2"); !slices.Equal(lines, []string{"s last"}) {
				t.Errorf("m2 has %q", lines)
			}
			p.shut("m1", false)
			want := slices.Concat(slices.Repeat([]string{"s " + text}, 45), slices.Repeat([]string{"s small"}, 3*jobs.DeliveryCount), []string{"s last"})
			until(t, "all there", func() bool { return len(inbox(t, n, "m1")) >= len(want) })
			if lines := inbox(t, n, "m1"); !slices.Equal(lines, want) {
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
func TestASlowTargetHasTheRestQueued(t *testing.T) {
	simulate(t, func(t *testing.T) {
		clock := &forwardClock{}
		n, _ := postNode(t, func(c *Config) {
			deliver := c.Outbox.Deliver
			c.Clock, c.Outbox.Deliver = clock, func(v record.Reader, to record.Subject, deliveries []Delivery, now time.Time) (record.Mutation, error) {
				clock.ahead.Add(int64(jobs.DeliveryTimeout))
				return deliver(v, to, deliveries, now)
			}
		})
		emit(t, n, "s", "e", slices.Repeat([]string{"m1"}, 3*jobs.DeliveryCount)...)
		until(t, "all there", func() bool { return len(inbox(t, n, "m1")) == 3*jobs.DeliveryCount })
		registry := prometheus.NewRegistry()
		registry.MustRegister(n.Outbox.Queued)
		if seen, err := registry.Gather(); err != nil || seen[0].GetMetric()[0].GetCounter().GetValue() != 2*jobs.DeliveryCount {
			t.Errorf("queued: %v, %v", seen, err)
		}
	})
}

// Deliveries that exceed the mutation size limit together are sent in smaller batches.
func TestDeliveriesThatAreTooLargeTogetherAreGivenAlone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n, p := postNode(t)
		p.shut("m1", true)
		var want []string
		for i := range 6 {
			emit(t, n, "s", fmt.Sprint("with pictures ", i), "m1")
			want = append(want, fmt.Sprint("s with pictures ", i))
		}
		delivered(t, n)
		p.shut("m1", false)
		until(t, "all there", func() bool { return len(inbox(t, n, "m1")) >= len(want) })
		if lines := inbox(t, n, "m1"); !slices.Equal(lines, want) {
			t.Errorf("%q", lines)
		}
	})
}

func TestEveryNodeListsTheRecentEventsOfASubject(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, newPost().config)
		emitOnce(t, nodes[0], "s", "a")
		emitOnce(t, nodes[0], "other", "b")
		for i, n := range nodes {
			var recent []RecentEvent
			retryUntilLeader(t, func() (err error) {
				recent, err = n.RecentEvents(t.Context(), "s")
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
func TestNoEventIsLostHoweverLeadersChange(t *testing.T) {
	simulate(t, func(t *testing.T) {
		p := newPost()
		nodes := startCluster(t, 3, p.config, func(c *Config) { c.Shards = 4 })
		const people, events, mailboxes = 20, 12, 7
		ctx, stop := context.WithCancel(t.Context())
		var moving sync.WaitGroup
		moving.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				handOver(ctx, nodes, round)
				thinkTime(t, leaderChurnPause())
				p.shut(record.Subject(fmt.Sprint("m", round%mailboxes)), round%2 == 0)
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
			p.shut(record.Subject(fmt.Sprint("m", m)), false)
		}
		closeNode(t, nodes[2])
		for m := range mailboxes {
			mailbox := fmt.Sprint("m", m)
			until(t, "delivered", func() bool { return len(inbox(t, nodes[0], record.Subject(mailbox))) >= len(want[mailbox]) })
		}
		delivered(t, nodes[1])
		for m := range mailboxes {
			mailbox := fmt.Sprint("m", m)
			checkInbox(t, mailbox, inbox(t, nodes[0], record.Subject(mailbox)), want[mailbox])
		}
	})
}

// emitOnce emits an event exactly once, retrying with the same request ID after an unknown outcome.
func emitOnce(t testing.TB, n *Node, subject record.Subject, text string, to ...string) {
	t.Helper()
	id := record.RequestID{1}
	copy(id[1:], string(subject)+text)
	rule := emitRule(subject, text, to...)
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
		thinkTime(t, time.Millisecond)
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
