package control

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// RestoreShareKey names the stable value of the control group's log that stores the [RestoreShare] as JSON.
const RestoreShareKey = "restore-share"

// RestoreShare describes a node's part of a restore that runs on all nodes of a new cluster. Each node computes the same
// placement, and loads the shards that it assigns to that node. The nodes learn each other's incarnations only when they
// start; see restoreAgreement.
type RestoreShare struct {
	RestoreReport
	// Parent is the ID of the cluster that the backup is of, and Version is its cluster version.
	Parent  uint64 `json:"parent"`
	Version int    `json:"version"`
	// Nodes has the ID and data centre of each node, sorted by ID.
	Nodes []placement.Node `json:"nodes"`
	// Placement is the encoded placement, in which every incarnation is unknownIncarnation.
	Placement json.RawMessage    `json:"placement"`
	Settings  placement.Settings `json:"settings"`
	// Shards is the number of data shards with which the original cluster began.
	Shards int `json:"shards"`
	// ControlIndex is the last index of the control group's state before the mutation of [RestoreShare.Found].
	ControlIndex uint64 `json:"controlIndex"`
}

// RestoreReport is the part of a [RestoreShare] that other nodes see.
type RestoreReport struct {
	Terms RestoreTerms `json:"terms"`
	// Sums has a checksum for each of the node's shards, of the changes that the restore made after loading it.
	Sums map[base.ShardID]string `json:"sums"`
	// Era is the first era that the archive did not use when the node read it.
	Era uint64 `json:"era"`
	// Founding is nil until the node knows that the cluster has formed.
	Founding *Founding `json:"founding,omitempty"`
}

// RestoreTerms describes the input of a restore, in words for the operator. All nodes must have the same.
type RestoreTerms struct {
	// Moment identifies the point in time, Later the later changes that were reapplied, and Nodes the list of nodes.
	Moment string `json:"moment"`
	Later  string `json:"later"`
	Nodes  string `json:"nodes"`
	// Records is a digest of the records that the restore adds to the control group, such as the erasures to repeat.
	Records string `json:"records"`
}

// Founding is the decision that forms a restored cluster.
type Founding struct {
	Cluster uint64    `json:"cluster"`
	Era     uint64    `json:"era"`
	Time    time.Time `json:"time"`
	// Nodes are the members, with their incarnations and addresses, sorted by ID.
	Nodes []placement.Node `json:"nodes"`
}

// unknownIncarnation stands for the incarnations of the nodes until the cluster forms.
const unknownIncarnation = "restoring"

// PlanRestore places the shards of a backup on new nodes. v is a view of the backup's control group, and bounds has
// every shard. The result depends only on the arguments, and has its Nodes, Placement, Settings and Shards set.
func PlanRestore(
	v *storage.View, nodes []placement.Node, bounds map[base.ShardID]*storage.Bounds,
) (share RestoreShare, err error) {
	was, err := ReadState(v)
	if err != nil {
		return share, err
	}
	share.Settings = was.Settings
	share.Shards = cmp.Or(was.Placement.Formed, shard.InitialShardCount(claimsIn(was.Placement)))
	for _, n := range nodes {
		n.Incarnation, n.State = unknownIncarnation, placement.Active
		share.Nodes = append(share.Nodes, n)
	}
	slices.SortFunc(share.Nodes, func(a, b placement.Node) int { return cmp.Compare(a.ID, b.ID) })

	next := withShards(was.Placement, share.Shards, bounds)
	first, err := placement.Initial(share.Nodes, next.Shards, share.Settings)
	if err != nil {
		return share, fmt.Errorf("%w: the backup's read-only data centres, which have no voters, are %v",
			err, share.Settings.ReadingCentres)
	}
	next.Replicas, next.Leaders = first.Replicas, first.Leaders
	// A split is in the placement before its shard prepares it, so these include every split that a state has begun.
	next.Splits = slices.DeleteFunc(slices.Clone(was.Placement.Splits), func(split placement.Split) bool {
		b := bounds[base.ShardID(split.Shard)]
		return b == nil || b.Generation != split.Generation
	})
	share.Placement, err = placement.EncodePlacement(next)
	return share, err
}

// ShardsOf returns the shards that a node holds, the control group first.
func (r *RestoreShare) ShardsOf(node string) (ids []base.ShardID, err error) {
	p, err := placement.DecodePlacement(r.Placement)
	for _, replica := range p.ReplicasOn(placement.Server{Node: node, Incarnation: unknownIncarnation}) {
		ids = append(ids, base.ShardID(replica.Shard))
	}
	return ids, err
}

// FoundingChanges holds what turns a node's restored shards into replicas of the new cluster.
type FoundingChanges struct {
	// Change is the mutation for the control group, which is the same on every node.
	Change record.Mutation
	// Servers has the raft configuration of each shard.
	Servers map[base.ShardID][]raft.Server
	// Notes holds the stable values to write to the node's data directory.
	Notes map[string][]byte
}

// Found returns the changes that r.Founding calls for. v is a view of the restored control group.
func (r *RestoreShare) Found(v *storage.View) (c FoundingChanges, err error) {
	f := r.Founding
	p, err := placement.DecodePlacement(r.Placement)
	if err != nil {
		return c, err
	}
	members := ClusterState{Nodes: f.Nodes}
	c.Servers = map[base.ShardID][]raft.Server{}
	for i := range p.Replicas {
		replica := &p.Replicas[i]
		node, known := members.Node(replica.Server.Node)
		if !known {
			return c, fmt.Errorf("cluster: the restored cluster has formed without %s", replica.Server.Node)
		}
		replica.Server = node.Server()
		id := base.ShardID(replica.Shard)
		c.Servers[id] = append(c.Servers[id], raftServer(*replica, node))
	}

	if c.Change, err = replaceNodes(v, f.Nodes, r.Version); err != nil {
		return c, err
	}
	former, _, err := v.Get(ClusterIDKey())
	err = errors.Join(err,
		changeRecord(&c.Change, v, placementKey(), func([]byte) ([]byte, error) { return placement.EncodePlacement(p) }),
		changeRecord(&c.Change, v, ClusterIDKey(), func([]byte) ([]byte, error) {
			return strconv.AppendUint(nil, f.Cluster, 16), nil
		}),
		addAncestor(&c.Change, v, former.Body, f.Cluster, f.Time))

	formed, failed := json.Marshal(formation{
		Shards: r.Shards, Founders: f.Nodes, Settings: r.Settings, Cluster: f.Cluster, Restored: true, Parent: r.Parent,
	})
	routes, _ := json.Marshal(claimsIn(p)) // cannot fail
	c.Notes = map[string][]byte{formationNote: formed, shard.ClaimsKey: routes}
	return c, errors.Join(err, failed)
}
