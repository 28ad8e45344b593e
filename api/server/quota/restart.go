package quota

import (
	"time"
)

// A restarted node counts from zero. Its peers remember its earlier counts, and share them with each other and with the
// node until the window ends. Otherwise a rolling restart would reset every quota.

// maxRestartedNodes limits the restarted nodes tracked for one counter.
const maxRestartedNodes = 100

// lostCounts holds the requests that nodes admitted in one window before they restarted.
type lostCounts struct {
	interval time.Duration
	window   int64
	requests map[string]int64 // by node
}

func (l lostCounts) over(now time.Time) bool {
	return l.interval <= 0 || now.UnixNano()/int64(l.interval) > l.window
}

// detectRestart detects counts that a node lost in a restart: its new report is lower than its previous one for the same
// window.
func (l *Ledger) detectRestart(node string, before, heard peerReport) {
	for n, e := range heard.entries {
		old := before.entries[n]
		same := old.Interval == e.Interval && old.Window == e.Window
		if same && e.Used >= old.Used {
			e.lostBefore = old.lostBefore
		} else {
			if same {
				l.recordLoss(n, old, node, old.lostBefore+old.Used)
			}
			if known := l.lost[n]; known.interval == e.Interval && known.window == e.Window {
				e.lostBefore = known.requests[node]
			}
		}
		heard.entries[n] = e
	}
	full := len(heard.entries) >= maxReportEntries/2
	for n, old := range before.entries {
		switch _, reported := heard.entries[n]; {
		case reported || old.over(heard.at):
		case full: // the report may have been truncated
			old.Demand = 0
			heard.entries[n] = old
		default:
			l.recordLoss(n, old, node, old.lostBefore+old.Used)
		}
	}
}

// recordLoss records the requests that a node lost in an entry's window. Peers may report different values, and the highest
// wins.
func (l *Ledger) recordLoss(n name, of entry, node string, requests int64) {
	known, there := l.lost[n]
	if known.interval != of.Interval || known.window < of.Window {
		known = lostCounts{of.Interval, of.Window, map[string]int64{}}
	}
	_, again := known.requests[node]
	if known.window > of.Window || known.over(l.now()) || requests <= 0 || requests > maxRequests ||
		!again && len(known.requests) >= maxRestartedNodes || !there && len(l.lost) >= maxCounters {
		return
	}
	known.requests[node] = max(known.requests[node], requests)
	l.lost[n] = known
}
