// Package transport implements raft.Transport for many groups over shared connections, and carries other small messages
// between nodes. Raft's own transport needs connections for each group and pair of nodes, uses ten times the memory,
// and lacks the following guarantees:
//
//   - Each pair of nodes shares one connection, which either may dial. Snapshots and other bulk data use separate
//     connections (see [Node.Stream]).
//   - Urgent frames (heartbeats, votes, term queries, visible indexes, pings and small calls) overtake log entries.
//     Heartbeats for many groups share a frame, and responses do not wait for the disk.
//   - Senders are authenticated: the node by its certificate and the incarnation by the handshake. Frames are never
//     exchanged with a different incarnation.
//   - Config.OnMatched reports how much of the leader's log a peer has, based only on acknowledged appends and
//     snapshots, never on heartbeats.
//   - Queues, windows, frames, handshakes and streams are bounded. A call fails immediately if the peer is unreachable
//     ([ErrPeerDown]) or its queue is full ([ErrPeerBusy]).
//   - Calls are not retried, and a message may be lost with its connection. A peer may have acted on a call that
//     returned an error.
//   - Message bodies are never logged.
package transport
