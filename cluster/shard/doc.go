// Package shard keeps a shard's replicas correct. It decides whether a replica may show a log entry, and takes commands
// to the leader. It knows no view, transaction function or query; package requests has those.
//
// A shard depends on its node only through [Host], which supplies the peer transport, the placement, the disk, the
// clock and the stores. Tests and simulations can therefore run a shard without a node.
//
// The files fall into these subjects. Each ends with the fields that its code writes.
//
//   - Routes: shard_table, routes, claim, slots and remote_replicas. Table.routes, Shard.generation and Shard.remote.
//   - A replica's life: shard, host, replica, open, members and history. Shard.local, Replica.raft, Replica.link and
//     asFollower.met.
//   - Finding the leader: leader and leader_probe. Shard.leaderHint and Shard.probe.
//   - Proposals: propose, propose_remote, premise, release, release_writer, subject_queue, turn and clock. Shard.Queue,
//     Shard.turns, asLeader.led, asLeader.control, gate.writers and gate.released.
//   - Applying the log: machine, apply_timing and table_writes. Replica.feed and Replica.changes.
//   - The visible index: visible, matches, reports, rounds, refresh and hold. Replica.Visible, asLeader.Matches,
//     asLeader.Reports, asFollower.announced, Host.rounds and Host.refresher.
//   - Waiting until a replica is fresh enough: await, await_all, patience, caught_up, read_barrier, barrier and
//     read_index. asFollower.freshAt and asFollower.current.
//   - Read leases: lease_holder, lease_renewal, lease_voter, lease_gate, lease_watch, pauses, pause_watch and neighbours.
//     Replica.Lease, asLeader.Gate, Host.voter, Host.holderWatch and Host.pauses.
//   - Copies and the log that members need: restore, restore_layers, restore_slow, copy_progress, copy_claims,
//     growth_rate, absent_log, member_needs and log_trim. Replica.copying, Replica.claims, Replica.absentLog and
//     Host.pulls.
//   - Splits and merges: split and merge. Replica.reshaping and asLeader.eventsHeld.
//   - Changing the leader: leadership, failover, failover_survey, failover_election and failover_handover.
//     asLeader.Transfers, asLeader.aroundCut, Shard.watchedLeader and Host.failover.
//   - Observation: activity, wait, centre_waits, tracing, metrics, assert and test_hooks. Replica.activity and
//     Host.Counts.
package shard
