package shard

import (
	"context"
	"errors"

	"vertebra/cluster/base"
	"vertebra/storage"
)

// Expunger removes the bytes of erased people from the node's files. The layers of another node may bring them back.
type Expunger interface {
	// BeginCopy is called before the node receives anything of a shard, and end once that is installed or abandoned.
	BeginCopy(id base.ShardID) (end func())
	// AdmitLayers is called in between, before the node stores layers whose source has expunged the erasures up to the
	// given index. From then on the node claims no later erasure as clean, until it has rewritten those files.
	AdmitLayers(ctx context.Context, id base.ShardID, expunged uint64) error
}

// ErrLayersNotAdmitted means that [Expunger.AdmitLayers] could not use the control group.
var ErrLayersNotAdmitted = errors.New("cluster: cannot record in the control group that a copy may bring erased people")

// maxNotAdmitted is the number of consecutive failures to admit layers after which a pull asks for a snapshot. That has
// no deleted bytes, so a shard can be repaired while the control group is unavailable.
const maxNotAdmitted = 3

// layerChoice decides whether a pull asks for layers, and admits them.
type layerChoice struct {
	replica  *Replica
	failures int
}

// wanted reports whether the next connection asks for layers. The control group is copied as a snapshot, because
// admitting layers needs it.
func (c *layerChoice) wanted() bool {
	return c.replica.Host.Workers.Expunger != nil && c.replica.ID != 0 && c.failures < maxNotAdmitted
}

func (c *layerChoice) admit(ctx context.Context, m *storage.Manifest) error {
	if !m.Layered {
		return nil
	}
	err := c.replica.Host.Workers.Expunger.AdmitLayers(ctx, c.replica.ID, m.Expunged)
	if errors.Is(err, ErrLayersNotAdmitted) {
		c.failures++
	} else if err == nil {
		c.failures = 0
	}
	return err
}
