package clustertest

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Tables for the outbox tests. An event's body lists its target mailboxes, and a mailbox stores one line per delivery.
const (
	Letters       record.Table = 210
	Followed      record.Table = 211
	Subscriptions record.Table = 212
	Pictures      record.Table = 213
)

// Mail is a service that makes, matches and delivers events. It is safe for concurrent use.
type Mail struct {
	mu       sync.Mutex
	closed   map[record.Subject]bool // mailboxes whose deliveries fail
	rejected map[string]bool         // deliveries that are undeliverable, by body
	known    map[string]string       // the followed control group records
	resets   int
}

// NewMail returns a service whose mailboxes are all open.
func NewMail() *Mail {
	return &Mail{closed: map[record.Subject]bool{}, rejected: map[string]bool{}, known: map[string]string{}}
}

// Reset implements jobapi.TableCache.
func (p *Mail) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resets++
	clear(p.known)
}

// Put implements jobapi.TableCache.
func (p *Mail) Put(key record.Key, body []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if body == nil {
		delete(p.known, string(key.Subject))
		return
	}
	p.known[string(key.Subject)] = string(body)
}

// Configure makes a node deliver its events through the service.
func (p *Mail) Configure(c *cluster.Config) {
	c.Outbox = &jobapi.Outbox{Match: p.Match, Deliver: p.Deliver}
	c.Follow = map[record.Table]jobapi.TableCache{Followed: p}
}

// Match parses an event body of the form "text|mailbox mailbox". Mailboxes in the followed table receive every event.
func (p *Mail) Match(v record.Reader, e jobapi.Event) (out []jobapi.Delivery, err error) {
	text, to, _ := strings.Cut(string(e.Body), "|")
	for _, m := range strings.Fields(to) {
		out = append(out, jobapi.Delivery{To: record.Subject(m), Kind: "letter", Body: []byte(string(e.Subject) + " " + text)})
	}
	for r, err := range v.Scan(e.Subject, Subscriptions) {
		if err != nil {
			return nil, err
		}
		out = append(out, jobapi.Delivery{To: record.Subject(r.Body), Kind: "letter", Body: []byte(string(e.Subject) + " " + text)})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.known {
		out = append(out, jobapi.Delivery{To: record.Subject(m), Kind: "letter", Body: []byte(string(e.Subject) + " " + text)})
	}
	return out, nil
}

// Deliver appends deliveries to a mailbox. A text that contains "with pictures" also stores 300 KiB, and one that ends
// in "relay to MAILBOX" emits an event for that mailbox.
func (p *Mail) Deliver(v record.Reader, to record.Subject, deliveries []jobapi.Delivery, now time.Time) (m record.Mutation, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed[to] {
		return m, errors.New("closed")
	}
	for _, d := range deliveries {
		if p.rejected[string(d.Body)] {
			return m, fmt.Errorf("%w: refused", jobapi.ErrUndeliverable)
		}
		m.Appends = append(m.Appends, record.Append{Key: record.Key{Subject: to, Table: Letters}, Body: d.Body})
		if strings.Contains(string(d.Body), "with pictures") {
			m.Appends = append(m.Appends, record.Append{Key: record.Key{Subject: to, Table: Pictures}, Body: make([]byte, 300<<10)})
		}
		if _, relayed, ok := strings.Cut(string(d.Body), "relay to "); ok {
			m.Events = append(m.Events, record.Event{Type: "relayed", Subject: to, Body: []byte("relayed|" + relayed)})
		}
	}
	return m, nil
}

// SetClosed closes or opens a mailbox. Deliveries to a closed mailbox fail and are retried.
func (p *Mail) SetClosed(to record.Subject, closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed[to] = closed
}

// Reject makes the deliveries with this body undeliverable.
func (p *Mail) Reject(body string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rejected[body] = true
}

// AcceptAll undoes all calls of Reject.
func (p *Mail) AcceptAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.rejected)
}

// RejectedCount returns the number of bodies that are undeliverable.
func (p *Mail) RejectedCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.rejected)
}

// Cached returns the service's copy of the Followed table, by subject.
func (p *Mail) Cached() map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.known)
}

// Resets returns how often Reset has been called.
func (p *Mail) Resets() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resets
}

// StartMailNode starts a standalone node with a new [Mail].
func StartMailNode(t *testing.T, changes ...func(*cluster.Config)) (*cluster.Node, *Mail) {
	p := NewMail()
	config := NodeConfig(t.TempDir())
	p.Configure(&config)
	for _, change := range changes {
		change(&config)
	}
	n := StartNode(t, config)
	t.Cleanup(func() { CloseNode(t, n) })
	return n, p
}

// Emit updates a subject and emits an event for the given mailboxes.
func Emit(t testing.TB, n *cluster.Node, subject record.Subject, text string, to ...string) {
	t.Helper()
	Update(t, n, subject, record.RequestID{}, EmitRule(subject, text, to...))
}

// EmitRule returns the transaction function that [Emit] applies.
func EmitRule(subject record.Subject, text string, to ...string) base.TxnFunc {
	return func(v record.Reader) (record.Mutation, error) {
		m, err := Put(subject, "ann", "leeds")(v)
		m.Events = []record.Event{{Type: "told", Subject: subject, Body: []byte(text + "|" + strings.Join(to, " "))}}
		return m, err
	}
}

// Inbox returns the deliveries in a mailbox.
func Inbox(t testing.TB, n *cluster.Node, mailbox record.Subject) (lines []string) {
	t.Helper()
	var v *cluster.View
	RetryUntilLeader(t, func() (err error) {
		v, err = n.View(t.Context(), mailbox, base.Freshness{})
		return err
	})
	defer v.Close()
	for r, err := range v.Scan(mailbox, Letters) {
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, string(r.Body))
	}
	return lines
}

// AwaitDelivered waits until the outboxes have processed the events committed so far.
func AwaitDelivered(t testing.TB, n *cluster.Node) {
	t.Helper()
	RetryUntilLeader(t, func() error { return n.Jobs().WaitDelivered(t.Context()) })
}
