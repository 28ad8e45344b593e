package jobs

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// passedKey is the key of the control group's record of the members that a shard's collection has passed.
func passedKey(id base.ShardID) record.Key {
	return record.Key{Subject: record.Subject(fmt.Sprint(record.ControlPrefix, "passed-members/", id)), Table: record.Settings}
}

// collectionLimit returns how far a leader's members allow it to collect. It records the members that it passes before
// it relies on that, so that the decision outlasts this leader.
func (a *Supervisor) collectionLimit(ctx context.Context, r *shard.Replica, since time.Time) (shard.CollectionLimit, error) {
	ctx, cancel := context.WithTimeout(ctx, shard.LeaderTimeout)
	defer cancel()
	passed, err := a.passedMembers(ctx, r.ID)
	if err != nil {
		return shard.CollectionLimit{}, err
	}
	limit := r.CollectionLimit(ctx, passed, since)
	if slices.Equal(limit.Passed, passed) {
		return limit, nil
	}
	if len(limit.Passed) > len(passed) {
		a.Host.Log.Info("garbage collection no longer waits for a replica that needs a copy", "shard", r.ID, "replicas", limit.Passed)
	}
	return limit, a.setPassedMembers(ctx, r.ID, limit.Passed)
}

// passedMembers reads the members that a shard's collection has passed. The local copy suffices: an outdated list only
// makes one round wait for a member, or ask it again.
func (a *Supervisor) passedMembers(ctx context.Context, id base.ShardID) (passed []raft.ServerID, err error) {
	key := passedKey(id)
	view, err := a.View(ctx, key.Subject, base.Freshness{Level: base.Positioned})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	stored, found, err := view.Get(key)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, nil
	}
	return passed, json.Unmarshal(stored.Body, &passed)
}

// setPassedMembers replaces the list of the members that a shard's collection has passed.
func (a *Supervisor) setPassedMembers(ctx context.Context, id base.ShardID, passed []raft.ServerID) error {
	key := passedKey(id)
	body, err := json.Marshal(passed)
	if err != nil {
		return err
	}
	_, err = a.Update(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, _, err := v.Get(key)
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: old.Version}},
			Writes: []record.Write{{Key: key, Version: old.Version + 1, Body: body}},
		}, err
	})
	return err
}

// collectionWait describes garbage that would have been collected but for a member.
type collectionWait struct {
	node  string
	since time.Time
}

// waitFor returns the wait that a member's limit has caused, or nil.
func (c *collector) waitFor(limit shard.CollectionLimit, now time.Time) *collectionWait {
	if len(c.marks) == 0 || c.marks[0].index <= limit.Floor {
		return nil
	}
	due := c.marks[0].at.Add(collectAfter)
	server, err := placement.ParseServer(string(limit.Member))
	if err != nil || due.After(now) {
		return nil
	}
	return &collectionWait{node: server.Node, since: due}
}

// nodeWait sums up the shards that a node leads, and whose collection waits for one other node.
type nodeWait struct {
	shards  []placement.ShardID
	longest time.Duration
}

// collectionWaits returns the waits of the shards that this node leads, by the node for which they wait.
func collectionWaits(shards []*shard.Shard) map[string]nodeWait {
	waits := map[string]nodeWait{}
	for _, s := range shards {
		r := s.LocalLeader()
		if r == nil {
			continue
		}
		if wait := Of(r).collectionWait.Load(); wait != nil {
			waits[wait.node] = nodeWait{
				shards:  append(waits[wait.node].shards, placement.ShardID(s.ID)),
				longest: max(waits[wait.node].longest, r.Clock.Base.Now().Sub(wait.since)),
			}
		}
	}
	return waits
}

// collectionNoteAfter is how long collection must have waited before the status says so. It exceeds a restart.
const collectionNoteAfter = time.Minute

// CollectionNotices returns a note for each node for which garbage collection has been waiting.
func (a *Supervisor) CollectionNotices() (notices []placement.Problem) {
	waits := collectionWaits(a.Shards())
	for _, node := range slices.Sorted(maps.Keys(waits)) {
		if wait := waits[node]; wait.longest >= collectionNoteAfter {
			notices = append(notices, placement.Problem{Severity: placement.Note, Shards: wait.shards, Text: fmt.Sprintf(
				"its garbage collection has waited %v for %s, which can still catch up: deleted data stays until then",
				wait.longest.Truncate(time.Minute), node)})
		}
	}
	return notices
}

var collectionWaitMetric = prometheus.NewDesc("vertebra_cluster_collection_wait_seconds",
	"How long garbage collection in the shards that this node leads has waited for another node's replicas.",
	[]string{"peer"}, nil)

// collectWaitMetrics exports the waits. A node for which nothing waits has no series.
func collectWaitMetrics(to chan<- prometheus.Metric, shards []*shard.Shard) {
	for node, wait := range collectionWaits(shards) {
		to <- prometheus.MustNewConstMetric(collectionWaitMetric, prometheus.GaugeValue, wait.longest.Seconds(), node)
	}
}
