package node

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"vertebra/cluster/placement"
	"vertebra/consensus/pacing"
)

const (
	// stopPollInterval is the interval between two checks of whether the node can stop.
	stopPollInterval = time.Second
	// stopDespiteOutage is how long a shard must have been without a majority before the node stops regardless. The
	// delay distinguishes an outage from a status to which another node was slow to respond.
	stopDespiteOutage = 30 * time.Second
)

// awaitSafeStop returns when no shard needs this node for its majority, or when the limit has passed. The node serves as
// usual meanwhile. It returns early with an error if the node fails.
func (r *Running) awaitSafeStop(ctx context.Context, limit time.Duration, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return unlessFailed(ctx, r.Failed, func(ctx context.Context) error {
		for lastNeeded, logged := time.Now(), ""; ; {
			status, err := r.Status(ctx)
			need, reason := stopNeedOf(status)
			if err != nil {
				need, reason = neededForMajority, err.Error()
			}
			if need == neededForMajority {
				lastNeeded = time.Now()
			}
			if need == notNeeded || time.Since(lastNeeded) >= stopDespiteOutage {
				return nil
			}
			if reason != logged {
				logged = reason
				log.Warn("not stopping yet, because a shard needs this node; a second signal kills it", "reason", reason)
			}
			if !pacing.Sleep(ctx, stopPollInterval) {
				log.Error("stop-wait has ended; stopping although a shard needs this node", "reason", reason)
				return nil
			}
		}
	})
}

// stopNeed says how much the shards depend on a node.
type stopNeed int

const (
	notNeeded stopNeed = iota
	// neededAfterOutage means that the shards that depend on the node have no majority even with it.
	neededAfterOutage
	neededForMajority
)

// stopNeedOf applies the verdict of cluster can-stop to the reporting node. It ignores the shards in which that node has
// no vote, and those with fewer than three voters, which can never spare one.
func stopNeedOf(s placement.Status) (need stopNeed, reason string) {
	verdict := s.CanStop(s.From)
	for _, shard := range s.Shards {
		votes := slices.ContainsFunc(shard.Replicas, func(r placement.ReplicaStatus) bool {
			return r.Node == s.From && r.Role == placement.Voter && !r.Former
		})
		switch {
		case !votes || shard.Voters() < placement.DefaultVoters || !slices.Contains(verdict.Shards, shard.ID):
		case shard.Alive > shard.Voters()/2:
			need = neededForMajority
		default:
			need = max(need, neededAfterOutage)
		}
	}
	return need, strings.Join(verdict.Reasons, "; ")
}
