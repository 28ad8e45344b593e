package shard

// maxServingLag is how many entries a replica may have left to apply and still count as caught up. Applying that many is
// quicker than reading from a distant replica.
const maxServingLag = 4096

// CaughtUp reports whether the replica has its state and has applied its log. Only such a replica serves reads, requests
// a lease, is given leadership or counts as a spare voter.
//
// Only the replica can tell, because raft stores and acknowledges entries while the state is being copied. Its leader
// learns the result from its polls and its [CopyClaim], and the status from its node's report.
func (r *Replica) CaughtUp() bool {
	if r.Group() == nil || r.LacksState() {
		return false
	}
	if !r.IsCurrent() {
		return r.Established()
	}
	return r.asFollower.announced.Load() <= r.feed.fed.Load()+maxServingLag
}

// LacksState reports whether the replica can apply nothing until it has received a snapshot.
func (r *Replica) LacksState() bool { return r.reshaping.wantsCopy.Load() }
