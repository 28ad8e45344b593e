package consensus

import (
	"errors"

	"github.com/hashicorp/raft"

	"vertebra/consensus/pacing"
)

// followerTimeouts is the number of heartbeat timeouts after which every follower has noticed that it has no leader.
const followerTimeouts = 3

// onQuorumLost is called on raft's main loop just before a leader steps down for lack of a majority.
func (g *Group) onQuorumLost() {
	if g.running.Load() == nil || g.ctx.Err() != nil {
		return
	}
	term := g.Term()
	g.config.Logger.Warn("stepping down as leader because no majority has responded",
		"term", term, "within", g.config.HeartbeatTimeout)
	g.tasks.Go(func() { g.standAgain(term) })
}

// promptRounds is how often in a row a majority must respond promptly before a node stands again.
const promptRounds = 3

// standAgain starts an election once a majority responds reliably and is still in the term that this node led. Those
// voters hear from the node, so they would not replace it before raft's timers fire. No log is ahead of its own.
func (g *Group) standAgain(term uint64) {
	clock, timeout := g.config.Clock, g.config.HeartbeatTimeout
	end := clock.Now().Add(followerTimeouts * timeout)
	prompt := 0
	for clock.Now().Before(end) && pacing.SleepOn(g.ctx, clock, timeout/30) {
		asked := clock.Now()
		_, err := g.Leadership.confirmTerm(term)
		if errors.Is(err, ErrNotConfirmed) {
			continue
		}
		// One response gets through a sick link too, and the voters would do better to elect one of themselves.
		prompt++
		if clock.Now().Sub(asked) > timeout/2 {
			prompt = 0
		}
		if err == nil && prompt < promptRounds {
			continue
		}
		if err == nil && g.raft.State() != raft.Leader {
			_ = g.Membership.TriggerElection(g.ctx, g.config.ServerID) // raft's timers are the fallback
		}
		return
	}
}
