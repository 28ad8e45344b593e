package quota

import (
	"time"
)

// A node that is started again counts from nothing. What it let in before is known to those who
// heard it, and they tell each other and the node itself, until the interval ends: or each
// rolling restart would give out every quota again.

// maxLosers bounds the nodes of which it is known what they lost of one counter.
const maxLosers = 100

// lost is what nodes let in, in an interval, before they were started again.
type lost struct {
	interval time.Duration
	window   int64
	requests map[string]int64 // by node
}

func (l lost) over(now time.Time) bool {
	return l.interval <= 0 || now.UnixNano()/int64(l.interval) > l.window
}

// compare looks for what a node has lost: it tells less than it did, of the same interval.
func (l *Ledger) compare(node string, before, heard telling) {
	for n, e := range heard.entries {
		old := before.entries[n]
		same := old.Interval == e.Interval && old.Window == e.Window
		if same && e.Used >= old.Used {
			e.lostBefore = old.lostBefore
		} else {
			if same {
				l.lose(n, old, node, old.lostBefore+old.Used)
			}
			if known := l.lost[n]; known.interval == e.Interval && known.window == e.Window {
				e.lostBefore = known.requests[node]
			}
		}
		heard.entries[n] = e
	}
	full := len(heard.entries) >= maxTold/2
	for n, old := range before.entries {
		switch _, told := heard.entries[n]; {
		case told || old.over(heard.at):
		case full: // there may have been no room for it
			old.Demand = 0
			heard.entries[n] = old
		default:
			l.lose(n, old, node, old.lostBefore+old.Used)
		}
	}
}

// lose notes what a node has lost of the interval of an entry. Several find it out, one before
// the other: the most that anybody knows of counts.
func (l *Ledger) lose(n name, of entry, node string, requests int64) {
	known, there := l.lost[n]
	if known.interval != of.Interval || known.window < of.Window {
		known = lost{of.Interval, of.Window, map[string]int64{}}
	}
	_, again := known.requests[node]
	if known.window > of.Window || known.over(l.now()) || requests <= 0 || requests > maxRequests ||
		!again && len(known.requests) >= maxLosers || !there && len(l.lost) >= maxCounters {
		return
	}
	known.requests[node] = max(known.requests[node], requests)
	l.lost[n] = known
}
