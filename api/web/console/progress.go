package console

import (
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/api/web"
	"vertebra/cluster/placement"
)

// attempt is the result of a confirmed change. It is the zero value if the change was not sent.
type attempt struct {
	Title string
	placement.Intent
	// NewShard is the shard that a split creates.
	NewShard placement.ShardID
	// Cancelled is the ID of the move that a cancellation ends.
	Cancelled uint64
	Response  web.Response
	// At is the cluster's time just before the change.
	At time.Time
	// seenFinished is set once a status has shown the change's result.
	seenFinished *atomic.Bool
}

// statusDelay is how much older than an accepted change a status can be.
const statusDelay = 15 * time.Second

// progress says how far an accepted change has come.
type progress struct {
	Title    string
	At       time.Time
	Finished bool
	// Superseded is set if the change is over, but the cluster does not have its result.
	Superseded bool
	// If set, Next is the operator's next step, and Command does it.
	Next, Command string
}

// progressIn judges a change by its result in a status. The absence of a move proves nothing, because the status may be
// older than the change.
func (a attempt) progressIn(r *http.Request, s placement.Status) *progress {
	p := &progress{Title: a.Title, At: a.At, Finished: true}
	exists := func(id placement.ShardID) bool {
		return slices.ContainsFunc(s.Shards, func(one placement.ShardStatus) bool { return one.ID == id })
	}
	holds := func(node string) bool {
		return slices.ContainsFunc(s.ShardsOf(node), func(one placement.ShardStatus) bool { return one.ID == a.Shard })
	}
	all := func(done func(placement.NodeStatus) bool) bool {
		return !slices.ContainsFunc(s.Members(), func(n placement.NodeStatus) bool {
			concerned := n.ID == a.Node || a.DataCentre != "" && n.DataCentre == a.DataCentre
			return concerned && !done(n)
		})
	}
	// A short-lived result may fall between two updates of the page.
	isOld := s.At.Sub(a.At) > statusDelay
	p.Superseded = isOld && s.Settled
	switch a.Verb {
	case "split":
		splitting := slices.ContainsFunc(s.Splits, func(one placement.SplitStatus) bool { return one.New == a.NewShard })
		p.Finished = exists(a.NewShard) && !splitting
	case "merge":
		p.Finished = !exists(a.Shard) || !exists(a.With)
	case "move":
		moving := slices.ContainsFunc(s.Moves, func(one placement.MoveStatus) bool { return one.Move.Shard == a.Shard })
		hasLeft := a.From == "" || a.Shard == 0 || !holds(a.From) // every node keeps a replica of the control group
		p.Finished = !moving && hasLeft && (a.To == "" || holds(a.To))
	case "cancel":
		p.Finished = !slices.ContainsFunc(s.Moves, func(one placement.MoveStatus) bool { return one.ID == a.Cancelled })
	case "add":
		hasSettled := s.Settled || a.seenFinished.Load() // later moves have other causes
		p.Finished = hasSettled && all(func(n placement.NodeStatus) bool { return n.State == placement.Active })
	case "drain":
		p.Finished = all(func(n placement.NodeStatus) bool { return isDrained(s, n) })
		draining := all(func(n placement.NodeStatus) bool { return n.State != placement.Active })
		p.Superseded = isOld && !draining
		what := web.Quote(a.Node)
		if a.DataCentre != "" {
			what = "--dc " + web.Quote(a.DataCentre)
		}
		p.Next, p.Command = "You can stop it for repairs and add it again later, or remove it for good:", command(r, "vertebra cluster remove "+what)
	}
	if p.Finished {
		a.seenFinished.Store(true)
		p.Superseded = false
	} else if a.seenFinished.Load() {
		p.Superseded = true
	}
	return p
}

// isDrained reports whether a draining node has given up all its replicas, other than its copy of the control group.
func isDrained(s placement.Status, n placement.NodeStatus) bool {
	holdsData := slices.ContainsFunc(s.ShardsOf(n.ID), func(one placement.ShardStatus) bool { return one.ID != 0 })
	return n.State == placement.Draining && n.Votes == 0 && !holdsData
}

// isHandingOver reports whether a problem is only the election that follows the move of a leader's replica.
func isHandingOver(s placement.Status, p placement.Problem) bool {
	return p.Severity == placement.Outage && len(p.Shards) > 0 && !slices.ContainsFunc(s.Shards, func(one placement.ShardStatus) bool {
		moving := slices.ContainsFunc(s.Moves, func(m placement.MoveStatus) bool { return m.Move.Shard == one.ID })
		electing := moving && one.Leader == "" && one.Alive == one.Voters()
		return slices.Contains(p.Shards, one.ID) && !electing
	})
}
