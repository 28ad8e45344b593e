// Package detour chooses the replicas that a read asks. It has no network or timer: the caller supplies the time.
//
// Every replica applies the same test of freshness, so no choice can make a read stale. These are the rules:
//
//  1. The nearest replica goes first, unless it is a last resort or has already failed the read ([Assign]).
//  2. If it has not responded within two round trips and the usual time for the work, the next is asked as well
//     ([Chooser.Duplicates]). The first success wins.
//  3. A node that has lost such a race is a last resort for all shards, and no read waits for it alone. An occasional
//     read still asks it, and its first win ends that ([Chooser.Avoids]). A leaseholder that has only waited for a
//     write in flight is not a loser.
//  4. Only a duplicate that loses uses up the budget. So a fault is covered, and overload does not double the work.
//  5. A node that has failed the read is asked again only within one budget for all reads ([Chooser.Repeats]). A repeat
//     that succeeds costs nothing, so the waiting reads end promptly once a leader is back.
package detour
