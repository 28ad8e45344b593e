// Package stamps finds out whether a data directory is older than another node has seen it. That happens when an operator
// reverts a machine, or starts a clone of one. Such a directory has the node's identity but has forgotten its votes and
// acknowledgements, so raft must not count it.
//
// The package is pure: it has no clock, disk or connection. Each node has a [Ledger], and follows these rules:
//
//  1. About once a second, it advances its [Stamp] for each connected peer ([Ledger.Advance]). It syncs the ledger, and
//     only then shows the stamps. A directory that was never replaced therefore has every stamp that a peer holds.
//  2. A peer keeps the latest stamp that it was shown ([Ledger.Keep]).
//  3. In every handshake, both ends send a [Note], with the stamps that they have shown and the one that they hold. They
//     connect only if each has the stamp that the other holds ([Ledger.Compare]).
//
// A counter would not be enough, because two copies of a directory can both count on. A stamp therefore belongs to a run
// with a random ID, and a new run begins whenever a peer connects after a start or a loss of contact. Runs are kept for
// each peer, and begin only while it is connected. No number of restarts can then push out the run that an absent peer
// holds.
//
// A stamp that cannot be judged is accepted, because a false alarm costs a node its data. That leaves a rollback unseen
// if it lost no stamp that a reachable peer holds.
package stamps
