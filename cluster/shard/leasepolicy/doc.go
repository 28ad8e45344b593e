// Package leasepolicy decides which read leases are worth having: when a node requests promises ([Setting]), to which
// holders a leader objects ([Followers], [Peers]), and when a voter heeds that ([Refusals]). It has no network or clock.
//
// No decision here can make a read stale, because package lease honours every promise. A wrong one makes reads ask the
// leader, or writes wait for a slow holder.
package leasepolicy
