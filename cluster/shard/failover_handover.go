package shard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/cluster/shard/reach"
	"vertebra/cluster/versions"
)

// Raft's messages are never relayed, so a member that a cut link separates from its leader receives no entries. Writes
// could continue once it had lost its lease, but its reads would then go to another data centre. The leader instead hands
// the shard over to a voter that reaches both. All of this is policy, and cannot make a read stale.

// surveyLead is how long before a holder is in doubt the voters are asked about it, so that their reports are there by then.
const surveyLead = 40 * time.Millisecond

// watchHolders hands a shard that this node leads over if that would save a member's lease. It returns how soon it needs
// to be called again.
func (w *leaderWatch) watchHolders(ctx context.Context, r *Replica) (soonest time.Duration) {
	soonest = Tick
	var quiet []string
	for _, member := range r.Group().Membership.Members().Servers {
		server := string(member.ID)
		if server == r.Server {
			continue
		}
		late := w.lateness(server)
		untilSurvey := -reach.DoubtLead - surveyLead - late
		switch {
		case untilSurvey >= Tick, late > incidentTime, !r.AsLeader.Gate.wantsLease(member.ID):
		case untilSurvey > 0:
			soonest = min(soonest, untilSurvey)
		default:
			quiet = append(quiet, server)
		}
	}
	if len(quiet) == 0 || !r.AsLeader.aroundCut.MayBegin(w.uptime()) {
		return soonest
	}
	w.doubtsHolder = true
	voters := w.survey.add(r.Shard, quiet...)
	slices.SortFunc(voters, func(a, b string) int { return cmp.Compare(rankOf(a, r.ID), rankOf(b, r.ID)) })
	for _, voter := range voters {
		for _, member := range quiet {
			if w.doubts(member) && w.hearsBetter(r, voter, member) {
				w.handOver(ctx, r, voter, member)
				return soonest
			}
		}
	}
	return soonest
}

// hearsBetter reports whether a voter could lead the shard, and still hears a member that this node does not.
func (w *leaderWatch) hearsBetter(r *Replica, voter, member string) bool {
	report := w.survey.recent(voter)
	if report == nil || voter == member || w.host.Peers.Loads()[voter].Slow {
		return false
	}
	of, contact := report.Shards[r.ID], report.Servers[member]
	if !of.MayStand || of.Term != r.Group().Term() || contact.Silence == 0 {
		return false
	}
	// The voter measured its silence after the request, so this errs towards a longer one.
	atVoter := contact.Silence + w.host.Clock.Base.Now().Sub(report.asked)
	return reach.ShowsCut(contact.link(), atVoter, w.host.Peers.Contact(member).Silence)
}

// handOver starts the transfer of a shard to a voter, for the sake of a member.
func (w *leaderWatch) handOver(ctx context.Context, r *Replica, voter, member string) {
	if !r.AsLeader.aroundCut.Begin(w.uptime()) {
		return
	}
	w.host.Background.Run(func() {
		defer r.AsLeader.aroundCut.End()
		ctx, cancel := context.WithTimeout(ctx, LeaderTimeout)
		defer cancel()
		log := r.Host.Log.With("shard", r.ID, "to", voter, "member", member)
		if err := r.TransferIfBetter(ctx, voter); err != nil {
			log.Info("leadership was not handed over", "error", err)
			return
		}
		log.Warn("transferred leadership because the link to a member is silent")
	})
}

// spares reports whether the leader keeps an objection back, because a hand-over may make it unnecessary. A node of the
// previous release reports no silence, so it would not be chosen.
func (r *Replica) spares(o leasepolicy.Objection) bool {
	h := r.Host
	if o.Entry == 0 || h.Places.Version() < versions.Release11 {
		return false
	}
	return r.AsLeader.aroundCut.Spares(h.failover.uptime(), h.Peers.Contact(string(o.Holder)).Silence)
}

// checkLinks rejects the target of an optional transfer if a member would be worse off under it. The leadership would
// otherwise return to a link that is still bad, and take that member's lease or be handed over again.
func (r *Replica) checkLinks(ctx context.Context, to string) error {
	f := &r.Host.failover
	// This node's own link to the target counts unless all its links are as bad, in which case it is at fault itself.
	isSteady := func(peer string) bool { return !f.isErratic(peer) }
	if !isSteady(to) && slices.ContainsFunc(r.Host.Peers.Others(), isSteady) {
		return fmt.Errorf("%w: %s has lately been silent", base.ErrStep, nodeOf(to))
	}
	var reached []string
	for _, member := range r.Group().Membership.Members().Servers {
		server := string(member.ID)
		if server != r.Server && server != to && !f.contactWith(server).link().IsPoor() {
			reached = append(reached, server)
		}
	}
	if len(reached) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	report, err := f.survey.ask(ctx, to, silenceRequest{Servers: reached})
	if err != nil {
		return fmt.Errorf("%w: %s does not respond", base.ErrStep, nodeOf(to))
	}
	for _, server := range reached {
		if report.Servers[server].link().IsPoor() {
			return fmt.Errorf("%w: %s has a poor link to %s", base.ErrStep, nodeOf(to), nodeOf(server))
		}
	}
	return nil
}

// nodeOf returns the ID of a server's node, for a message.
func nodeOf(server string) string {
	parsed, err := placement.ParseServer(server)
	if err != nil {
		return server
	}
	return parsed.Node
}
