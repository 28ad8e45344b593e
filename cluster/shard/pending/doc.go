// Package pending lists the entries that a replica has in its log but may not show yet, so that a leased read waits only
// for those that could change its result.
//
// While a lease is valid, whatever is visible anywhere is in the holder's log. A reader therefore checks the lease, takes
// a [Snapshot], and then opens its view. If no entry of the snapshot above that view can change the result, the result
// is the same at every index that can have been visible at the check. It is current, and exposes nothing invisible.
//
// The invariants are:
//
//  1. An entry is listed before it is acknowledged to the leader.
//  2. Whatever cannot be classified conflicts with every read: splits, merges, wipes, unknown commands, and entries that
//     the list has lost to a restart, a snapshot or its bounds.
//
// Collection, trimming, markers, and the migration of keys around a split or merge conflict with nothing.
// The list is local to a replica, and is never sent or stored.
package pending
