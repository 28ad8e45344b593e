package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// An undeliverable message becomes a dead letter without affecting others, and can be listed and resent.
func TestDeadLetterIsListedAndResent(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t)
		p.Reject("s bad")
		for _, text := range []string{"a", "bad", "b", "c"} {
			Emit(t, n, "s", text, "m1")
		}
		Until(t, "the others there", func() bool { return len(Inbox(t, n, "m1")) == 3 })
		dead, err := n.Jobs().DeadLetters(t.Context(), 10)
		if err != nil || len(dead) != 1 || dead[0].To != "m1" || !strings.Contains(dead[0].Reason, "refused") {
			t.Fatalf("%+v, %v", dead, err)
		}
		p.AcceptAll()
		if err := n.Jobs().Resend(t.Context(), dead[0].ID); err != nil {
			t.Fatal(err)
		}
		Until(t, "sent again", func() bool { return len(Inbox(t, n, "m1")) == 4 })
		if lines := Inbox(t, n, "m1"); !slices.Equal(lines, []string{"s a", "s b", "s c", "s bad"}) {
			t.Errorf("%q", lines)
		}
		if dead, err := n.Jobs().DeadLetters(t.Context(), 10); err != nil || len(dead) != 0 {
			t.Errorf("still dead: %+v, %v", dead, err)
		}
		if err := n.Jobs().Resend(t.Context(), dead0(n)); !errors.Is(err, jobapi.ErrNoDeadLetter) {
			t.Errorf("sent again what there is not: %v", err)
		}
	})
}

func dead0(n *cluster.Node) string {
	return jobapi.DeadLetterID(1, record.Key{Subject: jobs.TargetKey(n.Table().Shards()[1].Claim(), "m1").Subject, Rest: "x"})
}

// A delivery that fails for days becomes a dead letter, but later ones do not.
func TestFailingDeliveriesBecomeDeadLetters(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t)
		p.SetClosed("m1", true)
		Emit(t, n, "s", "old", "m1")
		AwaitDelivered(t, n)
		AdvanceClock(t, n, jobs.MaxRetryAge+time.Hour)
		Until(t, "given up", func() bool {
			dead, err := n.Jobs().DeadLetters(t.Context(), 10)
			return err == nil && len(dead) == 1
		})
		Emit(t, n, "s", "new", "m1")
		AwaitDelivered(t, n)
		p.SetClosed("m1", false)
		AdvanceClock(t, n, time.Hour)
		Until(t, "the new one there", func() bool { return slices.Equal(Inbox(t, n, "m1"), []string{"s new"}) })
	})
}

// Deliveries to a nonexistent target are dead-lettered in batches, because its subscription may match every event.
func TestMissingTargetIsDeadLetteredInBatches(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const all = 3 * jobapi.DeliveryCount
		attempts := atomic.Int64{}
		n, _ := StartMailNode(t, func(c *cluster.Config) {
			c.Outbox.Deliver = func(record.Reader, record.Subject, []jobapi.Delivery, time.Time) (record.Mutation, error) {
				attempts.Add(1)
				return record.Mutation{}, jobapi.ErrNoneDeliverable
			}
		})
		key := jobs.TargetKey(n.Table().ShardOf("s").Claim(), "m1")
		rests, waits := make([]string, all), make([]jobapi.Delivery, all)
		for i := range all {
			waits[i].Event.Index = uint64(i + 1)
			rests[i] = jobs.QueueKeySuffix(waits[i].Event, 0)
		}
		Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return jobs.EnqueueMutation(v, key, "m1", n.Now(), 0, rests, waits)
		})
		Until(t, "all are dead letters", func() bool {
			dead, err := n.Jobs().DeadLetters(t.Context(), 2*all)
			return err == nil && len(dead) == all
		})
		if attempts.Load() > 6 { // allow for retried transactions
			t.Errorf("the target was asked %d times", attempts.Load())
		}
	})
}

// Undeliverable messages are found by bisection, and the rest are still delivered in batches.
func TestDeadLetterDoesNotSlowItsTarget(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const all, each = 10 * jobapi.DeliveryCount, 200
		attempts := atomic.Int64{}
		n, p := StartMailNode(t, func(c *cluster.Config) {
			deliver := c.Outbox.Deliver
			c.Outbox.Deliver = func(v record.Reader, to record.Subject, deliveries []jobapi.Delivery, now time.Time) (record.Mutation, error) {
				attempts.Add(1)
				return deliver(v, to, deliveries, now)
			}
		})
		key := jobs.TargetKey(n.Table().ShardOf("s").Claim(), "m1")
		rests, waits, want := make([]string, all), make([]jobapi.Delivery, all), []string{}
		for i := range all {
			waits[i].Event.Index, waits[i].Body = uint64(i+1), fmt.Append(nil, "e", i)
			rests[i] = jobs.QueueKeySuffix(waits[i].Event, 0)
			if i%each == each/2 {
				p.Reject(string(waits[i].Body))
			} else {
				want = append(want, string(waits[i].Body))
			}
		}
		Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return jobs.EnqueueMutation(v, key, "m1", n.Now(), 0, rests, waits)
		})
		Until(t, "all are given", func() bool { return len(Inbox(t, n, "m1")) == len(want) })
		if lines := Inbox(t, n, "m1"); !slices.Equal(lines, want) {
			t.Errorf("%q", lines)
		}
		if dead, err := n.Jobs().DeadLetters(t.Context(), all); err != nil || len(dead) != p.RejectedCount() {
			t.Errorf("%d dead letters, %v", len(dead), err)
		}
		if most := int64(all/jobapi.DeliveryCount + 30*p.RejectedCount()); attempts.Load() > most {
			t.Errorf("the target was asked %d times, want %d at most", attempts.Load(), most)
		}
	})
}

// A delivery that is replayed while it is in flight stays queued, even if an outbox round is repeated.
func TestReplayDuringDelivery(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		for _, failed := range []error{nil, jobapi.ErrUndeliverable} {
			n, _ := StartMailNode(t)
			key := jobs.TargetKey(n.Table().ShardOf("s").Claim(), "m1")
			fill := func(again bool) {
				Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
					return jobs.EnqueueMutation(v, key, "m1", n.Now(), time.Hour, []string{"1", "2"}, []jobapi.Delivery{{Resent: again}, {Resent: again}})
				})
			}
			look := func() (w jobs.QueueBatch) {
				Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (_ record.Mutation, err error) {
					w, err = jobs.ReadQueue(v, key, "m1", jobapi.DeliveryCount)
					return record.Mutation{}, err
				})
				return w
			}
			fill(false)
			given := look()
			given.Keys, given.Deliveries = given.Keys[:1], given.Deliveries[:1]
			fill(true)
			fill(false)
			Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				return jobs.RecordAttempt(v, key, n.Now().Add(time.Hour), given, failed) // keep the queue idle
			})
			if waits := look(); len(waits.Keys) != 2 || !waits.Deliveries[0].Resent || !waits.Deliveries[1].Resent {
				t.Errorf("after %v wait %+v", failed, waits.Deliveries)
			}
		}
	})
}

// Deliveries are never abandoned because the target's shard is unavailable, however long that lasts.
func TestUnavailableShardCausesNoDeadLetters(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		key := jobs.TargetKey(n.Table().ShardOf("s").Claim(), "m1")
		long := n.Now().Add(-2 * jobs.MaxRetryAge)
		Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return jobs.EnqueueMutation(v, key, "m1", long, 3*jobs.MaxRetryAge, []string{"first"}, []jobapi.Delivery{{To: "m1"}})
		})
		for failed, givesUp := range map[error]bool{
			errors.New("closed"): true, base.Retry(base.ErrUnavailable, time.Second): false, base.Retry(base.ErrReadOnly, time.Second): false,
		} {
			Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
				first, err := jobs.ReadQueue(v, key, "m1", jobapi.DeliveryCount)
				if err == nil {
					m, err = jobs.RecordAttempt(v, key, n.Now(), first, failed)
				}
				buried := slices.ContainsFunc(m.Writes, func(w record.Write) bool { return w.Key.Table == record.DeadLetters })
				if buried != givesUp {
					t.Errorf("%v: given up: %v", failed, buried)
				}
				return record.Mutation{}, err
			})
		}
	})
}

// A delivery that always fails as unavailable, although its shard accepts other writes, does not block the queue for
// ever.
func TestStuckDeliveryBecomesDeadLetter(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t, func(c *cluster.Config) {
			deliver := c.Outbox.Deliver
			c.Outbox.Deliver = func(v record.Reader, to record.Subject, deliveries []jobapi.Delivery, now time.Time) (record.Mutation, error) {
				if slices.ContainsFunc(deliveries, func(d jobapi.Delivery) bool { return string(d.Body) == "s stuck" }) {
					return record.Mutation{}, base.Retry(base.ErrOverloaded, time.Second)
				}
				return deliver(v, to, deliveries, now)
			}
		})
		Emit(t, n, "s", "stuck", "m1")
		Emit(t, n, "s", "behind", "m1")
		AwaitDelivered(t, n)
		AdvanceClock(t, n, jobs.MaxRetryAge+time.Hour)
		tries := 0
		for ; tries < 2*jobs.StuckTries && len(Inbox(t, n, "m1")) == 0; tries++ {
			AdvanceClock(t, n, jobs.MaxShardBackoff)
		}
		if dead, err := n.Jobs().DeadLetters(t.Context(), 10); err != nil || len(dead) != 1 || tries < jobs.StuckTries/2 {
			t.Errorf("%d dead letters after %d tries, %v", len(dead), tries, err)
		}
	})
}

// A new dead letter evicts an old one beyond the limit.
func TestOldestDeadLettersAreDropped(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t)
		p.Reject("s bad")
		queue := addDeadLetters(t, n, 0, jobapi.MaxDeadLetters)
		AdvanceClock(t, n, jobapi.DeadLetterTime+time.Hour)
		Emit(t, n, "s", "bad", "m1")
		var dead []jobapi.DeadLetter
		Until(t, "it is dead, too", func() (found bool) {
			var err error
			dead, err = n.Jobs().DeadLetters(t.Context(), 2*jobapi.MaxDeadLetters)
			return err == nil && dead[len(dead)-1].Reason != ""
		})
		if oldest := jobapi.DeadLetterID(n.Table().ShardOf("s").ID, record.Key{Subject: queue, Rest: jobs.QueueKeySuffix(jobapi.EventID{}, 1)}); len(dead) != jobapi.MaxDeadLetters || dead[0].ID != oldest {
			t.Errorf("%d dead letters, the oldest is %s and not %s", len(dead), dead[0].ID, oldest)
		}
	})
}

// addDeadLetters writes dead letters for mailbox m1 at the given range of positions.
func addDeadLetters(t *testing.T, n *cluster.Node, from, to int) (queue record.Subject) {
	queue = jobs.TargetKey(n.Table().ShardOf("s").Claim(), "m1").Subject
	Update(t, n, queue, record.RequestID{}, func(record.Reader) (m record.Mutation, err error) {
		for i := from; i < to; i++ {
			key := record.Key{Subject: queue, Table: record.DeadLetters, Rest: jobs.QueueKeySuffix(jobapi.EventID{}, i)}
			m.Writes = append(m.Writes, record.Write{Key: key, Version: 1, Body: []byte(`{"to":"m1"}`)})
		}
		return m, nil
	})
	return queue
}

// A replayed dead letter can be dead-lettered again, even if it is the oldest.
func TestOldestDeadLetterCanFailAgain(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		queue := addDeadLetters(t, n, 0, jobapi.MaxDeadLetters)
		again := jobs.QueueBatch{Keys: []record.Key{{Subject: queue, Table: record.OutboxQueue, Rest: jobs.QueueKeySuffix(jobapi.EventID{}, 0)}}, Deliveries: make([]jobapi.QueuedDelivery, 1)}
		Update(t, n, queue, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return jobs.ToDeadLetters(v, queue, again, jobapi.ErrUndeliverable, n.Now())
		})
		if dead, err := n.Jobs().DeadLetters(t.Context(), 2*jobapi.MaxDeadLetters); err != nil || len(dead) != jobapi.MaxDeadLetters || dead[0].Reason == "" {
			t.Errorf("%d dead letters, %v", len(dead), err)
		}
	})
}

// Older releases kept every dead letter, so trimming them may need several mutations.
func TestDeadLettersAreTrimmedInBatches(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		const each, all = 500, 12_000
		var queue record.Subject
		for from := 0; from < all; from += each {
			queue = addDeadLetters(t, n, from, from+each)
		}
		next := jobs.QueueBatch{Keys: []record.Key{{Subject: queue, Table: record.OutboxQueue, Rest: jobs.QueueKeySuffix(jobapi.EventID{Index: 1}, 0)}}, Deliveries: make([]jobapi.QueuedDelivery, 1)}
		Update(t, n, queue, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			return jobs.ToDeadLetters(v, queue, next, jobapi.ErrUndeliverable, n.Now().Add(2*jobapi.DeadLetterTime))
		})
		if dead, err := n.Jobs().DeadLetters(t.Context(), 2*all); err != nil || len(dead) >= all {
			t.Errorf("%d dead letters, %v", len(dead), err)
		}
	})
}

// Replay redelivers the events within the retention period.
func TestReplayCoversRetainedEvents(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t, func(c *cluster.Config) { c.Outbox.Keep = time.Hour })
		for i := range 10 {
			Emit(t, n, record.Subject(fmt.Sprint("s", i)), "old", "m1", "m2")
		}
		AwaitDelivered(t, n)
		AdvanceClock(t, n, 2*time.Hour)
		since := n.Now()
		for i := range 10 {
			Emit(t, n, record.Subject(fmt.Sprint("s", i)), "new", "m1", "m2")
		}
		AwaitDelivered(t, n)
		if count, err := n.Jobs().Replay(t.Context(), "m1", since.Add(-time.Second)); err != nil || count != 10 {
			t.Fatalf("replayed %d, %v", count, err)
		}
		Until(t, "replayed", func() bool { return len(Inbox(t, n, "m1")) == 30 })
		if lines := Inbox(t, n, "m2"); len(lines) != 20 {
			t.Errorf("m2 was replayed to: %d", len(lines))
		}
		for _, s := range n.Table().Shards() {
			run := &jobs.OutboxRun{Jobs: jobs.Of(s.Local())}
			v, err := requests.LocalView(t.Context(), run.Jobs.Replica)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(run.LoadCursor(v), run.Trim(t.Context())); err != nil {
				t.Fatal(err)
			}
			v.Close()
			v, err = requests.LocalView(t.Context(), run.Jobs.Replica)
			if err != nil {
				t.Fatal(err)
			}
			for e, err := range jobs.EventsAfter(v, s.ID, jobapi.EventID{}) {
				if err != nil || bytes.HasPrefix(e.Body, []byte("old")) {
					t.Errorf("shard %d keeps %q, %v", s.ID, e.Body, err)
				}
			}
			v.Close()
		}
	})
}

// fastClock runs ahead of the system clock.
type fastClock struct {
	shard.SystemClock
	by *atomic.Int64
}

func (c fastClock) Now() time.Time { return c.SystemClock.Now().Add(time.Duration(c.by.Load())) }

// A replay that would outlast a request is done in parts, with each event sent once.
func TestLongReplayRunsInBatches(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const all = 3 * jobs.OutboxEvents
		clock := fastClock{by: &atomic.Int64{}}
		n, _ := StartMailNode(t, func(c *cluster.Config) {
			match := c.Outbox.Match
			c.Clock, c.Outbox.Match = clock, func(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
				clock.by.Add(int64(2 * jobs.ReplayTime / jobs.OutboxEvents))
				return match(v, e)
			}
		})
		Update(t, n, "s", record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			m, err := Put("s", "ann", "leeds")(v)
			for range all {
				m.Events = append(m.Events, record.Event{Type: "told", Subject: "s", Body: []byte("x|m1")})
			}
			return m, err
		})
		AwaitDelivered(t, n)
		replayed, parts := 0, 0
		for behind := (&jobapi.EventID{}); behind != nil; parts++ {
			some, next, err := n.Jobs().ReplayPart(t.Context(), "m1", time.Unix(0, 0), *behind)
			if err != nil {
				t.Fatal(err)
			}
			replayed, behind = replayed+some, next
		}
		if replayed != all || parts < len(n.Table().Shards())+2 {
			t.Errorf("%d replayed in %d parts", replayed, parts)
		}
		Until(t, "all are there twice", func() bool { return len(Inbox(t, n, "m1")) == 2*all })
	})
}

// A replay while the outbox is lagging does not suppress pending deliveries.
func TestReplayWhileOutboxLags(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		cursor := n.Table().ShardOf("s").Claim().InternalSubject("cursor")
		line := n.Table().ShardOf(cursor).Queue
		if err := line.Enter(t.Context(), cursor); err != nil {
			t.Fatal(err)
		}
		for i := range 2 { // the second round waits for the cursor of the first
			Emit(t, n, "s", fmt.Sprint("e", i), "m1")
			Until(t, "delivered", func() bool { return len(Inbox(t, n, "m1")) == i+1 })
		}
		Emit(t, n, "s", "late", "m1")
		Pause(t, time.Millisecond) // so that the next event has a later time
		since := n.Now()
		Emit(t, n, "s", "new", "m1")
		if count, err := n.Jobs().Replay(t.Context(), "m1", since); err != nil || count != 1 {
			t.Fatalf("replayed %d, %v", count, err)
		}
		Until(t, "replayed", func() bool { return slices.Contains(Inbox(t, n, "m1"), "s new") })
		line.Leave(cursor)
		AwaitDelivered(t, n)
		Until(t, "the late one there", func() bool { return slices.Contains(Inbox(t, n, "m1"), "s late") })
	})
}

// A former leader's delayed transaction on an emptied queue must not delete a queue that has since been recreated.
func TestStaleTransactionKeepsRecreatedQueue(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t)
		s := n.Table().ShardOf("s")
		key := jobs.TargetKey(s.Claim(), "m1")
		fill := func(rest string) {
			Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
				return jobs.EnqueueMutation(v, key, "m1", n.Now(), time.Hour, []string{rest}, []jobapi.Delivery{{To: "m1"}})
			})
		}
		fill("first")
		var emptying record.Mutation
		Update(t, n, key.Subject, record.RequestID{}, func(v record.Reader) (_ record.Mutation, err error) {
			first, err := jobs.ReadQueue(v, key, "m1", jobapi.DeliveryCount)
			if err == nil {
				emptying, err = jobs.RecordAttempt(v, key, n.Now(), first, nil)
			}
			return emptying, err
		})
		Pause(t, time.Millisecond) // a new queue takes its first version from the clock
		fill("next")
		emptying.Subject = key.Subject
		late, err := s.Propose(t.Context(), record.Command{Kind: record.KindMutation, Mutation: emptying})
		if err != nil || late.Conflict == nil {
			t.Errorf("it was made: %v", err)
		}
	})
}

// Queued and resent deliveries are rechecked against records in any shard. Only the withheld ones are dropped.
func TestQueuedDeliveriesAreRechecked(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		people, of := []record.Subject{"s", "s1", "s2", "s3"}, func(d jobapi.Delivery) record.Subject { return record.Subject(strings.Fields(string(d.Body))[1]) }
		n, p := StartMailNode(t, func(c *cluster.Config) {
			c.Outbox.Withheld = func(d jobapi.Delivery, get func(record.Key) (record.Record, error)) (bool, error) {
				found, err := get(record.Key{Subject: of(d), Table: Followed})
				return string(found.Body) == "hidden", err
			}
		})
		p.SetClosed("m1", true)
		for _, person := range people {
			Emit(t, n, "s", string(person), "m1")
		}
		AwaitDelivered(t, n)
		hide := func(person record.Subject) {
			Update(t, n, person, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: record.Key{Subject: person, Table: Followed}, Version: 1, Body: []byte("hidden")}}}, nil
			})
		}
		hide("s1")
		p.SetClosed("m1", false)
		AdvanceClock(t, n, time.Hour)
		want := []string{"s s", "s s2", "s s3"}
		Until(t, "the others there", func() bool { return slices.Equal(Inbox(t, n, "m1"), want) })
		hide("s3")
		if count, err := n.Jobs().Replay(t.Context(), "m1", time.Unix(0, 0)); err != nil || count != len(people) {
			t.Fatalf("replayed %d, %v", count, err)
		}
		Until(t, "the others there again", func() bool { return len(Inbox(t, n, "m1")) >= len(want)+2 })
		if lines := Inbox(t, n, "m1"); !slices.Equal(lines, append(want, "s s", "s s2")) {
			t.Errorf("%q", lines)
		}
	})
}

// Late deliveries are rechecked too. Matching is delayed, for example, while the control group has no leader.
func TestLateDeliveriesAreRechecked(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		matching, match := make(chan struct{}, 1), make(chan struct{})
		n, _ := StartMailNode(t, func(c *cluster.Config) {
			first := c.Outbox.Match
			c.Outbox.Match = func(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
				matching <- struct{}{}
				select {
				case <-match:
				case <-t.Context().Done():
				}
				return first(v, e)
			}
			c.Outbox.Withheld = func(d jobapi.Delivery, _ func(record.Key) (record.Record, error)) (bool, error) {
				return strings.Contains(string(d.Body), "hidden"), nil
			}
		})
		for _, late := range []time.Duration{0, time.Minute} {
			Emit(t, n, "s", "hidden", "m1")
			<-matching
			n.Host().Clock.SetOffset(late)
			match <- struct{}{}
			AwaitDelivered(t, n)
		}
		if lines := Inbox(t, n, "m1"); len(lines) != 1 {
			t.Errorf("%q, want what was given at once", lines)
		}
	})
}

// A delivery that Match cannot check, because that needs another shard, is checked even if it is sent immediately.
func TestCrossShardDeliveriesAreChecked(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, _ := StartMailNode(t, func(c *cluster.Config) {
			match := c.Outbox.Match
			c.Outbox.Match = func(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
				made, err := match(v, e)
				for i := range made {
					made[i].NeedsCheck = strings.Contains(string(made[i].Body), "merged")
				}
				return made, err
			}
			c.Outbox.Withheld = func(jobapi.Delivery, func(record.Key) (record.Record, error)) (bool, error) { return true, nil }
		})
		for _, text := range []string{"plain", "merged"} {
			Emit(t, n, "s", text, "m1")
			AwaitDelivered(t, n)
		}
		if lines := Inbox(t, n, "m1"); len(lines) != 1 || !strings.Contains(lines[0], "plain") {
			t.Errorf("%q", lines)
		}
	})
}
