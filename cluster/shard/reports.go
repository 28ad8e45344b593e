package shard

import (
	"maps"
	"math"
	"sync"
	"time"
)

// origins counts a shard's writes by data centre, with exponential decay.
type origins struct {
	mu   sync.Mutex
	from map[string]float64
	at   time.Time
}

// originsHalf is the half-life of the counts.
const originsHalf = time.Minute

func (o *origins) Count(centre string, writes int, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.age(now)
	o.from[centre] += float64(writes)
}

// age decays the counts. The caller must hold o.mu.
func (o *origins) age(now time.Time) {
	if o.from == nil {
		o.from = map[string]float64{}
	} else if passed := now.Sub(o.at); passed > time.Second {
		for centre := range o.from {
			o.from[centre] *= math.Exp2(-passed.Seconds() / originsHalf.Seconds())
		}
	} else {
		return
	}
	o.at = now
}

func (o *origins) Shares(now time.Time) map[string]float64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.age(now)
	return maps.Clone(o.from)
}

// reports holds the visible index that each follower last reported.
type reports struct {
	mu sync.Mutex
	of map[string]report
}

type report struct {
	visible uint64
	// lacks is how far visible trailed the leader's visible index.
	lacks uint64
	at    time.Time
}

// note records a follower's visible index. here is the leader's.
func (r *reports) note(server string, visible, here uint64, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of == nil {
		r.of = map[string]report{}
	}
	r.of[server] = report{visible, here - min(here, visible), at}
}

// forget discards a server's report.
func (r *reports) forget(server string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.of, server)
}

// maxPromotionLag is how far a learner's visible index may lag when it is promoted, about a second of heavy writes. A voter
// applies its backlog unthrottled, so a larger one would starve the node's other work.
const maxPromotionLag = 1024

// CaughtUp reports whether the server's last report was within maxPromotionLag of the leader. A server that shows
// nothing has not [Replica.CaughtUp], however short the log is.
func (r *reports) CaughtUp(server string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	latest, known := r.of[server]
	return known && latest.visible > 0 && latest.lacks <= maxPromotionLag
}

// IsCurrent reports whether the server's last report had everything that was visible at the leader.
func (r *reports) IsCurrent(server string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	latest, known := r.of[server]
	return known && latest.lacks == 0
}

// last returns the visible index that a server last reported, and when. Both are zero if it has reported none.
func (r *reports) last(server string) (visible uint64, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of[server].visible, r.of[server].at
}
