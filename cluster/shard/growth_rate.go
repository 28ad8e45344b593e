package shard

import "time"

// growthRate estimates the growth rate of a shard's log from the leader's visible index. It is not safe for concurrent
// use.
type growthRate struct {
	at        time.Time
	visible   uint64
	perSecond float64
}

// growthWindow is how long growth is measured for.
const growthWindow = time.Second

// note records the current visible index and returns the rate in entries per second.
func (h *growthRate) note(now time.Time, visible uint64) (perSecond float64) {
	if h.at.IsZero() {
		h.at, h.visible = now, visible
	}
	if passed := now.Sub(h.at); passed >= growthWindow {
		h.perSecond = float64(visible-min(visible, h.visible)) / passed.Seconds()
		h.at, h.visible = now, visible
	}
	return h.perSecond
}
