package base

import "errors"

// Errors that keep a node from starting or serving.
var (
	// ErrRemoved means that this node was removed from the cluster. It can rejoin only with an empty data directory.
	ErrRemoved = errors.New("cluster: this node was removed; it can join as a new one, with an empty data folder")
	// ErrNotStandalone means that the data directory of a multi-node cluster was opened as a standalone node.
	ErrNotStandalone = errors.New("cluster: the data folder belongs to one of several nodes")
	// ErrNotAdmitted means that the cluster rejected the node's join request.
	ErrNotAdmitted = errors.New("cluster: not admitted")
	// ErrDuplicateNode means that an older process is running with this node's ID, for example from a copy of its data
	// directory.
	ErrDuplicateNode = errors.New("cluster: another process is this node")
	// ErrReverted means that the data directory is older than another node has seen it. The node can be started again, and
	// then replaces the directory once the cluster allows that.
	ErrReverted = errors.New("cluster: the data directory was reverted or cloned")
	// ErrTooOld means that the node's release does not support the cluster version.
	ErrTooOld = errors.New("cluster: this build is older than the cluster")
	// ErrNoNode means that a directory is not a data directory.
	ErrNoNode = errors.New("cluster: not a node's data folder")
	// ErrDamaged means that a file in the data directory is corrupt.
	ErrDamaged = errors.New("cluster: the data folder is damaged")
	// ErrCatchingUp means that a node has started and does not yet store what its shards have committed.
	ErrCatchingUp = errors.New("the node is catching up: stop no other node")
)

// ErrNoSuchShard means that no shard has the ID that an operator has given.
var ErrNoSuchShard = errors.New("no such shard")

// RefusedError explains why an operator command is not allowed in the cluster's current state.
type RefusedError struct{ Reason string }

// Error implements error.
func (e *RefusedError) Error() string { return e.Reason }
