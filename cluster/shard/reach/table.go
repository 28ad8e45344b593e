package reach

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ReportLife is how long a peer's report can start an election or a relay.
	ReportLife = 250 * time.Millisecond
	// witnessLife is how long a report keeps a relay. The witness of a lasting fault is asked about once a second.
	witnessLife = 4 * time.Second
	// recoversAfter is how long a direct link must be prompt before it replaces a relay.
	recoversAfter = 3 * time.Second
)

// Route is how a peer is reached. The zero value is the direct link.
type Route struct {
	// If set, Via is the peer that relays calls.
	Via string
	// Silent means that the peer is late on the direct link. It is unreachable unless Via is set.
	Silent bool
}

// Routes holds the route of each peer that is not reached directly. It is never modified.
type Routes map[string]Route

// Table holds the routes of a node. Times are the node's uptime. The zero value is ready to use, and it is safe for
// concurrent use.
type Table struct {
	routes atomic.Pointer[Routes]

	mu sync.Mutex
	// witnesses holds when each witness last reported that it hears a peer.
	witnesses map[string]map[string]time.Duration
	// doubted holds when each relayed peer was last in doubt.
	doubted map[string]time.Duration
}

// Routes returns the result of the last [Table.Update]. It takes no lock.
func (t *Table) Routes() Routes {
	if routes := t.routes.Load(); routes != nil {
		return *routes
	}
	return nil
}

// NoteReport records whether a witness hears a peer.
func (t *Table) NoteReport(now time.Duration, witness, peer string, hears bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !hears || witness == peer {
		delete(t.witnesses[peer], witness)
		return
	}
	if t.witnesses == nil {
		t.witnesses = map[string]map[string]time.Duration{}
	}
	if t.witnesses[peer] == nil {
		t.witnesses[peer] = map[string]time.Duration{}
	}
	t.witnesses[peer][witness] = now
}

// Update computes the routes of the given peers, and of those that have a witness. late returns a peer's result of
// [Limits.Unresponsive].
func (t *Table) Update(now time.Duration, peers []string, late func(peer string) time.Duration) Routes {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetReports(now)
	routes := Routes{}
	for _, peer := range peers {
		if late(peer) >= 0 {
			routes[peer] = Route{Silent: true}
		}
	}
	doubted := map[string]time.Duration{}
	for peer := range t.witnesses {
		lateness, current := late(peer), t.Routes()[peer].Via
		lastDoubt := t.doubted[peer]
		if lateness >= -DoubtLead {
			lastDoubt = now
		}
		// When a data centre is lost, one node notices before another, so a new relay must wait for the others.
		begins := lateness >= patience
		continues := current != "" && now-lastDoubt < recoversAfter
		route := Route{Silent: lateness >= 0}
		if begins || continues {
			route.Via = t.Relay(peer, t.witnessesOf(peer, current, now), func(witness string) bool { return late(witness) < 0 })
		}
		if route != (Route{}) {
			routes[peer], doubted[peer] = route, lastDoubt
		}
	}
	t.doubted = doubted
	t.routes.Store(&routes)
	return routes
}

// forgetReports deletes the reports that can no longer keep a relay. The caller must hold t.mu.
func (t *Table) forgetReports(now time.Duration) {
	for peer, reports := range t.witnesses {
		maps.DeleteFunc(reports, func(_ string, at time.Duration) bool { return now-at > witnessLife })
		if len(reports) == 0 {
			delete(t.witnesses, peer)
		}
	}
}

// witnessesOf returns the witnesses whose reports allow them to become a peer's relay, or to remain the current one. The
// caller must hold t.mu.
func (t *Table) witnessesOf(peer, current string, now time.Duration) (all []string) {
	for witness, at := range t.witnesses[peer] {
		if witness == current || now-at <= ReportLife {
			all = append(all, witness)
		}
	}
	return all
}

// Relay chooses the relay for a peer among the witnesses that hear it, or returns "" if none will do. responds reports
// whether this node hears a witness. The current relay stays if it can, because a change abandons the calls in flight.
func (t *Table) Relay(peer string, witnesses []string, responds func(witness string) bool) string {
	routes := t.Routes()
	// A relay forwards only over direct links, so that a call cannot loop.
	usable := slices.DeleteFunc(slices.Clone(witnesses), func(w string) bool { return !responds(w) || routes[w].Via != "" })
	if current := routes[peer].Via; slices.Contains(usable, current) {
		return current
	}
	if len(usable) == 0 {
		return ""
	}
	return slices.Min(usable)
}
