package simulation

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/server/audit"
)

// accesses is a workload that reads two patients. Every successful read must end up in the audit log, unless its node
// lost power or its disk just afterwards.
type accesses struct {
	Answered []auditedRead
	Losses   []loss
	// Logged holds the request ids in the final audit log.
	Logged map[string]bool
	// Twice holds the reads that have more entries than they were sent. Only plans with reverts look for them.
	Twice []auditedRead `json:",omitempty"`
}

type auditedRead struct {
	Request, Node string
	At            time.Duration
}

// loss is an interval whose audit entries a node may have lost.
type loss struct {
	Node     string
	From, To time.Duration
}

const (
	// syncedWithin is the age of the oldest audit entry that a power failure may lose, if the machine is not slow.
	syncedWithin = 100 * time.Millisecond
	// shippedWithin is the same bound for the loss of a disk, if the cluster has been healthy for that long.
	shippedWithin = 3 * time.Second
)

// unsyncedFor returns the age of the oldest audit entry that a power failure may lose. It allows for the syncs of a slow
// disk, except in a plan that has an audit archive and no fault that delays a sync.
func (p plan) unsyncedFor() time.Duration {
	delaying := []string{"slow disk", "hanging disk", "full disk", "frozen", "stuck and cut off", "stalls"}
	delays := func(f fault) bool { return slices.Contains(delaying, f.Kind) }
	if p.Shape.AuditSpeedup == 0 || slices.ContainsFunc(p.Faults, delays) {
		return syncedWithin + 2*slowestSync
	}
	return syncedWithin
}

// diskOutage is an interval in which a disk completes no sync.
type diskOutage struct {
	from, to time.Duration
	ongoing  bool
}

// endedBefore reports whether the disk has worked since the given time.
func (o diskOutage) endedBefore(at time.Duration) bool { return !o.ongoing && o.to < at }

// noteSyncs records whether the machine's disk completes syncs. Outages without time for a sync between them are one.
func (m *machine) noteSyncs(complete bool) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	now, last := m.world.bus.Now(), &m.lastOutage
	switch {
	case complete && last.ongoing:
		last.to = now
	case !complete && last.endedBefore(now-m.world.plan.unsyncedFor()):
		last.from = now
	}
	last.ongoing = !complete
}

// unsyncedFor returns the age of the oldest audit entry that a power failure may lose now. If the disk has only just
// recovered, the node has had no chance to sync what it wrote before the outage.
func (m *machine) unsyncedFor() time.Duration {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	now, usual := m.world.bus.Now(), m.world.plan.unsyncedFor()
	if m.lastOutage.endedBefore(now - usual) {
		return usual
	}
	return now - m.lastOutage.from + usual
}

// watchShipping keeps m.shippedTo current until the context ends.
func (m *machine) watchShipping(ctx context.Context, log *audit.Log) {
	at := m.world.bus.Now()
	end, _ := log.End()
	for m.world.sleepUnless(time.Second, ctx.Done()) {
		if shipped, _ := log.ShippingProgress(); shipped >= end {
			m.shippedTo.Store(int64(at))
			at = m.world.bus.Now()
			end, _ = log.End()
		}
	}
}

// unshippedFor returns the age of the oldest audit entry that may be only on the machine's disk. If the cluster has only
// just healed, the node has had no chance to ship what it wrote before or during the faults.
func (m *machine) unshippedFor() time.Duration {
	return max(shippedWithin, m.world.bus.Now()-time.Duration(m.shippedTo.Load()))
}

// isWithin reports whether the read's node responded in one of the intervals.
func (r auditedRead) isWithin(intervals []loss) bool {
	return slices.ContainsFunc(intervals, func(l loss) bool { return l.Node == r.Node && l.From <= r.At && r.At <= l.To })
}

// noteRepeat records that a machine will return to a copy of its disk, on which its recent entries are not shipped.
func (w *world) noteRepeat(m *machine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.repeats = append(w.repeats, loss{m.name, w.bus.Now() - m.unshippedFor(), w.bus.Now() + time.Second})
}

// noteLoss records that a machine may lose its recent audit entries.
func (w *world) noteLoss(m *machine, lately time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.losses = append(w.losses, loss{m.name, w.bus.Now() - lately, w.bus.Now() + time.Second}) // a response may be in flight
}

func (a *accesses) work(w *world, ready func()) {
	c := w.client("accesses", clinician())
	defer c.Close()
	people := []patient{{Place: firstAccessed}, {Place: firstAccessed + 1}}
	for _, p := range people {
		c.load(p.resource("P99999"))
	}
	ready()
	sent := map[string]int{}
	for c.rest(4 * time.Second) {
		before := c.sentInAll
		if r := oneOf(c.rng, people...).read(); c.expect(http.StatusOK, "a read", c.send(httpPort, r)) {
			a.Answered = append(a.Answered, auditedRead{r.ID, c.last.name, w.bus.Now()})
			sent[r.ID] = c.sentInAll - before
		}
	}
	w.mu.Lock()
	repeats := w.repeats
	a.Losses, a.Logged = w.losses, map[string]bool{}
	w.mu.Unlock()
	c.until("all accesses are in the log", func(m *machine) error {
		entries := map[string]int{}
		for _, p := range people {
			r := post("/admin/v1/accesses", `{"nhsNumber":%q,"to":"2100-01-01T00:00:00Z"}`, p.number())
			r.Header.Set("Nhsd-Scopes", access.AuditScope)
			export, err := c.try(m, adminPort, r)
			if err != nil || !c.expect(http.StatusOK, "an export", export) {
				return err
			}
			gjson.ForEachLine(string(export.Body), func(event gjson.Result) bool {
				request := event.Get(`entity.#(name=="request").detail.0.valueString`).Str
				a.Logged[request] = true
				entries[request]++
				return true
			})
		}
		a.Twice = slices.DeleteFunc(slices.Clone(a.Answered), func(one auditedRead) bool {
			return !w.plan.Shape.Reverts || entries[one.Request] <= sent[one.Request] || one.isWithin(repeats)
		})
		if missing := a.missing(); len(missing) > 0 {
			return fmt.Errorf("%d are missing", len(missing))
		}
		return nil
	})
}

// missing returns the reads that must be in the audit log but are not.
func (a *accesses) missing() []auditedRead {
	return slices.DeleteFunc(slices.Clone(a.Answered), func(one auditedRead) bool {
		return a.Logged[one.Request] || one.isWithin(a.Losses)
	})
}

func (a *accesses) check(v *verdict) {
	v.checked = len(a.Answered)
	for _, one := range a.missing() {
		v.report("access not logged", "%s answered at %v", one.Node, one.At)
	}
	for _, one := range a.Twice {
		v.report("access logged twice", "%s answered at %v", one.Node, one.At)
	}
}
