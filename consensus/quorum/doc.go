// Package quorum decides whether a leader was still the leader when a read began. It has no network, clock or lock.
//
// Every read barrier feeds a [Confirmation]: that of a single read and that of a search, on a leader and on a follower.
package quorum
