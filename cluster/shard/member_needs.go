package shard

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A member that has been away can catch up from the log, if the other replicas have kept it, and garbage collection has
// not passed the member meanwhile. [needOf] decides what each member still needs, and both the log and collection follow
// that decision:
//
//   - Every replica keeps the log from the collection floor while a member lacks entries; see [absentLog].
//   - The leader keeps the floor below such a member, until it has had to give up the log that the member lacks. It then
//     *passes* the member, which needs a copy anyway. The limits on the log therefore bound the garbage too.

// need is what the other replicas keep for a member.
type need uint8

const (
	// needsNothing is for a member that has stored what is visible.
	needsNothing need = iota
	// needsLog is for a member that lacks entries, and may catch up from the log.
	needsLog
	// needsSnapshotLog is for a member that is receiving a copy, and needs the log that follows it.
	needsSnapshotLog
	// needsCopy is for a member that has been passed.
	needsCopy
	// isGone is for a member that cannot return.
	isGone
)

// memberFacts is what a replica knows of another member.
type memberFacts struct {
	// mayReturn is false if the member's node has been removed or wiped.
	mayReturn bool
	// claim is the member's response, or nil if there was none. copying is the result of [copyClaims.update].
	claim   *CopyClaim
	copying bool
	// position is an index that the member is known to have stored, or 0.
	position uint64
	// passed means that a leader has passed the member before.
	passed bool
}

// logFacts describes the replica's own log.
type logFacts struct {
	// visible was read before the members were asked. first is the oldest entry, and floor the collection floor.
	visible, first, floor uint64
	// givenUp means that the replica has stopped keeping all of the log for its absent members.
	givenUp bool
}

// needOf decides what a member needs. It judges by positions, because a member that has not heard from its leader
// believes that it has caught up.
func needOf(m memberFacts, log logFacts) need {
	hasStored := m.claim != nil && !m.claim.Behind && m.claim.Stored >= log.visible
	// Until the floor has passed a member, the member has at least reached the floor.
	outOfReach := log.givenUp && log.first > max(m.position, log.floor)+1
	switch {
	case hasStored:
		return needsNothing
	case m.claim == nil && !m.mayReturn:
		return isGone
	case m.copying:
		return needsSnapshotLog
	case m.passed && m.position < log.floor, outOfReach:
		return needsCopy
	}
	return needsLog
}

// reviewMembers asks the other members what they have, decides what they need, and applies that to the log. passed lists
// the members that a leader has passed, if that is known.
func (r *Replica) reviewMembers(ctx context.Context, passed []raft.ServerID) map[raft.ServerID]need {
	// After a restart the replica's own visible index starts at 0, and then follows the replay of its log. By that measure
	// every member would seem to have everything.
	visible := max(r.Visible.Load(), r.asFollower.announced.Load())
	if visible == 0 {
		visible = r.Group().LastIndex()
	}
	log := logFacts{visible: visible, floor: r.State.Floor(), givenUp: r.absentLog.isGivenUp()}
	log.first, _, _ = r.Host.Store.Log(uint32(r.ID)).Bounds() // the compaction reports a failure
	var mu sync.Mutex
	var asking sync.WaitGroup
	needs, absent, lowest := map[raft.ServerID]need{}, false, uint64(math.MaxUint64)
	for _, member := range r.Group().Membership.Members().Servers {
		if string(member.ID) == r.Server {
			continue
		}
		asking.Go(func() {
			facts := r.askMember(ctx, member.ID)
			facts.passed = slices.Contains(passed, member.ID)
			need := needOf(facts, log)
			mu.Lock()
			defer mu.Unlock()
			needs[member.ID] = need
			if need != needsNothing && need != isGone {
				absent, lowest = true, min(lowest, facts.position)
			}
		})
	}
	asking.Wait()
	r.reviewAbsentLog(absent, lowest)
	return needs
}

// askMember gathers the facts about a member.
func (r *Replica) askMember(ctx context.Context, member raft.ServerID) memberFacts {
	m := memberFacts{mayReturn: r.Host.Places.MayReturn(string(member)), claim: r.fetchClaim(ctx, member)}
	m.copying = r.claims.update(r.Clock.Base.Now(), member, m.claim)
	m.position, _ = r.AsLeader.Reports.last(string(member))
	if m.claim != nil {
		m.position = max(m.position, m.claim.Stored)
	}
	return m
}

// CollectionLimit is how far a leader may collect garbage.
type CollectionLimit struct {
	// Floor is the highest floor that leaves no member without what it needs. Member is the one that limits it, if any.
	Floor  uint64
	Member raft.ServerID
	// Passed lists the members that the floor ignores because they need a copy. A later leader must be told of them,
	// because it cannot see from its own log that they have been passed.
	Passed []raft.ServerID
}

// CollectionLimit returns how far a leader may collect garbage, given the members that had been passed. It sends nothing
// if every member has reported its visible index since the given time, and had everything.
func (r *Replica) CollectionLimit(ctx context.Context, passed []raft.ServerID, since time.Time) CollectionLimit {
	members := slices.DeleteFunc(slices.Clone(r.Group().Membership.Members().Servers), func(s raft.Server) bool {
		return string(s.ID) == r.Server
	})
	isInDoubt := func(s raft.Server) bool {
		_, at := r.AsLeader.Reports.last(string(s.ID))
		return at.Before(since) || !r.AsLeader.Reports.IsCurrent(string(s.ID))
	}
	var needs map[raft.ServerID]need
	if len(passed) > 0 || slices.ContainsFunc(members, isInDoubt) {
		needs = r.reviewMembers(ctx, passed)
	}
	limit := CollectionLimit{Floor: math.MaxUint64}
	for _, member := range members {
		visible, _ := r.AsLeader.Reports.last(string(member.ID))
		switch need := needs[member.ID]; {
		case need == needsCopy:
			limit.Passed = append(limit.Passed, member.ID)
		case need != isGone && visible < limit.Floor:
			limit.Floor, limit.Member = visible, member.ID
		}
	}
	return limit
}

// ReviewGivenUpLog asks the members again if the replica has given up log for one. A quiet shard has no compaction that
// would notice the member's return.
func (r *Replica) ReviewGivenUpLog(ctx context.Context) {
	if r.Group() != nil && r.absentLog.isGivenUp() {
		r.reviewMembers(ctx, nil)
	}
}
