// Package leasepolicy decides which read leases are worth having: when a node requests and renews them ([Setting]), and
// to which followers a leader grants them ([Followers], [Peers]). It has no network or clock.
//
// No decision here can make a read stale, because package lease honours whatever has been granted. A wrong one makes
// reads ask the leader, or writes wait for a slow holder.
package leasepolicy
