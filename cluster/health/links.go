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
)

// The thresholds count rounds instead of time, so that a node that was paused or starved of CPU concludes nothing.
const (
	// cutAfter is the number of consecutive rounds in which a witness must reach a peer that this node cannot.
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
	// cutOffAfter is how long a node may be without the control group's leader before it counts as cut off. It is a
	// time, because the rounds of such a node are slow.
	cutOffAfter = 5 * time.Second
	// requestTimeout limits each request of a round.
	requestTimeout = time.Second
)

// Network is the peer transport.
type Network interface {
	// RoundTrip returns the measured round-trip time, or false if there is no working connection.
	RoundTrip(server string) (time.Duration, bool)
	// ShortestRoundTrip is like RoundTrip, but returns the shortest of the recent pings.
	ShortestRoundTrip(server string) (time.Duration, bool)
	// IsBusy reports whether the cores of this node or of the server are saturated.
	IsBusy(server string) bool
	// FetchHealth returns a peer's report. It connects if necessary, and never uses a relay.
	FetchHealth(ctx context.Context, server string) (*placement.Health, error)
}

// Links distinguishes a cut link from a failed node. If this node cannot connect to a peer, it asks other peers whether they
// can. One that can is a witness, and also serves as a relay. While all links work and the control group has a
// leader, it sends nothing.
//
// The goroutine that calls Check owns peers, turn, detour and the counters. It publishes an immutable view after each round,
// which the other methods read without a lock.
type Links struct {
	network Network
	log     *slog.Logger

	peers      map[string]*peerLink // by server ID
	turn       int
	detour     string // a peer that followed the control group in the last round, while this node did not
	recovering int    // rounds until the node may lead again
	stranded   int    // consecutive rounds without the control group's leader

	view atomic.Pointer[linkView]
	// leaderlessSince is when rounds stopped finding the control group's leader, here or at a peer. It is nil if they do.
	leaderlessSince atomic.Pointer[time.Time]
}

// peerLink is the history of the link to one peer.
type peerLink struct {
	node      placement.Node
	up        bool
	trips     []time.Duration // the latest samples on the current connection
	shortest  []time.Duration // likewise, of ShortestRoundTrip
	witness   string
	witnessed int // consecutive rounds
	// distant replaces the shortest sample for the next distantFor rounds. Reads wait for leaders that are so far away,
	// so those must leave soon and not return early.
	distant    time.Duration
	distantFor int
}

// linkView is the result of a round.
type linkView struct {
	links         map[placement.Server]placement.Link
	relays        map[string]string // witnesses of cut links, by server ID
	distances     map[string]time.Duration
	cut, stranded bool
}

// NewLinks returns a Links that knows of no peer yet.
func NewLinks(network Network, log *slog.Logger) *Links {
	l := &Links{network: network, log: log}
	l.view.Store(&linkView{})
	return l
}

// Check runs one round. followsControl reports whether this node knows a leader of the control group.
func (l *Links) Check(ctx context.Context, peers []placement.Node, followsControl bool) {
	began := time.Now()
	l.track(peers)
	down := l.measure()
	l.fetch(ctx, down) // reconnects
	var reports map[string]*placement.Health
	if len(down) > 0 || !followsControl {
		reports = l.fetch(ctx, l.witnesses())
	}
	l.noteLeader(began, followsControl, reports)
	view := &linkView{links: map[placement.Server]placement.Link{}, relays: map[string]string{}}
	view.distances = l.shortestByCentre()
	l.recovering = max(l.recovering-1, 0)
	othersFollow := false
	for server, p := range l.peers {
		link := l.update(server, p, reports)
		view.links[p.node.Server()] = link
		if link.State != placement.LinkCut {
			continue
		}
		view.relays[server] = p.witness
		othersFollow = othersFollow || reports[p.witness].FollowsControl
		if p.node.State != placement.Joining { // a misconfigured new node must not move the leaders
			l.recovering = recoversAfter
		}
	}
	l.stranded++
	if followsControl || !othersFollow {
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

// witnesses returns the connected peers to ask in this round.
func (l *Links) witnesses() (ask []string) {
	var connected []string
	for _, server := range slices.Sorted(maps.Keys(l.peers)) {
		if p := l.peers[server]; p.up {
			connected = append(connected, server)
		} else if p.witness != "" {
			ask = append(ask, p.witness)
		}
	}
	if l.detour != "" {
		ask = append(ask, l.detour)
	}
	if l.leaderlessSince.Load() != nil { // the rotation might find a detour too late
		ask = append(ask, connected...)
	}
	for range min(newWitnesses, len(connected)) {
		l.turn++
		ask = append(ask, connected[l.turn%len(connected)])
	}
	slices.Sort(ask)
	return slices.Compact(ask)
}

// fetch requests the reports of servers concurrently, and returns those that arrive.
func (l *Links) fetch(ctx context.Context, servers []string) map[string]*placement.Health {
	if len(servers) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reports := map[string]*placement.Health{}
	var mu sync.Mutex
	var fetching sync.WaitGroup
	for _, server := range servers {
		fetching.Go(func() {
			if report, err := l.network.FetchHealth(ctx, server); err == nil {
				mu.Lock()
				defer mu.Unlock()
				reports[server] = report
			}
		})
	}
	fetching.Wait()
	return reports
}

// update records the result of the round for one peer, and returns the state of its link.
func (l *Links) update(server string, p *peerLink, reports map[string]*placement.Health) placement.Link {
	wasCut := p.witnessed >= cutAfter
	_, p.up = l.network.RoundTrip(server)
	if !reports[p.witness].Reaches(p.node.Server()) {
		p.witness = ""
		for witness, report := range reports {
			if report.Reaches(p.node.Server()) {
				p.witness = witness
			}
		}
	}
	p.witnessed++
	if p.up || p.witness == "" {
		p.witness, p.witnessed = "", 0
	}
	switch {
	case p.witnessed >= cutAfter:
		if !wasCut {
			l.log.Warn("the link to a running node is cut; relaying requests", "peer", p.node.ID, "relay", p.witness)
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

// Relay returns a peer that reaches a server to which the link is cut, or "" if the link is not cut.
func (l *Links) Relay(server string) string {
	relay := l.view.Load().relays[server]
	if relay == "" {
		return ""
	}
	if _, up := l.network.RoundTrip(server); up {
		return ""
	}
	return relay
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

// noteLeader records whether a round has found the control group's leader. A peer reports only the leader that it follows
// itself, so nodes that are cut off together cannot vouch for each other.
func (l *Links) noteLeader(began time.Time, followsControl bool, reports map[string]*placement.Health) {
	l.detour = ""
	for server, report := range reports {
		if report.FollowsControl && !followsControl {
			l.detour = max(l.detour, server)
		}
	}
	if followsControl || l.detour != "" {
		l.leaderlessSince.Store(nil)
	} else {
		l.leaderlessSince.CompareAndSwap(nil, &began)
	}
}

var errCutOff = errors.New("the node reaches no leader of the control group")

// CheckMajority returns an error if, for longer than an election takes, the node has reached the control group's leader
// neither directly nor through a peer. That applies to all nodes if the group has no majority. It sends nothing.
func (l *Links) CheckMajority() error {
	if since := l.leaderlessSince.Load(); since != nil && time.Since(*since) >= cutOffAfter {
		return errCutOff
	}
	return nil
}
