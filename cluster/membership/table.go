package membership

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// maxMembers bounds the nodes that are remembered, dead ones included.
	maxMembers = 1024
	// maxEvents bounds the events that wait for OnEvent.
	maxEvents = 4096
	// foreignTTL is how long a node of another cluster is remembered. It exceeds Join's maximum backoff.
	foreignTTL = time.Minute
	// roundTripWeight is the inverse weight of a new sample in the smoothed round-trip time.
	roundTripWeight = 4
)

// Liveness is a node's state according to gossip.
type Liveness string

// The liveness states.
const (
	Alive  Liveness = "alive"
	Failed Liveness = "failed"
	Gone   Liveness = "left"
)

// Member is a node as this one sees it.
type Member struct {
	Node
	// Address is its gossip address, as "ip:port".
	Address  string
	Liveness Liveness
	// Since is when this incarnation was first seen in its current Liveness.
	Since time.Time
	// RoundTrip is the smoothed round-trip time, or 0 before the first probe.
	RoundTrip time.Duration
	// LastProbe is the time of the last successful probe, or zero.
	LastProbe time.Time
	// Cluster is the id of the node's cluster. It is set only for nodes of other clusters.
	Cluster uint64
	// claimedAt, if set, is another address at which a process has claimed the node's ID. Memberlist ignores that
	// process until the node has failed at Address, and the process does not announce itself again.
	claimedAt string
}

// EventKind is the type of an [Event].
type EventKind string

// The kinds of events.
const (
	// Joined means that a node appeared or returned.
	Joined EventKind = "joined"
	// Updated means that a node's description changed. A different incarnation in Was indicates a wiped disk.
	Updated EventKind = "updated"
	// Left means that a node left gracefully.
	Left EventKind = "left"
	// Lost means that a node stopped responding without leaving.
	Lost EventKind = "lost"
	// Conflict means that two live processes have the same node ID, for example after a data directory was copied.
	// Member is the accepted process and Was is the other.
	Conflict EventKind = "conflict"
	// Foreign means that a node of another cluster was seen. If it was listed as a member, it has been removed.
	Foreign EventKind = "stranger"
	// Barred means that, according to Member, a recovery has excluded this node.
	Barred EventKind = "barred"
	// Overrun means that events were dropped. Call Members to resynchronise.
	Overrun EventKind = "overrun"
)

// Event is one change.
type Event struct {
	Kind   EventKind
	Member Member
	// Was is the node's previous description, or the other process in a conflict.
	Was Node
	// WasAddress is the gossip address of the other process in a conflict.
	WasAddress string
	// Self means that the event concerns this node's ID.
	Self bool
}

// MustStop reports whether this process is the later of two with the same ID. It must stop, or the node could vote
// twice.
func (e Event) MustStop() bool {
	return e.Kind == Conflict && e.Self && !e.Member.Started.Before(e.Was.Started)
}

// table holds the state learned from gossip. Its lock is never held while calling out.
type table struct {
	mu      sync.Mutex
	self    string
	now     func() time.Time
	members map[string]Member
	plans   map[string]bootstrapState
	reports map[string]report
	// foreign holds recently seen nodes of other clusters.
	foreign map[string]Member
	// conflicts deduplicates Conflict events.
	conflicts map[conflict]bool
	events    []Event
	overrun   bool
	barred    bool          // a Barred event has been emitted
	waiting   chan struct{} // signalled when events is not empty
	changed   chan struct{} // closed and replaced when members or plans change
}

type conflict struct {
	id, address, incarnation string
	started                  int64
}

func newTable(self string, now func() time.Time) *table {
	return &table{
		self: self, now: now, members: map[string]Member{}, plans: map[string]bootstrapState{}, reports: map[string]report{},
		foreign: map[string]Member{}, conflicts: map[conflict]bool{}, waiting: make(chan struct{}, 1), changed: make(chan struct{}),
	}
}

// recordAlive records a live node's metadata.
func (t *table) recordAlive(c nodeMeta, address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, known := t.members[c.node.ID]
	if !known && len(t.members) >= maxMembers {
		// Make room: the node that has been dead longest is forgotten.
		oldest := ""
		for id, m := range t.members {
			if m.Liveness != Alive && (oldest == "" || m.Since.Before(t.members[oldest].Since)) {
				oldest = id
			}
		}
		delete(t.members, oldest)
		delete(t.reports, oldest)
	}
	m := old
	m.Node, m.Address = c.node, address
	if m.claimedAt == address {
		m.claimedAt = ""
	}
	if r, ok := t.reports[m.ID]; ok && r.started == m.Started.UnixMilli() {
		m.Load = r.load
	}
	kind := Updated
	if !known || old.Liveness != Alive {
		kind, m.Liveness, m.Since = Joined, Alive, t.now()
	} else if old.Incarnation != m.Incarnation {
		m.Since = t.now()
	}
	t.members[m.ID], t.plans[m.ID] = m, c.founding
	was, is := old.Node, m.Node
	was.Load, is.Load = Load{}, Load{}
	if kind == Joined || was != is {
		t.emit(Event{Kind: kind, Member: m, Was: old.Node})
	}
	t.wake()
}

// checkForeign reports whether c belongs to another cluster, and records it if so. A node without a cluster ID, such as a
// new node or an older release, is accepted.
func (t *table) checkForeign(c nodeMeta, address string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.plans[t.self].cluster
	if own == 0 || c.founding.cluster == 0 || c.founding.cluster == own {
		return false
	}
	id, now := c.node.ID, t.now()
	m := t.foreign[id]
	isNew := now.Sub(m.LastProbe) > foreignTTL
	if isNew {
		m.Since = now
	}
	m.Node, m.Address, m.Liveness, m.LastProbe = c.node, address, Alive, now
	m.Cluster = c.founding.cluster
	if len(t.foreign) >= maxMembers {
		clear(t.foreign) // live ones will be added again
	}
	t.foreign[id] = m
	was, known := t.members[id]
	if known = known && was.Incarnation == m.Incarnation; known { // it joined before both sides knew their cluster IDs
		delete(t.members, id)
		delete(t.plans, id)
		delete(t.reports, id)
		t.wake()
	}
	if isNew || known {
		t.emit(Event{Kind: Foreign, Member: m})
	}
	return true
}

// foreignNodes returns the recently seen nodes of other clusters, sorted by ID.
func (t *table) foreignNodes() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.foreign, func(_ string, m Member) bool { return t.now().Sub(m.LastProbe) > foreignTTL })
	return slices.SortedFunc(maps.Values(t.foreign), byID)
}

func byID(a, b Member) int { return cmp.Compare(a.ID, b.ID) }

func (t *table) member(id string) Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.members[id]
}

// recordDeparture records that a node has failed or left gracefully.
func (t *table) recordDeparture(id string, announced bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, known := t.members[id]
	if !known || m.Liveness != Alive {
		return
	}
	kind := Lost
	m.Liveness, m.Since = Failed, t.now()
	if announced {
		kind, m.Liveness = Left, Gone
	}
	t.members[id] = m
	delete(t.plans, id)
	t.emit(Event{Kind: kind, Member: m})
	t.wake()
}

// recordConflict records that a second process is using a node's ID.
func (t *table) recordConflict(other nodeMeta, address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m, known := t.members[other.node.ID]; known && other.node.Started.After(m.Started) {
		m.claimedAt = address
		t.members[m.ID] = m
	}
	c := conflict{other.node.ID, address, other.node.Incarnation, other.node.Started.UnixMilli()}
	if t.conflicts[c] {
		return
	}
	if len(t.conflicts) >= maxMembers {
		clear(t.conflicts) // a repeated event is better than a missed one
	}
	t.conflicts[c] = true
	t.emit(Event{Kind: Conflict, Member: t.members[c.id], Was: other.node, WasAddress: address})
}

// forgetConflict forgets an unconfirmed conflict, so that it is checked again if it recurs.
func (t *table) forgetConflict(e Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.conflicts, conflict{e.Was.ID, e.WasAddress, e.Was.Incarnation, e.Was.Started.UnixMilli()})
}

// recordRoundTrip records a probe's round-trip time.
func (t *table) recordRoundTrip(id string, roundTrip time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, known := t.members[id]
	if !known {
		return
	}
	if m.RoundTrip == 0 {
		m.RoundTrip = roundTrip
	}
	m.RoundTrip += (roundTrip - m.RoundTrip) / roundTripWeight
	m.LastProbe = t.now()
	t.members[id] = m
}

// recordLoad stores a load report and returns whether it was new.
func (t *table) recordLoad(r report) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, known := t.reports[r.id]
	if known && !r.newer(old, t.members[r.id].Started.UnixMilli()) || !known && len(t.reports) >= maxMembers {
		return false
	}
	t.reports[r.id] = r
	if m, ok := t.members[r.id]; ok && m.Started.UnixMilli() == r.started {
		m.Load = r.load
		t.members[r.id] = m
	}
	return true
}

func (t *table) allReports() []report {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.reports))
}

// snapshot lists the members by id, with a channel that is closed at the next change.
func (t *table) snapshot() ([]Member, map[string]bootstrapState, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	members := slices.SortedFunc(maps.Values(t.members), byID)
	return members, maps.Clone(t.plans), t.changed
}

func (t *table) live() (count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.members {
		if m.Liveness == Alive {
			count++
		}
	}
	return count
}

func (t *table) wake() {
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *table) emit(e Event) {
	e.Self = e.Member.ID == t.self
	if len(t.events) >= maxEvents {
		t.overrun = true
		return
	}
	t.events = append(t.events, e)
	select {
	case t.waiting <- struct{}{}:
	default:
	}
}

// take removes and returns the pending events.
func (t *table) take() []Event {
	t.mu.Lock()
	defer t.mu.Unlock()
	events := t.events
	if t.overrun {
		events = append(events, Event{Kind: Overrun})
	}
	t.events, t.overrun = nil, false
	return events
}
