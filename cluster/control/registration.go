package control

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/storage/record"
)

// registration registers this node with the control group and detects its removal. Only planLoop's goroutine uses it.
type registration struct {
	router    *requests.Router
	directory *Directory
	peers     *Connections
	startup   *startup
	versions  *Versions
	leases    *leasepolicy.Setting
	fatal     *fatalError

	records recordStore
	// hasVersion is set once this process has registered its version.
	hasVersion bool
}

func newRegistration(
	router *requests.Router,
	directory *Directory,
	peers *Connections,
	startup *startup,
	versions *Versions,
	leases *leasepolicy.Setting,
	fatal *fatalError,
) *registration {
	return &registration{
		router:    router,
		directory: directory,
		peers:     peers,
		startup:   startup,
		versions:  versions,
		leases:    leases,
		fatal:     fatal,
		records:   recordStore{router},
	}
}

// tryRegister makes one attempt to register and reports whether it succeeded.
func (r *registration) tryRegister(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	return r.register(ctx) == nil
}

// wasRemoved reports whether this node was removed without being notified. A removed node receives no control group
// log, so a node that sees no leader must check with its peers.
func (r *registration) wasRemoved(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	return r.router.ShardByID(0).Follows("") && errors.Is(r.checkMembership(ctx), base.ErrRemoved)
}

// checkMembership returns ErrRemoved if this node has been removed, for example while it was down.
func (r *registration) checkMembership(ctx context.Context) error {
	key := nodeKey(r.startup.identity.Node)
	v, err := r.router.View(ctx, key.Subject, base.Freshness{}) // the local replica of a removed node is stale
	if err != nil {
		return cmp.Or(r.checkAdmitted(ctx), err)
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
	if r.startup.isRemoved(self) {
		return base.ErrRemoved
	}
	if err := r.records.AwaitControl(ctx); err != nil {
		return err
	}
	if !r.directory.Load().Stored {
		return base.Retry(base.ErrUnavailable, time.Second)
	}
	return nil
}

// checkAdmitted sends a join request to a gossip peer and returns ErrRemoved if it is rejected for that reason. This is
// the fallback for a node that knows no live member of the control group, such as one removed soon after joining. A
// bootstrap node without a cluster ID skips it, because the peer might belong to another cluster and admit it.
func (r *registration) checkAdmitted(ctx context.Context) error {
	if len(r.router.ShardByID(0).RemoteReplicas()) > 0 || r.startup.formed.Cluster == 0 && len(r.startup.formed.Founders) > 0 {
		return nil
	}
	for _, server := range r.peers.Others() {
		resp, err := r.startup.requestJoin(ctx, server)
		if err != nil {
			continue
		}
		if resp.Refused == refusedRemoved {
			return base.ErrRemoved
		}
		return nil
	}
	return nil
}

// register stores this node's current version, lease setting and addresses in the control group.
func (r *registration) register(ctx context.Context) error {
	err := r.checkMembership(ctx)
	if err == nil {
		// This fails with ErrTooOld if the release does not support the cluster version.
		id := r.startup.identity.Node
		_, err = r.records.Update(ctx, versionKey(id).Subject, record.RequestID{}, func(v record.Reader) (m record.Mutation, err error) {
			err = r.versions.register(&m, v, id, !r.hasVersion)
			return m, err
		})
		r.hasVersion = r.hasVersion || err == nil
	}
	if errors.Is(err, base.ErrRemoved) || errors.Is(err, base.ErrTooOld) {
		r.fatal.report(err)
		return nil
	}
	if err != nil || r.startup.config.Network == nil {
		return err
	}
	if err := r.storeLeaseSetting(ctx); err != nil {
		return err
	}
	if err := r.learnCluster(ctx); err != nil {
		return err
	}
	return r.records.set(ctx, nodeKey(r.startup.identity.Node), func(old []byte) ([]byte, error) {
		if old == nil {
			return nil, nil // storeFirst creates the record
		}
		was, err := placement.DecodeNode(old)
		if err != nil {
			return nil, err
		}
		next := r.startup.self(was.State)
		next.Since, next.Capacity = was.Since, was.Capacity
		if was.Incarnation != next.Incarnation || was == next {
			return nil, nil
		}
		return placement.EncodeNode(next)
	})
}

// learnCluster reads the cluster ID, which gossip uses to reject foreign nodes. It creates the ID if there is none,
// which also covers clusters formed by older releases.
func (r *registration) learnCluster(ctx context.Context) error {
	id := r.startup.formed.Cluster
	if id != 0 {
		return nil
	}
	proposed := rand.Uint64() | 1 // never 0
	err := r.records.set(ctx, ClusterIDKey(), func(old []byte) (_ []byte, err error) {
		if old != nil {
			id, err = strconv.ParseUint(string(old), 16, 64)
			return nil, err
		}
		id = proposed
		return strconv.AppendUint(nil, proposed, 16), nil
	})
	if err != nil {
		return err
	}
	return r.startup.setClusterID(id)
}

// storeLeaseSetting stores whether this node honours read leases, then waits until all earlier control group writes are
// visible locally.
func (r *registration) storeLeaseSetting(ctx context.Context) error {
	honoured := r.leases.Honoured()
	err := r.records.set(ctx, controlKey("read-leases/"+r.startup.identity.Node), func(old []byte) ([]byte, error) {
		switch stored := string(old) == "on"; {
		case stored == honoured:
			return nil, nil
		case honoured:
			return []byte("on"), nil
		}
		return []byte("off"), nil
	})
	if err == nil {
		err = r.records.AwaitControl(ctx)
	}
	return err
}
