package leasepolicy

import (
	"maps"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// ObjectionInterval is how often a leader repeats its objections.
	ObjectionInterval = 50 * time.Millisecond
	// heedAfter is how long a voter must keep receiving an objection. To a leader that is cut off or paused, every holder
	// seems late, but its messages then arrive all at once or never.
	heedAfter = 90 * time.Millisecond
	// refusalLasts is how long a refusal outlasts the last objection. A follower that is still behind is late again by then.
	refusalLasts = time.Second
)

// Objection is a leader's request to stop renewing a server's promises.
type Objection struct {
	Holder raft.ServerID `json:"holder"`
	// Entry is the index of the entry for which the holder is late, or 0 for a lasting reason.
	Entry uint64 `json:"entry,omitempty"`
}

// Refusals holds the objections that a voter has received for one shard. The caller must serialise all calls.
type Refusals struct{ byID map[raft.ServerID]*refusal }

// refusal is the state of the objections to one holder.
type refusal struct {
	// first and last are when the objections about entry arrived.
	entry       uint64
	first, last time.Time
	until       time.Time
	// used means that a request has been refused.
	used bool
}

// Note records one message from the current leader.
func (rs *Refusals) Note(objections []Objection, now time.Time) {
	if rs.byID == nil {
		rs.byID = map[raft.ServerID]*refusal{}
	}
	maps.DeleteFunc(rs.byID, func(_ raft.ServerID, r *refusal) bool { return now.Sub(r.last) >= refusalLasts })
	for _, o := range objections {
		r := rs.byID[o.Holder]
		if r == nil {
			r = &refusal{first: now}
			rs.byID[o.Holder] = r
		}
		if r.entry != o.Entry {
			r.entry, r.first = o.Entry, now
		}
		r.last = now
		if now.Sub(r.first) >= heedAfter {
			r.until = now.Add(refusalLasts)
		}
	}
}

// Refuses reports whether a server's request should be refused, and whether it is the first of a series.
func (rs *Refusals) Refuses(server raft.ServerID, now time.Time) (refuses, first bool) {
	r := rs.byID[server]
	if r == nil {
		return false, false
	}
	refuses = now.Before(r.until)
	first = refuses && !r.used
	r.used = refuses
	return refuses, first
}
