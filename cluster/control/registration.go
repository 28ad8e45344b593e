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

// registration is how the control group gets to know this node, and the node whether it still belongs to it.
type registration struct{ *Control }

// registerSoon registers the node once the control group can be asked.
func (g registration) registerSoon(ctx context.Context) bool {
	registering, cancel := context.WithTimeout(ctx, planPatience)
	defer cancel()
	return g.register(registering) == nil
}

// isForgotten reports whether this node was removed and did not hear of it: a removed node gets no log
// of the control group any more, so one that hears no leader of it has to ask.
func (g registration) isForgotten(ctx context.Context) bool {
	asking, cancel := context.WithTimeout(ctx, planPatience)
	defer cancel()
	return g.Numbered(0).Follows("") && errors.Is(g.belongs(asking), ErrRemoved)
}

// belongs asks the others whether this node still belongs to them: while it was away it may have been
// removed. It returns ErrRemoved then.
func (g registration) belongs(ctx context.Context) error {
	key := nodeKey(g.identity.Node)
	v, err := g.View(ctx, key.Subject, shard.Freshness{}) // the log of the control group does not reach a removed node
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
	if g.isRemoved(self) {
		return ErrRemoved
	}
	if err := g.AwaitControl(ctx); err != nil {
		return err
	}
	if !g.Directory.Load().Stored {
		return shard.Retry(shard.ErrUnavailable, time.Second)
	}
	return nil
}

// askAdmitted asks the nodes that gossip knows whether one of them would let this one in again, and returns ErrRemoved if
// not. One that was removed soon after it had joined may know no member of the control group, or only members that
// have been replaced since, and the group's log does not reach it any more. A founder that does not know its cluster's id
// yet does not ask: the others might be of another cluster, and let it in.
func (g registration) askAdmitted(ctx context.Context) error {
	if len(g.Numbered(0).Away()) > 0 || g.formed.Cluster == 0 && len(g.formed.Founders) > 0 {
		return nil
	}
	for _, server := range g.Connections.Others() {
		var answer joinAnswer
		if err := g.Ask(ctx, server, shard.CallJoin, joinRequest{g.self(placement.Joining), g.config.Knows}, &answer); err != nil {
			continue
		}
		if answer.Refused == refusedRemoved {
			return ErrRemoved
		}
		return nil
	}
	return nil
}

// register tells the control group where this node is and what it runs now.
func (g registration) register(ctx context.Context) error {
	err := g.belongs(ctx)
	if err == nil {
		// Tell the control group what this build knows. One that cannot read what the cluster writes gets ErrTooOld.
		id := g.identity.Node
		_, err = g.Decide(ctx, versionKey(id).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
			err = g.changeVersion(&m, v, id, g.config.Knows)
			return m, err
		})
	}
	if errors.Is(err, ErrRemoved) || errors.Is(err, ErrTooOld) {
		g.Fail(err)
		return nil
	}
	if err != nil || g.config.Network == nil {
		return err
	}
	if err := g.tellLeasing(ctx); err != nil {
		return err
	}
	if err := g.learnCluster(ctx); err != nil {
		return err
	}
	return g.setRecord(ctx, nodeKey(g.identity.Node), func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, nil // the first placement brings it
		}
		was, err := placement.DecodeNode(old)
		if err != nil {
			return nil, err
		}
		next := g.self(was.State)
		next.Since, next.Capacity = was.Since, was.Capacity
		if was.Incarnation != next.Incarnation || was == next {
			return nil, nil
		}
		return placement.EncodeNode(next)
	})
}

// learnCluster asks the control group for the id of the cluster, by which gossip knows the nodes of
// another one. The first node that asks makes it: a cluster that older builds formed gets one too.
func (g registration) learnCluster(ctx context.Context) error {
	formed := g.formed
	if formed.Cluster != 0 {
		return nil
	}
	made := rand.Uint64() | 1 // never 0
	err := g.setRecord(ctx, ClusterIDKey(), func(old []byte) (_ []byte, err error) {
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
	if err := arrival(g).noteFormation(formed); err != nil {
		return err
	}
	g.formed.Cluster = formed.Cluster // nobody else reads it
	g.Connections.Gossip.SetFounded(formed.Cluster)
	return nil
}

// tellLeasing tells the control group whether this node heeds read leases, and
// returns when all is known here that was said before.
func (g registration) tellLeasing(ctx context.Context) error {
	if g.leasesAreDue() {
		g.ReadLeases.Begun.Store(true) // before any other node can count on it
	}
	heeds := g.ReadLeases.Begun.Load()
	err := g.setRecord(ctx, controlKey("read-leases/"+g.identity.Node), func(old []byte) ([]byte, error) {
		switch said := string(old) == "on"; {
		case said == heeds:
			return nil, nil
		case heeds:
			return []byte("on"), nil
		}
		return []byte("off"), nil
	})
	if err == nil {
		err = g.AwaitControl(ctx)
	}
	g.registered.Store(err == nil)
	return err
}
