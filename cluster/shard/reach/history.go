package reach

import (
	"maps"
	"sync"
	"time"
)

const (
	// A peer is erratic for recoversAfter after one silence, and for erraticFor after a second within steadyAfter.
	erraticFor = 10 * time.Second
	// steadyAfter is how long a silence is remembered. It exceeds erraticFor, so that peers which have shared a fault do
	// not blame each other while their memories of it end.
	steadyAfter = 15 * time.Second
	// sameSilence is how long a peer must be heard for its next silence to count as another.
	sameSilence = 500 * time.Millisecond
)

// History remembers the recent silences of a node's peers. Times are the node's uptime. The zero value is ready to use,
// and it is safe for concurrent use.
type History struct {
	mu       sync.Mutex
	silences map[string]silence
}

// silence describes a peer's last silence.
type silence struct {
	// last is when it was last observed.
	last time.Duration
	// repeated means that it followed another.
	repeated bool
}

// Note records a peer's contact, and its result of [Limits.IsStalled]. A peer that has closed its connection or has
// not had one is restarting, which is no fault of its link.
func (h *History) Note(now time.Duration, peer string, c Contact, stalled bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.Broken > 0 || !c.Known {
		delete(h.silences, peer)
		return
	}
	if !stalled {
		return
	}
	maps.DeleteFunc(h.silences, func(_ string, s silence) bool { return now-s.last >= steadyAfter })
	if h.silences == nil {
		h.silences = map[string]silence{}
	}
	s, recent := h.silences[peer]
	h.silences[peer] = silence{last: now, repeated: recent && (s.repeated || now-s.last >= sameSilence)}
}

// IsErratic reports whether a peer was silent so recently that it is likely to be again, even if it is heard now.
func (h *History) IsErratic(now time.Duration, peer string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, recent := h.silences[peer]
	if s.repeated {
		return now-s.last < erraticFor
	}
	return recent && now-s.last < recoversAfter
}

// IsSteady reports whether no silence of a peer is remembered.
func (h *History) IsSteady(now time.Duration, peer string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	s, recent := h.silences[peer]
	return !recent || now-s.last >= steadyAfter
}
