package shard

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard/lease"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/storage/record"
)

// voter makes a node's promises, for all its shards. They belong to the node, because they must outlive a replica that
// is erased.
type voter struct {
	clock Clock

	mu sync.Mutex
	// started is when the first replica joined its group. It stays zero on a standalone node.
	started time.Time
	shards  map[base.ShardID]*shardPromises
}

// shardPromises is a voter's state for one shard.
type shardPromises struct {
	lease.Promises
	refusals leasepolicy.Refusals
}

// start must be called before a replica joins a group over the network.
func (v *voter) start() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.started.IsZero() {
		v.started = v.clock.Now()
	}
}

// of returns a shard's state. The caller must hold v.mu.
func (v *voter) of(id base.ShardID) *shardPromises {
	if v.shards[id] == nil {
		v.shards[id] = &shardPromises{Promises: lease.Promises{Started: v.started}}
	}
	return v.shards[id]
}

// holders returns the servers that have a promise for a shard.
func (v *voter) holders(id base.ShardID) lease.Holders {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.of(id).Holders(v.clock.Now())
}

// heed records the objections of a shard's leader.
func (v *voter) heed(id base.ShardID, objections []leasepolicy.Objection) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.of(id).refusals.Note(objections, v.clock.Now())
}

// promise returns the floor of a new promise, or 0 if it makes none. withdrawn means that the leader's objection has
// just taken effect.
func (v *voter) promise(r *Replica, to raft.ServerID) (floor uint64, withdrawn bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p, now := v.of(r.ID), v.clock.Now()
	if refuses, first := p.refusals.Refuses(to, now); refuses {
		return 0, first
	}
	log := leaseLog(r)
	log.Last = r.Group().LastIndex()
	floor, _ = p.Make(to, log, now) // a log that has members is not empty
	return floor, false
}

// hasMetLeader reports whether a replica has led or caught up since it was opened. Until then it may run on an old copy
// of its disk, whose floors would be too low.
func hasMetLeader(r *Replica) bool { return r.asFollower.freshAt.Load() != nil || r.Established() }

// HandlePromise handles CallPromise. For each shard it returns a floor, or 0 for a refusal. The node's [Kernel] mark
// follows, if it has one.
func (t *Table) HandlePromise(from raft.ServerID, body []byte) ([]byte, error) {
	return rpc.HandleJSON(body, func(ids []base.ShardID) ([]uint64, error) {
		floors := t.promiseEach(from, ids)
		if kernel := t.Host.pauses.machine.Kernel; kernel != nil {
			return append(floors, kernel.Mark()), nil
		}
		return floors, nil
	})
}

// promiseEach makes a promise to a server for each of some shards, and returns their floors.
func (t *Table) promiseEach(to raft.ServerID, ids []base.ShardID) []uint64 {
	floors := make([]uint64, len(ids), len(ids)+1)
	roundTrip, _ := t.Host.Peers.ShortestRoundTrip(string(to))
	if !t.Host.ReadLeases.Honoured() || roundTrip > leasepolicy.MaxRoundTrip {
		return floors
	}
	// Its successor's first write would otherwise wait for an objection, and then for the promises made meanwhile.
	if t.Host.failover.isDeposed(string(to)) {
		return floors
	}
	for i, id := range ids {
		r := t.ShardByID(id).Running()
		if r == nil || !hasMetLeader(r) {
			continue
		}
		var withdrawn bool
		floors[i], withdrawn = t.Host.voter.promise(r, to)
		r.AsLeader.Gate.noteRequest(to, withdrawn)
	}
	return floors
}

// AppendHolders appends a group's holders to an acknowledgement. An empty name stands for unknown holders.
func (h *Host) AppendHolders(b []byte, group uint32) []byte {
	holders := h.voter.holders(base.ShardID(group))
	if holders.Unknown {
		b = record.AppendBytes(b, "")
	}
	for _, server := range holders.Servers {
		b = record.AppendBytes(b, string(server))
	}
	return b
}

// decodeHolders decodes the result of [Host.AppendHolders]. A malformed list excuses no server.
func decodeHolders(b []byte) (holders lease.Holders) {
	d := record.Decoder{Rest: b}
	for len(d.Rest) > 0 {
		server := raft.ServerID(d.Bytes())
		if d.Bad || server == "" {
			return lease.Holders{Unknown: true}
		}
		holders.Servers = append(holders.Servers, server)
	}
	return holders
}
