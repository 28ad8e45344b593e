package health

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/cluster/shard/reach"
)

// The thresholds count rounds instead of time, so that a node that was paused or starved of CPU concludes nothing.
const (
	// cutAfter is the number of consecutive rounds in which a peer must have a relay and no connection.
	cutAfter = 5
	// recoversAfter is the number of rounds for which a node avoids leading after its last cut link works again.
	recoversAfter = 10
	// strandedAfter is the number of rounds for which a cut must separate a node from the control group's leader before
	// the node stops being ready. Leadership normally moves well before that.
	strandedAfter = 20
	// tripSamples is the number of rounds over which the shortest round trip is taken.
	tripSamples = 20
	// newWitnesses is the number of peers that each round asks in rotation, in addition to known witnesses.
	newWitnesses = 2
	// requestTimeout limits each request of a round.
	requestTimeout = time.Second
)

// Network is the peer transport.
type Network interface {
	// RoundTrip returns the measured round-trip time, or false if there is no working connection.
	RoundTrip(server string) (time.Duration, bool)
	// ShortestRoundTrip is like RoundTrip, but returns the shortest of the recent pings.
	ShortestRoundTrip(server string) (time.Duration, bool)
	// IsBusy reports whether the cores of this node or of the server are saturated. The server may be "".
	IsBusy(server string) bool
}

// Routing is the node's table of routes, which package reach maintains.
type Routing interface {
	// Route returns how a server is reached.
	Route(server string) reach.Route
	// AskWitness asks a peer which of some servers it hears, which may change their routes. It reports whether that peer
	// knows a leader of the control group. It connects if necessary, and never uses a relay.
	AskWitness(ctx context.Context, witness string, servers []string) (followsControl bool, err error)
}

// Links turns the routes to the peers into the lasting states that the status and the planner need. A link is cut if its
// peer has had a relay and no connection for several rounds, which distinguishes it from a failed node. Each round also
// asks some witnesses about the peers that are not reached directly, so that their routes stay current. While all links
// work and the control group has a leader, it sends nothing.
//
// The goroutine that calls Check owns peers, turn and the counters. It publishes an immutable view after each round,
// which the other methods read without a lock.
type Links struct {
	network Network
	routing Routing
	log     *slog.Logger

	peers      map[string]*peerLink // by server ID
	turn       int
	recovering int // rounds until the node may lead again
	stranded   int // consecutive rounds without the control group's leader
	majority   majority

	view atomic.Pointer[linkView]
}

// peerLink is the history of the link to one peer.
type peerLink struct {
	node     placement.Node
	up       bool
	trips    []time.Duration // the latest samples on the current connection
	shortest []time.Duration // likewise, of ShortestRoundTrip
	relayed  int             // consecutive rounds with a relay and no connection
	// distant replaces the shortest sample for the next distantFor rounds. Reads wait for leaders that are so far away,
	// so those must leave soon and not return early.
	distant    time.Duration
	distantFor int
}

// linkView is the result of a round.
type linkView struct {
	links         map[placement.Server]placement.Link
	distances     map[string]time.Duration
	cut, stranded bool
}

// witnessReport is a peer's response in a round.
type witnessReport struct {
	followsControl bool
	took           time.Duration
}

// NewLinks returns a Links that knows of no peer yet.
func NewLinks(network Network, routing Routing, log *slog.Logger) *Links {
	l := &Links{network: network, routing: routing, log: log}
	l.view.Store(&linkView{})
	return l
}

// Check runs one round.
func (l *Links) Check(ctx context.Context, peers []placement.Node, control ControlContact) {
	began := time.Now()
	l.track(peers)
	l.ask(ctx, l.measure(), nil) // reconnects
	var reports map[string]witnessReport
	if indirect := l.indirect(); len(indirect) > 0 || !control.Current {
		reports = l.ask(ctx, l.witnesses(control), indirect)
	}
	l.majority.noteRound(began, control, reports, l.network.IsBusy(""))
	view := &linkView{links: map[placement.Server]placement.Link{}}
	view.distances = l.shortestByCentre()
	l.recovering = max(l.recovering-1, 0)
	othersFollow := false
	for server, p := range l.peers {
		relay := l.routing.Route(server).Via
		link := l.update(server, p, relay)
		view.links[p.node.Server()] = link
		if link.State != placement.LinkCut {
			continue
		}
		othersFollow = othersFollow || reports[relay].followsControl
		if p.node.State != placement.Joining { // a misconfigured new node must not move the leaders
			l.recovering = recoversAfter
		}
	}
	l.stranded++
	if control.Follows || !othersFollow {
		l.stranded = 0
	}
	view.cut, view.stranded = l.recovering > 0, l.stranded >= strandedAfter
	l.view.Store(view)
}

// track replaces the set of peers, keeping the history of those that remain.
func (l *Links) track(peers []placement.Node) {
	next := make(map[string]*peerLink, len(peers))
	for _, n := range peers {
		server := n.Server().String()
		if next[server] = l.peers[server]; next[server] == nil {
			next[server] = &peerLink{}
		}
		next[server].node = n
	}
	l.peers = next
}

// measure samples the round trips, and returns the peers without a connection.
func (l *Links) measure() (down []string) {
	for server, p := range l.peers {
		var trip time.Duration
		if trip, p.up = l.network.RoundTrip(server); p.up {
			p.trips = withSample(p.trips, trip)
		} else {
			p.trips, down = nil, append(down, server)
		}
		if shortest, up := l.network.ShortestRoundTrip(server); up {
			p.shortest = withSample(p.shortest, shortest)
		} else {
			p.shortest = nil
		}
		l.noteDistance(server, p)
	}
	return down
}

// withSample appends a sample, and keeps the latest tripSamples.
func withSample(samples []time.Duration, sample time.Duration) []time.Duration {
	return append(samples[max(len(samples)+1-tripSamples, 0):], sample)
}

// shortestByCentre computes the result of Distances.
func (l *Links) shortestByCentre() map[string]time.Duration {
	distances := map[string]time.Duration{}
	for _, p := range l.peers {
		if len(p.shortest) < tripSamples {
			continue
		}
		trip := slices.Min(p.shortest)
		if p.distantFor > 0 {
			trip = p.distant
		}
		if other, known := distances[p.node.DataCentre]; !known || trip < other {
			distances[p.node.DataCentre] = trip
		}
	}
	return distances
}

// noteDistance updates distant with the latest sample. Two in a row must be too long for a read lease, without busy
// cores to explain it. Each is the fastest of several seconds' pings, so a spike or a lost packet changes none.
func (l *Links) noteDistance(server string, p *peerLink) {
	p.distantFor = max(p.distantFor-1, 0)
	if len(p.shortest) < 2 {
		return
	}
	lasting := slices.Min(p.shortest[len(p.shortest)-2:])
	if lasting > leasepolicy.MaxRoundTrip && !l.network.IsBusy(server) {
		p.distant, p.distantFor = lasting, tripSamples
	}
}

// Distances returns the round trip to each data centre with a node that has been connected for tripSamples rounds. It
// is normally that of the fastest ping in that time, which busy cores and queues hardly affect.
func (l *Links) Distances() map[string]time.Duration { return maps.Clone(l.view.Load().distances) }

// indirect returns the peers that have no connection, or are not reached directly.
func (l *Links) indirect() (servers []string) {
	for _, server := range slices.Sorted(maps.Keys(l.peers)) {
		if _, up := l.network.RoundTrip(server); !up || l.routing.Route(server) != (reach.Route{}) {
			servers = append(servers, server)
		}
	}
	return servers
}

// witnesses returns the peers to ask in this round: the relays, and some others in rotation.
func (l *Links) witnesses(control ControlContact) (ask []string) {
	var connected []string
	for _, server := range slices.Sorted(maps.Keys(l.peers)) {
		route := l.routing.Route(server)
		if route.Via != "" {
			ask = append(ask, route.Via)
		} else if l.peers[server].up {
			connected = append(connected, server)
		}
	}
	if !control.Current { // the rotation might find a peer that follows the leader too late
		ask = append(ask, connected...)
	}
	for range min(newWitnesses, len(connected)) {
		l.turn++
		ask = append(ask, connected[l.turn%len(connected)])
	}
	slices.Sort(ask)
	return slices.Compact(ask)
}

// ask asks witnesses concurrently about some servers, and returns the reports that arrive.
func (l *Links) ask(ctx context.Context, witnesses, about []string) map[string]witnessReport {
	if len(witnesses) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	began, reports := time.Now(), map[string]witnessReport{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, witness := range witnesses {
		asking.Go(func() {
			follows, err := l.routing.AskWitness(ctx, witness, about)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reports[witness] = witnessReport{follows, time.Since(began)}
		})
	}
	asking.Wait()
	return reports
}

// update records the result of the round for one peer, and returns the state of its link.
func (l *Links) update(server string, p *peerLink, relay string) placement.Link {
	_, p.up = l.network.RoundTrip(server)
	p.relayed++
	if p.up || relay == "" {
		p.relayed = 0
	}
	switch {
	case p.relayed >= cutAfter:
		if p.relayed == cutAfter {
			l.log.Warn("the link to a running node is cut; relaying requests", "peer", p.node.ID, "relay", relay)
		}
		return placement.Link{State: placement.LinkCut}
	case !p.up:
		return placement.Link{State: placement.LinkDown}
	case len(p.trips) < tripSamples:
		return placement.Link{State: placement.LinkUp}
	}
	return placement.Link{State: placement.LinkUp, RoundTrip: slices.Min(p.trips)}
}

// Report returns the state of each link. Whether a link is up is current; the rest is from the last round.
func (l *Links) Report() map[placement.Server]placement.Link {
	links := maps.Clone(l.view.Load().links)
	for server, link := range links {
		switch _, up := l.network.RoundTrip(server.String()); {
		case up && link.State != placement.LinkUp:
			links[server] = placement.Link{State: placement.LinkUp}
		case !up && link.State == placement.LinkUp:
			links[server] = placement.Link{State: placement.LinkDown}
		}
	}
	return links
}

// IsCut reports whether a link to a member is cut, or recently was. The node should then leave leadership to others.
func (l *Links) IsCut() bool { return l.view.Load().cut }

// ErrStranded means that a cut link keeps the node from following the control group, so its settings are stale.
var ErrStranded = errors.New("a cut link separates the node from the control group's leader; see vertebra cluster status")

// CheckStranded returns [ErrStranded] if that applies. It requires a witness that follows the control group, so it
// never applies to all nodes, nor to a majority of the group's voters.
func (l *Links) CheckStranded() error {
	if l.view.Load().stranded {
		return ErrStranded
	}
	return nil
}

// CheckMajority returns an error if the node cannot be relied on to reach the control group's leader, directly or through
// a peer. follows reports whether it knows that leader now. It sends nothing.
func (l *Links) CheckMajority(follows bool) error { return l.majority.check(follows) }
