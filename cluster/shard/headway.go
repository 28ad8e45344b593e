package shard

import "time"

// headway estimates the growth rate of a shard's log from the leader's visible index. It is not safe for concurrent
// use.
type headway struct {
	at        time.Time
	visible   uint64
	perSecond float64
}

// headwaySpan is how long growth is measured for.
const headwaySpan = time.Second

// note records the current visible index and returns the rate in entries per second.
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
