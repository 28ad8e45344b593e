package datadir

import (
	"vertebra/cluster/base"
	"vertebra/consensus"
)

// Holdings is the durable list of the node's replicas. It is separate from the placement, whose local copy may lag
// behind a request to open a replica.
type Holdings map[base.ShardID]Holding

// Holding records the origin and state of one replica.
type Holding struct {
	How HoldingState `json:"how"`
	// Move is the ID of the last move that opened the replica. Requests from earlier moves are rejected.
	Move uint64 `json:"move,omitempty"`
	// Leader is the end of the leader's log. It is set while a diverged replica is being erased for replacement; see
	// consensus.SaveDivergedElectionState.
	Leader *consensus.LogEnd `json:"leader,omitempty"`
}

// HoldingState says how a replica was created, or that it is being erased.
type HoldingState string

const (
	// Bootstrapped marks a replica created at bootstrap, which knows its group's initial configuration.
	Bootstrapped HoldingState = "founded"
	// Added marks a replica that joined an existing group and learns the configuration from the leader.
	Added HoldingState = "added"
	// Erasing marks a replica that is being removed and may be partly erased.
	Erasing HoldingState = "erasing"
)

// HoldingsKey names the stable value of the control group's log that stores the [Holdings] as JSON.
const HoldingsKey = "replicas"
