// Package pauses keeps a paused machine from honouring permissions that ended during the pause.
//
// A node looks up tokens and other permissions in its own replicas and caches, and measures their age by its own clocks,
// which a hypervisor stops. So nothing may be disclosed or changed on the strength of such a look-up until a pause has been
// ruled out, or a linearizable read has given the same result. A [Check] lets a request run meanwhile, so that it waits
// for no further round trip:
//
//   - If the node has an outside clock, the reading that confirms a read's lease also rules out a pause.
//   - If a pause is suspected, each look-up is repeated linearizably while the request reads the patient's shard.
//   - A write then also takes the index of its look-ups to the shard's leader, which accepts it only if that is recent.
//
// A look-up without an open Check settles the question first.
package pauses
