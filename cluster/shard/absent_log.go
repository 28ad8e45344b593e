package shard

import (
	"sort"
	"sync"
)

// A member that has been away can catch up from the log in minutes, where a copy of a large shard takes hours. While a
// member is away or behind, every replica therefore keeps its log from the collection floor. The floor is replicated and
// stays below such a member, so the log is still there after any restart or change of leader. It also keeps nothing that
// an erasure could already have removed, because that waits for the floor too.
//
// Two things end this. The log is shortened once it exceeds half of the shard's size, because a copy is then about as
// quick. It is deleted if the disk runs short of space, which happens well before the node rejects writes.

// smallShardBytes is the size below which a shard is copied so quickly that no log is worth keeping.
const smallShardBytes = 8 << 20

// LogShortfall is the reason why a replica has not kept all of the log for an absent member.
type LogShortfall string

// The reasons, as the status gives them.
const (
	logTooLong LogShortfall = "a copy has become quicker"
	diskShort  LogShortfall = "its disk is short of space"
)

// absentLog is a replica's decision on the log for its absent members. It is safe for concurrent use.
type absentLog struct {
	mu sync.Mutex
	// from is the first entry to keep, or 0. shortfall lasts until no member is absent.
	from      uint64
	shortfall LogShortfall
	// givenUp lasts as long as shortfall. It is also set for a small shard, which the status does not mention.
	givenUp bool
}

// logState holds the facts on which an [absentLog] decides.
type logState struct {
	absent, hasRoom bool
	// floor is the collection floor, and first and last are the bounds of the log.
	floor, first, last uint64
	// lowest is an index that every absent member is known to have stored, or 0.
	lowest     uint64
	shardBytes uint64
	// bytesFrom returns the size of the log from an index onwards.
	bytesFrom func(index uint64) uint64
}

// decide updates the decision.
func (a *absentLog) decide(s logState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.from = 0
	if !s.absent || s.shardBytes < smallShardBytes {
		a.shortfall, a.givenUp = "", s.absent
		return
	}
	if !s.hasRoom || a.shortfall == diskShort { // a log with a gap would only fill the disk again
		a.shortfall, a.givenUp = diskShort, true
		return
	}
	a.from = max(s.floor, s.first, 1)
	limit := s.shardBytes / 2
	if a.from >= s.last || s.bytesFrom(a.from) <= limit {
		return
	}
	// The floor lags behind the member, so the rest of the log may still serve it. The margin makes deletions rare.
	fits := func(skipped int) bool { return s.bytesFrom(a.from+uint64(skipped)) <= limit-limit/8 }
	a.from += uint64(sort.Search(int(s.last-a.from), fits))
	if a.from > s.lowest { // otherwise the members are only a moment behind
		a.shortfall, a.givenUp = logTooLong, true
	}
}

// isGivenUp reports whether the log may lack entries that an absent member has missed.
func (a *absentLog) isGivenUp() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.givenUp
}

// reviewAbsentLog decides how much log to keep, now that it is known whether a member is absent.
func (r *Replica) reviewAbsentLog(absent bool, lowest uint64) {
	s := logState{absent: absent, lowest: lowest}
	if absent {
		log := r.Host.Store.Log(uint32(r.ID))
		s.first, s.last, _ = log.Bounds() // the compaction reports a failure
		s.hasRoom = r.Host.Disk.HasRoomForAbsent()
		s.floor, s.shardBytes, s.bytesFrom = r.State.Floor(), r.State.DiskBytes(), log.DiskBytes
	}
	r.absentLog.decide(s)
}

// keepForAbsent returns the first entry to keep for an absent member, or 0.
func (r *Replica) keepForAbsent() uint64 {
	r.absentLog.mu.Lock()
	defer r.absentLog.mu.Unlock()
	if r.absentLog.from == 0 {
		return 0
	}
	return max(r.absentLog.from, r.State.Floor())
}

// LogShortfall returns why the replica has given up log that an absent member may need, or "" if it has not.
func (r *Replica) LogShortfall() LogShortfall {
	r.absentLog.mu.Lock()
	defer r.absentLog.mu.Unlock()
	return r.absentLog.shortfall
}
