// Package lease holds the safety rules of read leases. It has no network, clock or lock: the caller supplies the time,
// the members and the state of the log.
//
// A lease lets a replica serve linearizable reads without contacting other nodes. The guarantee is that, while a replica
// has a lease, its log has every entry that is visible anywhere. These steps maintain it:
//
//  1. A replica notes the time, and asks the other voters for a promise. A voter records it for [VoterDuration], and
//     returns its floor: the end of its log when its unbroken series of promises began ([Promises.Make]).
//  2. The replica counts a promise until [HolderDuration] after its request, once it has reached the floor. Promises
//     from a majority of the voters, among which a voter counts itself, are a lease ([Held.IsLease]).
//  3. After storing entries, a voter tells the leader to whom it has a promise ([Promises.Holders]). It thereby excuses
//     every other server from those entries ([Ledger.Note]). The leader counts itself likewise.
//  4. A committed entry becomes visible when a majority has excused every server that lacks it ([Ledger.Limit]).
//  5. If the leader waits only for the member beside a writer, it releases the entry to that member ([Ledger.LimitAt]).
//     The member shows the entry once it has applied it, which can be before the leader shows it.
//
// # Proof
//
// Suppose that a replica has a lease, and take the first visible entry that it lacks. One majority has promised, and
// another has excused the replica from that entry. If they share a voter, that voter had the entry at a time when it had
// no promise. The holder stops counting a promise before the voter does, so the current series began later, and its
// floor covers the entry. But the replica has reached that floor.
//
// The majorities do share a voter, because their configurations are equal or differ by one server. A change waits until
// the previous one is visible ([Members.IsVisible]), so the leader is at most one change ahead of what the replica has.
// The replica's own latest change may yet be replaced by another, so until it is visible, the replica also needs a
// majority of the earlier voters.
//
// A release changes only which replica is the first to learn that the condition of step 4 holds: the leader knows it of
// every server but the member, and the member knows what it has. The guarantee therefore stands, and a follower, which
// waits for any conflicting entry in its log, needs no further rule. But the leader can no longer assume that no replica
// is ahead of it. It records a release before it sends it, and treats that index like its marker ([Tenure]). A later
// leader's marker follows every released entry, because those are committed.
//
// Nothing here depends on who leads, so a lease survives elections. The only assumption is that no clock runs more than
// 1.5 times as fast as that of a holder, and [Timing] keeps that true in a virtual machine. It is always safe not to
// request, make or use a promise, and package leasepolicy makes those choices. Package pending decides which entries of
// the holder's log a read must wait for.
package lease
