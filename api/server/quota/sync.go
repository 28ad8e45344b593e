package quota

import (
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// SyncInterval is the interval at which nodes exchange their counts.
const SyncInterval = 250 * time.Millisecond

// forgetAfter is how long after its last report a node keeps its share of a spike limit.
const forgetAfter = 8 * SyncInterval

// maxReportEntries limits the entries in a report. The most used counters are kept.
const maxReportEntries = 10_000

// entry is one counter in a report. Its JSON form is part of the protocol between nodes.
type entry struct {
	Application string `json:"a,omitempty"`
	Part        string `json:"p,omitempty"`
	Window      int64  `json:"w,omitempty"`
	Used        int64  `json:"u,omitempty"`
	// Interval is the length of windows.
	Interval time.Duration `json:"i,omitempty"`
	// Demand is the number of attempts per second.
	Demand float64 `json:"d,omitempty"`
	// Lost maps nodes to the requests that they admitted before restarting. If it is set, Used and Demand are unused.
	Lost map[string]int64 `json:"l,omitempty"`
	// lostBefore is the count that the node had already lost when it began counting Used.
	lostBefore int64
}

func (e entry) name() name { return name{e.Application, e.Part} }

// peerReport is a node's latest report, and the time at which it arrived.
type peerReport struct {
	at      time.Time
	entries map[name]entry
}

// over reports whether e has no usage in a current window.
func (e entry) over(now time.Time) bool {
	return e.Used == 0 || e.Interval <= 0 || now.UnixNano()/int64(e.Interval) > e.Window
}

// Report returns this node's report of active counters for its peers, and discards idle counters.
func (l *Ledger) Report() []byte {
	now := l.now()
	l.mu.Lock()
	entries := []entry{} // losses go first, because older releases keep only a name's last entry
	for n, known := range l.lost {
		if known.over(now) {
			delete(l.lost, n)
		} else if len(entries) < maxReportEntries/2 {
			entries = append(entries, entry{Application: n.application, Part: n.part, Window: known.window, Interval: known.interval, Lost: maps.Clone(known.requests)})
		}
	}
	losses := len(entries)
	for n, c := range l.counters {
		c.mu.Lock()
		e := entry{Application: n.application, Part: n.part, Window: c.window, Used: c.used, Interval: c.interval, Demand: c.demand(now)}
		// An idle counter is equivalent to a new one.
		idle := now.Unix()-c.second > spentAfter && now.UnixNano() >= (c.window+1)*int64(c.interval)
		c.mu.Unlock()
		switch {
		case idle:
			delete(l.counters, n)
		case e.Used > 0 || e.Demand > 0:
			entries = append(entries, e)
		}
	}
	l.mu.Unlock()
	if len(entries) > maxReportEntries {
		slices.SortFunc(entries[losses:], func(a, b entry) int { return int(b.Used - a.Used) })
		entries = entries[:maxReportEntries]
	}
	text, err := json.Marshal(entries)
	if err != nil {
		return []byte("[]") // unreachable, because counters are finite
	}
	return text
}

// Idle reports whether the ledger has no counters, in which case it need not poll its peers.
func (l *Ledger) Idle() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.counters) == 0
}

// Merge merges another node's report. It ignores a malformed one.
func (l *Ledger) Merge(node string, report []byte) {
	var entries []entry
	if len(report) == 0 || json.Unmarshal(report, &entries) != nil || len(entries) > maxReportEntries {
		return
	}
	heard := peerReport{l.now(), make(map[name]entry, len(entries))}
	losses := 0
	for _, e := range entries {
		if e.Lost != nil {
			entries[losses] = e
			losses++
		} else if e.Used >= 0 && e.Used <= maxRequests && e.Demand >= 0 && e.Demand <= maxRequests {
			heard.entries[e.name()] = e
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.suspended.Load() {
		return
	}
	before := l.reports[node]
	for _, e := range entries[:losses] {
		for loser, requests := range e.Lost {
			l.recordLoss(e.name(), e, loser, requests)
		}
	}
	l.detectRestart(node, before, heard)
	l.reports[node] = heard
	for _, e := range entries[:losses] {
		l.sum(e.name())
	}
	for n := range heard.entries {
		l.sum(n)
	}
	for n := range before.entries {
		if _, again := heard.entries[n]; !again {
			l.sum(n)
		}
	}
}

// ExpirePeers discards the demand of nodes that have stopped reporting. Their usage still counts until its window ends. Call
// it with each exchange.
func (l *Ledger) ExpirePeers() {
	now := l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for node, heard := range l.reports {
		if now.Sub(heard.at) <= forgetAfter {
			continue
		}
		left := peerReport{now, map[name]entry{}}
		for n, e := range heard.entries {
			e.Demand = 0
			if !e.over(now) {
				left.entries[n] = e
			}
		}
		l.reports[node] = left
		if len(left.entries) == 0 {
			delete(l.reports, node)
		}
		for n := range heard.entries {
			l.sum(n)
		}
	}
}

// sum recomputes a counter's remote demand, and its remote usage in the latest reported window. l.mu must be held.
func (l *Ledger) sum(n name) {
	var window, used int64
	demand := 0.0
	for _, heard := range l.reports {
		e, ok := heard.entries[n]
		if !ok {
			continue
		}
		demand += e.Demand
		switch {
		case e.Window > window:
			window, used = e.Window, e.Used
		case e.Window == window:
			used += e.Used
		}
	}
	if known := l.lost[n]; known.window >= window {
		if known.window > window {
			window, used = known.window, 0
		}
		for _, requests := range known.requests {
			used += requests
		}
	}
	c := l.make(n)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.elsewhereWindow, c.elsewhere, c.demandElsewhere = window, used, demand
}
