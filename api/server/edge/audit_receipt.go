package edge

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/server/audit"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// A change carries the receipt of its audit entry in its outcome (see audit.NewReceipt). Of the transactions of a
// request that writes, the first carries one, and so does each that changes a patient whom no earlier receipt names.
// Only a transaction that is [service.Preparing] never does. One that stores no outcome gets one for the purpose.

// receiptOnly is the status of an outcome that exists only for its receipt.
const receiptOnly = 1

// receiptIssuer names a node's log in receipts, numbers its changes, and makes the request IDs of the outcomes that it
// adds.
type receiptIssuer struct {
	log     audit.LogTag
	started int64
	count   atomic.Uint64
	// lastChange counts from a hash of the log and the start, so that no other node or run has the same numbers.
	lastChange atomic.Uint64
}

// newReceiptIssuer returns nil for a log without a name, which is not shipped.
func newReceiptIssuer(log AuditLog) *receiptIssuer {
	named, ok := log.(interface{ Name() string })
	if !ok {
		return nil
	}
	r := &receiptIssuer{log: audit.TagOf(named.Name()), started: time.Now().UnixNano()}
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(named.Name()), uint64(r.started)))
	r.lastChange.Store(binary.BigEndian.Uint64(sum[:]) >> 1) // it can never wrap to zero
	return r
}

// newID returns an ID that no request has. Unlike a random one, it takes little space in a compressed block.
func (r *receiptIssuer) newID() (id record.RequestID) {
	b := binary.BigEndian.AppendUint64(append(id[:0], r.log[:]...), uint64(r.started))
	binary.BigEndian.AppendUint64(b, r.count.Add(1))
	return id
}

// newChange returns the number of a new change. It returns 0 if there are no receipts, or if an older node may have to
// read the number.
func (e *Edge) newChange() uint64 {
	if e.receipts == nil || !e.supports(versions.Release11) {
		return 0
	}
	return e.receipts.lastChange.Add(1)
}

// numberChanges gives the writes of a batch one number for each operation, because they share their entries.
func (e *Edge) numberChanges(tasks []task) {
	numbers := map[string]uint64{}
	for i := range tasks {
		c := tasks[i].call
		if c.operation.effect != writes {
			continue
		}
		if _, found := numbers[c.operation.name]; !found {
			numbers[c.operation.name] = e.newChange()
		}
		c.change = numbers[c.operation.name]
	}
}

// author is the request or the background work on whose behalf a context's transactions run.
type author struct {
	edge *Edge
	// If set, x and op describe the entry when it is first needed.
	x  *Exchange
	op operation

	mu    sync.Mutex // guards the fields below
	entry audit.Entry
	// committed is set once a receipt has committed, and receipted lists the first patients that such receipts name.
	committed bool
	receipted []record.Subject
}

type authorKey struct{}

// withAuthor numbers a request's change, and returns a context whose transactions carry the receipt of its entry.
func (e *Edge) withAuthor(ctx context.Context, x *Exchange, op operation) context.Context {
	if e.receipts == nil || op.effect != writes {
		return ctx
	}
	if !x.batched {
		x.change = e.newChange()
	}
	return context.WithValue(ctx, authorKey{}, &author{edge: e, x: x, op: op})
}

// withEntry is like withAuthor, for an entry that the caller writes in advance.
func (e *Edge) withEntry(ctx context.Context, entry *audit.Entry) context.Context {
	if e.receipts == nil {
		return ctx
	}
	entry.Change = e.newChange()
	return context.WithValue(ctx, authorKey{}, &author{edge: e, entry: *entry})
}

// authorOf returns the author whose receipts a context's transactions carry, or nil.
func authorOf(ctx context.Context) *author {
	a, _ := ctx.Value(authorKey{}).(*author)
	if a == nil || service.IsPreparing(ctx) {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.entry.Time == 0 {
		a.entry = a.edge.entryOfCaller(a.x, a.op)
	}
	return a
}

// needsReceipt reports whether the receipts that have committed fail to cover a change to some patients, or to none.
func (a *author) needsReceipt(patients []record.Subject) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	isNew := func(patient record.Subject) bool { return !slices.Contains(a.receipted, patient) }
	return !a.committed || slices.ContainsFunc(patients, isNew)
}

// noteReceipt records that a receipt for some patients has committed.
func (a *author) noteReceipt(patients []record.Subject) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.committed = true
	if len(a.receipted) < fewPeople {
		a.receipted = append(a.receipted, patients...)
	}
}

// concernedPatients returns the first patients whom the request has concerned so far. A receipt names them if its
// transaction changes no patient itself, such as the one that starts a merge.
func (a *author) concernedPatients() []record.Subject {
	if a.x == nil {
		return a.entry.Subjects[:min(len(a.entry.Subjects), fewPeople)]
	}
	a.x.mu.Lock()
	defer a.x.mu.Unlock()
	entry := a.entry
	entry.Subjects = slices.Clone(a.x.people[:min(len(a.x.people), fewPeople)])
	if !a.x.aboutSeveral {
		entry.SetAbout()
	}
	if entry.About != "" { // a receipt cannot say that the others were only read on the way
		return []record.Subject{entry.About}
	}
	return entry.Subjects
}

// attach adds the receipt for some patients to a subject's mutation.
func (a *author) attach(m *record.Mutation, subject record.Subject, patients []record.Subject) {
	if m.Request.IsZero() {
		m.Request, m.Outcome = a.edge.receipts.newID(), record.Outcome{Status: receiptOnly, Subject: subject}
	}
	m.Outcome.Receipt = audit.NewReceipt(a.edge.receipts.log, &a.entry, patients)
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

// update runs a transaction with the author's receipt, if it needs one.
func (a *author) update(ctx context.Context, c Cluster, subject record.Subject, request record.RequestID,
	rule func(record.Reader) (record.Mutation, error)) (Commit, error) {
	var attached bool
	var patients []record.Subject
	commit, err := c.Update(ctx, subject, request, func(r record.Reader) (record.Mutation, error) {
		attached = false
		m, err := rule(r)
		if err != nil {
			return m, err
		}
		patients = changedPatients(subject, &m)
		if m.IsZero() || !a.needsReceipt(patients) {
			return m, nil
		}
		if len(patients) == 0 {
			patients = a.concernedPatients()
		}
		a.attach(&m, subject, patients)
		attached = true
		return m, nil
	})
	if err == nil && attached && commit.Replay == nil {
		a.noteReceipt(patients)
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
