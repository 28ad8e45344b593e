package shard

import "vertebra/cluster/base"

// TrimLog deletes the log below the garbage collection floor, which every replica that can catch up from the log has
// passed. It returns the errors of the group's TrimBefore. The replica must have joined its group.
func (r *Replica) TrimLog() error {
	// Close waits for the trim, which must not reach the log of a replica that replaces this one.
	r.life.RLock()
	closed := r.Ctx.Err() != nil
	if !closed {
		r.work.Add(1)
	}
	r.life.RUnlock()
	if closed {
		return base.ErrNoReplica
	}
	defer r.work.Done()
	return r.Group().Compactor.TrimBefore(r.State.Floor())
}
