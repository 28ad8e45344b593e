package shard

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/reach"
	"vertebra/consensus/pacing"
)

const (
	// surveyPause is the pause between two requests to one node, early in an incident.
	surveyPause = 15 * time.Millisecond
	// surveyTime is how long a shard stays in the survey.
	surveyTime = 500 * time.Millisecond
)

// silenceRequest asks a node about its replicas of some shards, and its contact with some servers.
type silenceRequest struct {
	Shards  []base.ShardID `json:"shards"`
	Servers []string       `json:"servers"`
}

// silenceReport is the response to a silenceRequest. It omits the shards of which the node has no replica.
type silenceReport struct {
	Shards  map[base.ShardID]replicaReport `json:"shards"`
	Servers map[string]contactReport       `json:"servers"`
	// asked and received are when the report was requested and when it arrived, on the requester's clock.
	asked, received time.Time
}

// replicaReport is a replica's part in an election.
type replicaReport struct {
	Term   uint64 `json:"term"`
	Leader string `json:"leader,omitempty"`
	// Last is the index of its last log entry.
	Last     uint64 `json:"last"`
	MayStand bool   `json:"mayStand,omitempty"`
}

// voter returns the report as a part of a ballot.
func (r replicaReport) voter(doubts bool, rank uint64) reach.Voter {
	return reach.Voter{Term: r.Term, Last: r.Last, MayStand: r.MayStand, Doubts: doubts, Rank: rank}
}

// contactReport is a node's contact with a server.
type contactReport struct {
	Doubts bool `json:"doubts,omitempty"`
	// Ignored means that the server does not respond to the node, even if the node hears it.
	Ignored bool `json:"ignored,omitempty"`
	// Erratic means that the server has lately been silent.
	Erratic bool `json:"erratic,omitempty"`
	// Unsteady means that the node would object to the server's leases.
	Unsteady bool `json:"unsteady,omitempty"`
	// If set, Silence is the time since the node last heard the server. A node of the previous release omits it.
	Silence time.Duration `json:"silence,omitempty"`
}

// link returns the report as an opinion of a link.
func (c contactReport) link() reach.Link {
	return reach.Link{Doubted: c.Doubts || c.Ignored, Erratic: c.Erratic, Unsteady: c.Unsteady}
}

// contactWith returns this node's contact with a server.
func (f *failover) contactWith(server string) contactReport {
	_, connected := f.host.Peers.RoundTrip(server)
	return contactReport{
		Doubts:   f.doubts(server),
		Ignored:  !connected || f.unresponsive(server) >= -reach.DoubtLead,
		Erratic:  f.isErratic(server),
		Unsteady: f.host.LeasePeers.IsUnsteady(raft.ServerID(server)),
		Silence:  max(f.host.Peers.Contact(server).Silence, 1),
	}
}

// HandleSilence handles CallSilence.
func (t *Table) HandleSilence(body []byte) ([]byte, error) {
	return rpc.HandleJSON(body, func(req silenceRequest) (silenceReport, error) {
		report := silenceReport{Shards: map[base.ShardID]replicaReport{}, Servers: map[string]contactReport{}}
		for _, id := range req.Shards {
			if r := t.ShardByID(id).Running(); r != nil {
				report.Shards[id] = r.electionReport()
			}
		}
		for _, server := range req.Servers {
			report.Servers[server] = t.Host.failover.contactWith(server)
		}
		return report, nil
	})
}

// electionReport returns the replica's part in an election.
func (r *Replica) electionReport() replicaReport {
	g := r.Group()
	report := replicaReport{Term: g.Term(), Last: g.LastIndex()}
	report.Leader, _ = g.Leader()
	report.MayStand = r.mayStandAfter(leaderTerm{report.Leader, report.Term})
	return report
}

// mayStandAfter reports whether the replica may succeed a leader. A triggered election skips the pre-vote, in which
// voters check the candidate for divergence, so its log must have been compared with that leader's.
func (r *Replica) mayStandAfter(leader leaderTerm) bool {
	met := r.asFollower.met.Load()
	compared := met != nil && *met == leader
	unfit := r.IsStuck() || !r.CaughtUp() || r.Host.Disk.IsReadOnly() || r.Host.ReadLeases.IsRetiring()
	return compared && !unfit
}

// survey polls the voters of the shards that have a silent member. Each node gets one request at a time, for all its
// shards, from a goroutine of its own, so that a silent node delays no other's report.
type survey struct {
	host *Host

	mu     sync.Mutex
	shards map[*Shard]surveyedShard
	// reports has an entry for each node that is being polled, which is nil until the node responds.
	reports map[string]*silenceReport
}

// surveyedShard is a shard in the survey.
type surveyedShard struct {
	until time.Time
	// voters are asked about the silent members.
	voters, silent []string
}

// add polls a shard's voters about some of its members for the next surveyTime, and returns the voters.
func (v *survey) add(s *Shard, silent ...string) (voters []string) {
	entry := surveyedShard{until: v.host.Clock.Base.Now().Add(surveyTime), silent: silent}
	if r := s.Running(); r != nil {
		for _, server := range r.Group().Membership.Members().Servers {
			if server.Suffrage == raft.Voter {
				entry.voters = append(entry.voters, string(server.ID))
			}
		}
	} else {
		for _, replica := range s.RemoteReplicas() { // any of them can name the leader
			entry.voters = append(entry.voters, replica.Server)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.shards[s] = entry
	for _, voter := range entry.voters {
		if _, polled := v.reports[voter]; !polled && voter != v.host.Server {
			v.reports[voter] = nil
			v.host.Background.Run(func() { v.poll(voter) })
		}
	}
	return slices.Clone(entry.voters)
}

// recent returns a node's latest report, or nil if that is older than [reach.ReportLife]. The caller must not
// modify it.
func (v *survey) recent(server string) *silenceReport {
	v.mu.Lock()
	report := v.reports[server]
	v.mu.Unlock()
	if report == nil || v.host.Clock.Base.Now().Sub(report.received) > reach.ReportLife {
		return nil
	}
	return report
}

// poll requests reports from a node for as long as one of its shards is in the survey.
func (v *survey) poll(server string) {
	for {
		req := v.nextRequest(server)
		if len(req.Shards) == 0 {
			return
		}
		v.fetch(server, req)
		if !v.pause() {
			return
		}
	}
}

// pause waits for a tick, or only for surveyPause once an incident is urgent. It returns false if the node closes.
func (v *survey) pause() bool {
	for range Tick / surveyPause {
		if !pacing.SleepOn(v.host.Background.Ctx, v.host.Clock.Base, surveyPause) {
			return false
		}
		if v.host.failover.verdict().urgent {
			break
		}
	}
	return true
}

// nextRequest returns the request for a node. If that names no shard, it ends the polling.
func (v *survey) nextRequest(server string) (req silenceRequest) {
	now := v.host.Clock.Base.Now()
	v.mu.Lock()
	defer v.mu.Unlock()
	for s, entry := range v.shards {
		if now.After(entry.until) {
			delete(v.shards, s)
		} else if slices.Contains(entry.voters, server) {
			req.Shards = append(req.Shards, s.ID)
			req.Servers = append(req.Servers, entry.silent...)
		}
	}
	if len(req.Shards) == 0 {
		delete(v.reports, server)
	}
	slices.Sort(req.Servers)
	req.Servers = slices.Compact(req.Servers)
	return req
}

// fetch stores a node's report, if it responds.
func (v *survey) fetch(server string, req silenceRequest) {
	ctx, cancel := context.WithTimeout(v.host.Background.Ctx, surveyTime)
	defer cancel()
	report, err := v.ask(ctx, server, req)
	if err != nil {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.reports[server] = report
}

// ask returns a node's report, and records which of the servers it hears.
func (v *survey) ask(ctx context.Context, witness string, req silenceRequest) (*silenceReport, error) {
	report := &silenceReport{asked: v.host.Clock.Base.Now()}
	if err := v.host.CallJSON(ctx, witness, rpc.CallSilence, req, report); err != nil {
		return nil, err
	}
	report.received = v.host.Clock.Base.Now()
	for server, contact := range report.Servers {
		v.host.failover.routes.NoteReport(v.host.Uptime(report.received), witness, server, !contact.Doubts && !contact.Ignored)
	}
	return report, nil
}

// AskWitness asks a peer which of some servers it hears, which may change their routes. It reports whether that peer
// knows a leader of the control group. It connects if necessary, and never uses a relay.
func (h *Host) AskWitness(ctx context.Context, witness string, servers []string) (followsControl bool, err error) {
	report, err := h.failover.survey.ask(ctx, witness, silenceRequest{Shards: []base.ShardID{0}, Servers: servers})
	if err != nil {
		return false, err
	}
	return report.Shards[0].Leader != "", nil
}
