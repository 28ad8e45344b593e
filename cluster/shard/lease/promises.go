package lease

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Promises is a voter's record of its promises for one shard. It must outlive the replica.
//
// One lock must cover each call together with the reading of its arguments. A voter must store entries before it calls
// Holders for their acknowledgement.
type Promises struct {
	// Started is a time after the node's previous process had ended, whose promises are unknown.
	Started time.Time
	series  []series
}

// series is an unbroken series of promises to one server.
type series struct {
	holder raft.ServerID
	floor  uint64
	until  time.Time
}

// Holders lists the servers to which a voter has a promise.
type Holders struct {
	// Unknown means that any server may have one.
	Unknown bool            `json:"unknown,omitempty"`
	Servers []raft.ServerID `json:"servers,omitempty"`
}

// Make records a promise for a request that arrived before now, and returns its floor. It returns false for a server
// that is no member, which would block the leader without receiving its log.
func (p *Promises) Make(to raft.ServerID, log Log, now time.Time) (floor uint64, ok bool) {
	if !log.Members.Has(to) {
		return 0, false
	}
	p.series = slices.DeleteFunc(p.series, func(s series) bool { return !now.Before(s.until) })
	at := slices.IndexFunc(p.series, func(s series) bool { return s.holder == to })
	if at < 0 {
		at = len(p.series)
		p.series = append(p.series, series{holder: to, floor: log.end()})
	}
	s := &p.series[at]
	s.until = now.Add(VoterDuration)
	s.floor = min(s.floor, log.end()) // no holder could reach an entry that was truncated
	return s.floor, true
}

// Holders returns the servers whose promises have not ended.
func (p *Promises) Holders(now time.Time) Holders {
	holders := Holders{Unknown: now.Before(p.Started.Add(VoterDuration))}
	for _, s := range p.series {
		if now.Before(s.until) {
			holders.Servers = append(holders.Servers, s.holder)
		}
	}
	return holders
}
