// Package lease holds the safety rules of read leases. It has no network, clock or lock: the caller supplies the time,
// the term, the members and their match indexes.
//
// A lease lets a replica serve linearizable reads without contacting other nodes. The guarantee is that, while a lease
// is valid, every entry that is visible anywhere is in the holder's log. These steps maintain it:
//
//  1. A replica notes the time, and asks the leader for its visible index and a lease.
//  2. The leader records the lease ([Ledger.Grant]), and then reads its visible index. For [LeaderDuration] it makes
//     visible only the entries that the holder has ([Ledger.Limit]).
//  3. The replica confirms with a majority of the voters that no later leader existed at step 1 (package quorum), and
//     waits until it has the leader's index. It then holds the lease until [HolderDuration] after step 1 ([Held]).
//  4. A later leader was therefore elected after step 1. It does not know the holders, so it treats every server as one
//     until that server's lease must have expired ([Ledger.Begin]).
//
// A leader takes its own lease with steps 1 and 3, in which the index is that of its marker ([Tenure.ReadIndex]).
//
// The only assumption is that no clock runs more than 1.5 times as fast as that of a holder. It is always safe not to
// request, grant or use a lease, and package leasepolicy makes those choices. Package pending decides which entries of
// the holder's log a read must wait for.
package lease
