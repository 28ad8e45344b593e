package shard

import "time"

// headway tells how fast a shard's log grows, by what its leader says is visible. It is
// for one goroutine.
type headway struct {
	at        time.Time
	visible   uint64
	perSecond float64
}

// headwaySpan is how long growth is measured for.
const headwaySpan = time.Second

// note takes what is visible now, and returns how many entries a second were added.
func (h *headway) note(now time.Time, visible uint64) (perSecond float64) {
	if h.at.IsZero() {
		h.at, h.visible = now, visible
	}
	if passed := now.Sub(h.at); passed >= headwaySpan {
		h.perSecond = float64(visible-min(visible, h.visible)) / passed.Seconds()
		h.at, h.visible = now, visible
	}
	return h.perSecond
}
