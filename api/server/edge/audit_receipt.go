package edge

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

// A change carries the receipt of its audit entry in its outcome (see audit.NewReceipt). If the transaction stores no
// outcome, but changes a patient's records or is an operator's, it gets one for that purpose.

// receiptOnly is the status of an outcome that exists only for its receipt.
const receiptOnly = 1

// receiptIssuer names a node's log in receipts, and makes the request IDs of the outcomes that it adds.
type receiptIssuer struct {
	log     audit.LogTag
	started int64
	count   atomic.Uint64
}

// newReceiptIssuer returns nil for a log without a name, which is not shipped.
func newReceiptIssuer(log AuditLog) *receiptIssuer {
	named, ok := log.(interface{ Name() string })
	if !ok {
		return nil
	}
	return &receiptIssuer{log: audit.TagOf(named.Name()), started: time.Now().UnixNano()}
}

// newID returns an ID that no request has. Unlike a random one, it takes little space in a compressed block.
func (r *receiptIssuer) newID() (id record.RequestID) {
	b := binary.BigEndian.AppendUint64(append(id[:0], r.log[:]...), uint64(r.started))
	binary.BigEndian.AppendUint64(b, r.count.Add(1))
	return id
}

// author is the request or the background work on whose behalf a context's transactions run.
type author struct {
	edge *Edge
	// If set, x and op describe the entry when it is first needed.
	x  *Exchange
	op operation

	mu    sync.Mutex // guards the fields below
	entry audit.Entry
	// receipted lists the subjects for which a transaction with a receipt has committed.
	receipted []record.Subject
}

type authorKey struct{}

// withAuthor returns a context whose transactions carry the receipt of a request's entry.
func (e *Edge) withAuthor(ctx context.Context, x *Exchange, op operation) context.Context {
	if e.receipts == nil || op.effect != writes {
		return ctx
	}
	return context.WithValue(ctx, authorKey{}, &author{edge: e, x: x, op: op})
}

// withEntry is like withAuthor, for an entry that has been written in advance.
func (e *Edge) withEntry(ctx context.Context, entry audit.Entry) context.Context {
	if e.receipts == nil {
		return ctx
	}
	return context.WithValue(ctx, authorKey{}, &author{edge: e, entry: entry})
}

// authorFor returns the author whose receipt a transaction on a subject must carry, or nil.
func authorFor(ctx context.Context, subject record.Subject) *author {
	a, _ := ctx.Value(authorKey{}).(*author)
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Contains(a.receipted, subject) {
		return nil
	}
	if a.entry.Time == 0 {
		a.entry = a.edge.entryOfCaller(a.x, a.op)
	}
	return a
}

// attach adds the receipt for some patients to a subject's mutation, and reports whether it did.
func (a *author) attach(m *record.Mutation, subject record.Subject, patients []record.Subject) bool {
	if m.Request.IsZero() {
		isOperators := a.op.service == "operator" && strings.HasPrefix(string(subject), record.ControlPrefix)
		if len(patients) == 0 && !isOperators {
			return false
		}
		m.Request, m.Outcome = a.edge.receipts.newID(), record.Outcome{Status: receiptOnly, Subject: subject}
	}
	m.Outcome.Receipt = audit.NewReceipt(a.edge.receipts.log, &a.entry, patients)
	return true
}

// changedPatients returns the patients whose records a mutation writes.
func changedPatients(subject record.Subject, m *record.Mutation) (patients []record.Subject) {
	if isPerson(subject) {
		patients = append(patients, subject)
	}
	for i := range m.Writes {
		if s := m.Writes[i].Key.Subject; isPerson(s) && !slices.Contains(patients, s) {
			patients = append(patients, s)
		}
	}
	return patients
}

// update runs a transaction with the author's receipt.
func (a *author) update(ctx context.Context, c Cluster, subject record.Subject, request record.RequestID,
	rule func(record.Reader) (record.Mutation, error)) (Commit, error) {
	attached := false
	commit, err := c.Update(ctx, subject, request, func(r record.Reader) (record.Mutation, error) {
		m, err := rule(r)
		attached = err == nil && !m.IsZero() && a.attach(&m, subject, changedPatients(subject, &m))
		return m, err
	})
	if err == nil && attached && commit.Replay == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		if len(a.receipted) < fewPeople {
			a.receipted = append(a.receipted, subject)
		}
	}
	return withoutReceiptReplay(commit), err
}

// withoutReceiptReplay hides the replay of an added outcome, which means that the same mutation was proposed twice.
func withoutReceiptReplay(commit Commit) Commit {
	if commit.Replay != nil && commit.Replay.Status == receiptOnly {
		commit.Replay = nil
	}
	return commit
}

// shareReceipts adds the author's receipts to transactions on patients that are proposed together. Those of one shard
// share a log entry, so the first mutation carries a receipt for all: an outcome for each would slow a load. One that
// runs again carries its own.
func (a *author) shareReceipts(c Cluster, asks []Transaction) {
	type group struct {
		patients []record.Subject
		carried  atomic.Bool
	}
	groups := map[uint16]*group{}
	for i := range asks {
		subject, rule := asks[i].Subject, asks[i].Rule
		if !isPerson(subject) {
			continue
		}
		g := groups[uint16(c.Shard(subject))]
		if g == nil {
			g = new(group)
			groups[uint16(c.Shard(subject))] = g
		}
		g.patients = append(g.patients, subject)
		runs, carries := 0, false
		asks[i].Rule = func(r record.Reader) (record.Mutation, error) {
			m, err := rule(r)
			runs++
			if err != nil || m.IsZero() {
				return m, err
			}
			carries = carries || g.carried.CompareAndSwap(false, true)
			if carries {
				a.attach(&m, subject, g.patients)
			} else if runs > 1 {
				a.attach(&m, subject, []record.Subject{subject})
			}
			return m, nil
		}
	}
}
