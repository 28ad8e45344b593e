// Package placement decides which nodes hold which shards, and how to get from one placement to the next. It uses no
// clock, goroutine or socket. The control group stores its decisions, and each shard's leader carries them out.
//
//   - [Initial] places the shards of a new cluster. [Plan] compares a placement with the nodes and returns the next few
//     moves, at most one per shard. Repeated planning converges.
//   - [Move.Next] returns the next step of a move. The step depends only on the raft configuration and the control
//     group's state, so any node can resume a move after a crash.
//   - No step leaves a shard without a majority of live voters, even if a node involved in the move fails immediately
//     afterwards. DESIGN.md lists the limits of this guarantee.
//   - Equal inputs give equal results on every node.
//   - [Status] describes the cluster for the command line, the console and tests. [Status.CanStop] decides whether
//     nodes can be stopped.
//
// All functions are safe for concurrent use. They do not modify their arguments, and results share no mutable memory.
package placement
