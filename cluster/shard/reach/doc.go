// Package reach decides how a node reaches each of its peers, and when it replaces a silent leader. It has no network or
// timer: the caller supplies the evidence and the time.
//
// A peer's [Route] is direct, through another peer, or silent. These are the rules:
//
//  1. A peer is late if it has sent nothing, or has ignored pings, for longer than its limit ([Limits.Unresponsive]). A
//     slow link raises the limit only a little, so that it does not delay its own detour.
//  2. A late peer is silent, unless a witness still hears it. Calls then go through that witness ([Table.Relay]).
//  3. A relay stays until the direct link has been prompt for three seconds, so that a lossy link does not get the calls
//     back with every frame that survives ([Table.Update]).
//  4. A leader is replaced only if a majority of the voters finds it overdue ([Limits.Overdue], [Ballot.ShouldStand]).
//     That limit does grow for busy nodes, because a needless election costs more than a needless relay.
//  5. A leader stays overdue for some seconds after a silence ([History]), among voters that hear each other well. Under
//     heavy loss its silences towards two voters seldom coincide, although it can hardly commit.
//  6. Such a leader can still deliver entries during the election. A voter that has overtaken the candidate then stands
//     at once ([Ballot.ShouldTakeOver]).
//  7. A leader hands a shard over to a voter that still hears a lease holder which the leader does not ([ShowsCut]). The
//     holder keeps its lease, because leases survive a transfer, and the leader does not object meanwhile ([HandOver]).
//  8. A leader that could stay gives way to no voter with a poor link to a member that it reaches well ([Link.IsPoor]).
//
// Raft tolerates any election, and a relayed call is the same call, so no decision here affects correctness.
package reach
