package events_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// TestHook checks the signature, and that queued signals are sent in order, retried and eventually dead-lettered.
func TestHook(t *testing.T) {
	key := []byte{0x30, 0x82, 0x1f}
	signed := events.SignHook(key, "msg_1", time.Unix(1614265330, 0), []byte(`{"test": 2432232314}`))
	if signed["webhook-id"] != "msg_1" || signed["webhook-timestamp"] != "1614265330" || !strings.HasPrefix(signed["webhook-signature"], "v1,") {
		t.Error(signed)
	}
	s := newShelf()
	for batch := range 2 {
		tx := txn.Begin(s, events.HookSubject("h"))
		for n := range 2 {
			notice := events.Notice{ID: fmt.Sprint(batch, n), Hook: "h", Body: []byte("x")}
			body, _ := notice.Encode()
			if err := events.QueueHook(tx, notice, body, s.time); err != nil {
				t.Fatal(err)
			}
		}
		s.apply(t, *tx.Pending())
	}
	state := record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}
	for _, want := range []string{"0 0", "0 1", "1 0", "1 1"} {
		for taken := range 2 {
			first, err := events.NextHookBatch(s, state)
			if err != nil || len(first) == 0 || first[0].ID != want {
				t.Fatalf("%+v %v, want %q", first, err, want)
			}
			m, err := txn.Run(s, "", func(tx *txn.Tx) error {
				return s.recordResult(tx, state, events.SendResult{Accepted: taken, Failed: taken == 0})
			})
			if err != nil {
				t.Fatal(err)
			}
			var due time.Duration = -1
			for _, w := range m.Writes {
				if w.Key == state && len(w.Postings) == 1 {
					at, _ := w.Postings[0].Due()
					due = time.UnixMicro(at).Sub(s.time)
				}
			}
			if at := [...]time.Duration{time.Second, 0}[taken]; due != at {
				t.Errorf("%q taken %d: due after %v", want, taken, due)
			}
			s.apply(t, m)
		}
	}
	last, err := txn.Run(s, "", func(tx *txn.Tx) error {
		return s.recordResult(tx, state, events.SendResult{Accepted: 0, Failed: false})
	})
	if err != nil || len(last.Writes[0].Postings) > 0 {
		t.Error("it comes due although nothing waits:", err)
	}
	s.apply(t, last)
	more := txn.Begin(s, events.HookSubject("h"))
	if err := events.QueueHook(more, events.Notice{Hook: "h"}, nil, s.time); err != nil || len(more.Pending().Writes) != 1 {
		t.Error("what comes after a rest wakes it:", err)
	}
	if first, _ := events.NextHookBatch(s, state); len(first) > 0 {
		t.Error("nothing waits any more")
	}
}

// controlGroup is a view that rejects reads outside the control group.
type controlGroup struct{ *shelf }

func (c controlGroup) Get(k record.Key) (record.Record, bool, error) {
	if k.Slot() != events.RegistrySubject.Slot() {
		return record.Record{}, false, errors.New("another shard")
	}
	return c.shelf.Get(k)
}

// DeleteHook rejects the IDs of other subscriptions.
func TestEndOfNoHook(t *testing.T) {
	s := newShelf()
	about, of := s.subscribe(t, explicit+"pds-change-of-gp-1", "A"), s.subscribe(t, generic("COUNTRYCODE", "E92000001", "pds-change-of-gp-1"), "A")
	for _, id := range []string{"", about, of} {
		if _, err := txn.Run(controlGroup{s}, "", func(tx *txn.Tx) error { return events.DeleteHook(tx, id) }); !errors.Is(err, events.ErrBadHook) {
			t.Errorf("%q: %v", id, err)
		}
	}
}

func TestHooksAreListed(t *testing.T) {
	s := newShelf()
	for i := range events.PageSize + 1 {
		m, err := txn.Run(s, "", func(tx *txn.Tx) error {
			return events.NewHook(tx, fmt.Sprintf("%03d", i), events.HookSettings{Criteria: "eventType=pds-change-of-gp-2", URL: "https://h"}, s.time)
		})
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
	}
	first, err1 := events.ListHooks(s, "")
	rest, err2 := events.ListHooks(s, first[len(first)-1].ID)
	if err := errors.Join(err1, err2); err != nil || len(first) != events.PageSize || len(rest) != 1 || rest[0].ID != "100" {
		t.Errorf("%d and %d, %v", len(first), len(rest), err)
	}
}

// Queueing a signal does not change the time of the next attempt.
func TestQueueingKeepsBackoff(t *testing.T) {
	s := newShelf()
	queue := func() record.Mutation {
		tx := txn.Begin(s, events.HookSubject("h"))
		if err := events.QueueHook(tx, events.Notice{Hook: "h"}, nil, s.time); err != nil {
			t.Fatal(err)
		}
		s.apply(t, *tx.Pending())
		return *tx.Pending()
	}
	queue()
	m, err := txn.Run(s, "", func(tx *txn.Tx) error {
		return s.recordResult(tx, record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}, events.SendResult{Accepted: 0, Failed: true})
	})
	if err != nil {
		t.Fatal(err)
	}
	s.apply(t, m)
	for range 10 {
		s.time = s.time.Add(time.Second)
		if m := queue(); len(m.Writes) != 0 || len(m.Appends) != 1 {
			t.Fatalf("%d writes", len(m.Writes))
		}
	}
}

// A signal is sent even if it is queued concurrently with the transaction that empties the queue.
func TestConcurrentlyQueuedSignalIsSent(t *testing.T) {
	s := newShelf()
	key := record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}
	queue := func() {
		tx := txn.Begin(s, key.Subject)
		if err := events.QueueHook(tx, events.Notice{Hook: "h"}, nil, s.time); err != nil {
			t.Fatal(err)
		}
		s.apply(t, *tx.Pending())
	}
	queue()
	m, err := txn.Run(s, "", func(tx *txn.Tx) error {
		return s.recordResult(tx, key, events.SendResult{Accepted: 1, Failed: false})
	})
	if err != nil {
		t.Fatal(err)
	}
	queue()
	s.apply(t, m)
	if state := m.Writes[len(m.Writes)-1]; state.Key != key || len(state.Postings) != 1 {
		t.Error("a signal waits, and nothing comes due")
	}

	// The next signal would reschedule the task, so the later pass must mark the queue before anything is sent.
	for _, want := range []int{0, 1} {
		batch, err := events.NextHookBatch(s, key)
		if err != nil {
			t.Fatal(err)
		}
		if len(batch) != want {
			t.Fatalf("%d signals are sent, want %d", len(batch), want)
		}
		m, err := txn.Run(s, "", func(tx *txn.Tx) error { return s.recordResult(tx, key, events.SendResult{Accepted: want}) })
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
	}
}

// A partial success removes the accepted signals and resets the backoff.
func TestHookPartialSuccess(t *testing.T) {
	s := newShelf()
	key := record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}
	for i := range 100 {
		tx := txn.Begin(s, key.Subject)
		n := events.Notice{ID: fmt.Sprint(i), Hook: "h", Body: make([]byte, 8<<10)}
		body, _ := n.Encode()
		if err := events.QueueHook(tx, n, body, s.time); err != nil {
			t.Fatal(err)
		}
		s.apply(t, *tx.Pending())
	}
	for range 3 {
		m, err := txn.Run(s, "", func(tx *txn.Tx) error {
			return s.recordResult(tx, key, events.SendResult{Accepted: 0, Failed: true})
		})
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
	}
	first, err := events.NextHookBatch(s, key)
	if err != nil || len(first) != 31 { // limited to 256 KiB
		t.Fatal(len(first), err)
	}
	m, err := txn.Run(s, "", func(tx *txn.Tx) error {
		return s.recordResult(tx, key, events.SendResult{Accepted: 30, Failed: true})
	})
	if err != nil {
		t.Fatal(err)
	}
	state := m.Writes[len(m.Writes)-1]
	if at, _ := state.Postings[0].Due(); at != s.time.Add(time.Second).UnixMicro() {
		t.Errorf("due at %d", at)
	}
	s.apply(t, m)
	if next, err := events.NextHookBatch(s, key); err != nil || next[0].ID != "30" {
		t.Error(next[0].ID, err)
	}
}

// refuse simulates one failed attempt per hour.
func refuse(t *testing.T, s *shelf, key record.Key, hours int) {
	t.Helper()
	for range hours {
		s.time = s.time.Add(time.Hour)
		m, err := txn.Run(s, "", func(tx *txn.Tx) error {
			return s.recordResult(tx, key, events.SendResult{Accepted: 0, Failed: true})
		})
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
	}
}

// Signals do not expire while the cluster is stopped. Their three days start again when it resumes.
func TestHookAfterAPause(t *testing.T) {
	s := newShelf()
	key := record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}
	for range 100 {
		tx := txn.Begin(s, key.Subject)
		n := events.Notice{Hook: "h"}
		body, _ := n.Encode()
		if err := events.QueueHook(tx, n, body, s.time); err != nil {
			t.Fatal(err)
		}
		s.apply(t, *tx.Pending())
	}
	refuse(t, s, key, 1)
	s.time = s.time.Add(10 * 24 * time.Hour)
	first, err := events.NextHookBatch(s, key)
	if err != nil {
		t.Fatal(err)
	}
	m, err := txn.Run(s, "", func(tx *txn.Tx) error {
		return s.recordResult(tx, key, events.SendResult{Accepted: len(first), Failed: false})
	})
	if err != nil {
		t.Fatal(err)
	}
	s.apply(t, m)
	if rest, err := events.NextHookBatch(s, key); err != nil || len(first)+len(rest) != 100 || len(s.abandoned) > 0 {
		t.Errorf("%d were sent, %d are next, %d were given up, %v", len(first), len(rest), len(s.abandoned), err)
	}
	refuse(t, s, key, 72)
	if len(s.abandoned) > 0 {
		t.Errorf("%d were given up within three days", len(s.abandoned))
	}
	refuse(t, s, key, 1)
	if len(s.abandoned) != 100-len(first) {
		t.Errorf("%d were given up after three days", len(s.abandoned))
	}
}

// Only signals older than three days are dead-lettered.
func TestHookGivesUp(t *testing.T) {
	s := newShelf()
	key := record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}
	for day := range 5 {
		tx := txn.Begin(s, key.Subject)
		n := events.Notice{ID: fmt.Sprint(day), Hook: "h"}
		body, _ := n.Encode()
		if err := events.QueueHook(tx, n, body, s.time); err != nil {
			t.Fatal(err)
		}
		s.apply(t, *tx.Pending())
		refuse(t, s, key, 24)
	}
	refuse(t, s, key, 1)
	var lost []string
	for _, n := range s.abandoned {
		if n.FailureReason == "" {
			t.Errorf("no reason: %+v", n)
		}
		lost = append(lost, n.ID)
	}
	if first, _ := events.NextHookBatch(s, key); len(first) != 2 || first[0].ID != "3" || !slices.Equal(lost, []string{"0", "1", "2"}) {
		t.Errorf("given up %q, next are %+v", lost, first)
	}
}

// The queue of a slow or failing endpoint stays bounded, and no request delays the removal of expired signals.
func TestHookThatDoesNotKeepUp(t *testing.T) {
	for _, taken := range []int{0, 1} {
		s := newShelf()
		key := record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}
		queue := func(count int) {
			tx := txn.Begin(s, key.Subject)
			for range count {
				n := events.Notice{Hook: "h", Body: make([]byte, 8<<10)}
				body, _ := n.Encode()
				if err := events.QueueHook(tx, n, body, s.time); err != nil {
					t.Fatal(err)
				}
			}
			s.apply(t, *tx.Pending())
		}
		queue(100)
		refuse(t, s, key, 72)
		s.time = s.time.Add(time.Hour)
		queue(10)
		if status, err := events.ReadHookStatus(s, key.Subject); err != nil || s.time.Sub(status.Oldest) != 73*time.Hour {
			t.Errorf("%+v, %v", status, err)
		}
		tries := 0
		for round := range 5 {
			first, err := events.NextHookBatch(s, key)
			if err != nil {
				t.Fatal(err)
			}
			took := min(taken, len(first))
			if len(first) > 0 {
				tries++
			}
			m, err := txn.Run(s, "", func(tx *txn.Tx) error {
				return s.recordResult(tx, key, events.SendResult{Accepted: took, Failed: len(first) > 0 && taken == 0})
			})
			if err != nil {
				t.Fatal(err)
			}
			s.apply(t, m)
			at, _ := m.Writes[len(m.Writes)-1].Postings[0].Due()
			if rests := at > s.time.UnixMicro(); rests != (taken == 0 && round >= 3) {
				t.Errorf("round %d: rests %v", round, rests)
			}
		}
		if first, err := events.NextHookBatch(s, key); err != nil || len(first) != 10-taken || len(s.abandoned) != 100-taken || tries != 2 {
			t.Errorf("%d taken: %d wait, %d given up, %d tries, %v", taken, len(first), len(s.abandoned), tries, err)
		}
	}
}

// A large message's parts outlast the latest possible replay, its retries and its dead letter.
func TestLargeMessagesCanBeSentAgain(t *testing.T) {
	s := newShelf()
	random := make([]byte, 60<<10)
	_, _ = s.drawn.Read(random)
	p, err := events.ParseMessage([]byte(strings.Replace(hearing, `"family":"Q"`, `"family":"`+base64.StdEncoding.EncodeToString(random)+`"`, 1)), caller)
	if err != nil {
		t.Fatal(err)
	}
	const replayed, tried, letter = 7, 3, 14 // days
	pieces := p.Pieces("1", s.time)
	if len(pieces) == 0 {
		t.Fatal("it is not in parts")
	}
	if at, _ := pieces[0].Postings[0].Due(); at < s.time.AddDate(0, 0, replayed+tried+letter).UnixMicro() {
		t.Errorf("gone at %v", time.UnixMicro(at))
	}
}

func (s *shelf) recordResult(tx *txn.Tx, key record.Key, sent events.SendResult) error {
	abandoned, err := events.RecordHookResult(tx, key, sent, s.time)
	s.abandoned = append(s.abandoned, abandoned...)
	return err
}

func TestFailureStaysUntilARequestSucceeds(t *testing.T) {
	s, key := newShelf(), record.Key{Subject: events.HookSubject("h"), Table: record.Hooks}
	for i, sent := range []events.SendResult{{Failed: true, Reason: "503"}, {}, {Accepted: 1, Withheld: 1}, {Accepted: 1}} {
		s.update(t, func(tx *txn.Tx) { _ = s.recordResult(tx, key, sent) })
		if status, err := events.ReadHookStatus(s, key.Subject); err != nil || status.Failing.IsZero() != (i == 3) {
			t.Errorf("after %+v: %+v, %v", sent, status, err)
		}
	}
}
