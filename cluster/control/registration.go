package control

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// registration groups the methods that register this node with the control group and detect its removal.
type registration struct{ control *Control }

// tryRegister makes one attempt to register and reports whether it succeeded.
func (g registration) tryRegister(ctx context.Context) bool {
	registering, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	return g.register(registering) == nil
}

// wasRemoved reports whether this node was removed without being notified. A removed node receives no control group
// log, so a node that sees no leader must check with its peers.
func (g registration) wasRemoved(ctx context.Context) bool {
	asking, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	return g.control.Table.ShardByID(0).Follows("") && errors.Is(g.checkMembership(asking), ErrRemoved)
}

// checkMembership returns ErrRemoved if this node has been removed, for example while it was down.
func (g registration) checkMembership(ctx context.Context) error {
	key := nodeKey(g.control.identity.Node)
	v, err := g.control.Table.View(ctx, key.Subject, shard.Freshness{}) // the local replica of a removed node is stale
	if err != nil {
		return cmp.Or(g.askAdmitted(ctx), err)
	}
	defer v.Close()
	var self placement.Node
	found, known, err := v.Get(key)
	if known {
		self, err = placement.DecodeNode(found.Body)
	}
	if err != nil {
		return err
	}
	if g.control.isRemoved(self) {
		return ErrRemoved
	}
	if err := g.control.Table.AwaitControl(ctx); err != nil {
		return err
	}
	if !g.control.Directory.Load().Stored {
		return shard.Retry(shard.ErrUnavailable, time.Second)
	}
	return nil
}

// askAdmitted sends a join request to a gossip peer and returns ErrRemoved if it is rejected for that reason. This is
// the fallback for a node that knows no live member of the control group, such as one removed soon after joining. A
// bootstrap node without a cluster ID skips it, because the peer might belong to another cluster and admit it.
func (g registration) askAdmitted(ctx context.Context) error {
	if len(g.control.Table.ShardByID(0).RemoteReplicas()) > 0 || g.control.formed.Cluster == 0 && len(g.control.formed.Founders) > 0 {
		return nil
	}
	for _, server := range g.control.Connections.Others() {
		var answer joinResponse
		if err := g.control.Host.CallJSON(ctx, server, shard.CallJoin, joinRequest{g.control.self(placement.Joining), g.control.config.Knows}, &answer); err != nil {
			continue
		}
		if answer.Refused == refusedRemoved {
			return ErrRemoved
		}
		return nil
	}
	return nil
}

// register stores this node's current version, lease setting and addresses in the control group.
func (g registration) register(ctx context.Context) error {
	err := g.checkMembership(ctx)
	if err == nil {
		// This fails with ErrTooOld if the release does not support the cluster version.
		id := g.control.identity.Node
		_, err = g.control.Table.Update(ctx, versionKey(id).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
			err = Versions{g.control}.register(&m, v)
			return m, err
		})
	}
	if errors.Is(err, ErrRemoved) || errors.Is(err, ErrTooOld) {
		g.control.Fail(err)
		return nil
	}
	if err != nil || g.control.config.Network == nil {
		return err
	}
	if err := g.storeLeaseSetting(ctx); err != nil {
		return err
	}
	if err := g.learnCluster(ctx); err != nil {
		return err
	}
	return g.control.setRecord(ctx, nodeKey(g.control.identity.Node), func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, nil // storeFirst creates the record
		}
		was, err := placement.DecodeNode(old)
		if err != nil {
			return nil, err
		}
		next := g.control.self(was.State)
		next.Since, next.Capacity = was.Since, was.Capacity
		if was.Incarnation != next.Incarnation || was == next {
			return nil, nil
		}
		return placement.EncodeNode(next)
	})
}

// learnCluster reads the cluster ID, which gossip uses to reject foreign nodes. It creates the ID if there is none,
// which also covers clusters formed by older releases.
func (g registration) learnCluster(ctx context.Context) error {
	formed := g.control.formed
	if formed.Cluster != 0 {
		return nil
	}
	made := rand.Uint64() | 1 // never 0
	err := g.control.setRecord(ctx, ClusterIDKey(), func(old []byte) (_ []byte, err error) {
		if old != nil {
			formed.Cluster, err = strconv.ParseUint(string(old), 16, 64)
			return nil, err
		}
		formed.Cluster = made
		return strconv.AppendUint(nil, made, 16), nil
	})
	if err != nil {
		return err
	}
	if err := startup(g).saveFormation(formed); err != nil {
		return err
	}
	g.control.formed.Cluster = formed.Cluster // only this goroutine reads the field
	g.control.Connections.Gossip.SetCluster(formed.Cluster)
	return nil
}

// storeLeaseSetting stores whether this node honours read leases, then waits until all earlier control group writes are
// visible locally.
func (g registration) storeLeaseSetting(ctx context.Context) error {
	if g.leasesAreDue() {
		g.control.Host.ReadLeases.Honour() // before any other node can rely on it
	}
	heeds := g.control.Host.ReadLeases.Honoured()
	err := g.control.setRecord(ctx, controlKey("read-leases/"+g.control.identity.Node), func(old []byte) ([]byte, error) {
		switch said := string(old) == "on"; {
		case said == heeds:
			return nil, nil
		case heeds:
			return []byte("on"), nil
		}
		return []byte("off"), nil
	})
	if err == nil {
		err = g.control.Table.AwaitControl(ctx)
	}
	g.control.registered.Store(err == nil)
	return err
}
