package quota

import (
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// TellEvery is how often nodes tell each other what they counted.
const TellEvery = 250 * time.Millisecond

// forgetAfter is how long after its last telling a node's demand no longer takes a share.
const forgetAfter = 8 * TellEvery

// maxTold bounds what is told at once: the counters that are asked most.
const maxTold = 10_000

// entry is one counter as a node tells it. The names are on the wire.
type entry struct {
	Application string `json:"a,omitempty"`
	Part        string `json:"p,omitempty"`
	Window      int64  `json:"w,omitempty"`
	Used        int64  `json:"u,omitempty"`
	// Interval is the length of windows.
	Interval time.Duration `json:"i,omitempty"`
	// Demand is what is asked for in a second.
	Demand float64 `json:"d,omitempty"`
	// Lost is what nodes let in before they were started again, by node: such an entry tells
	// nothing else.
	Lost map[string]int64 `json:"l,omitempty"`
	// lostBefore is what the node had lost when it began to count Used.
	lostBefore int64
}

func (e entry) name() name { return name{e.Application, e.Part} }

// telling is what a node said last, and when.
type telling struct {
	at      time.Time
	entries map[name]entry
}

// over reports whether the interval in which requests were let in has ended.
func (e entry) over(now time.Time) bool {
	return e.Used == 0 || e.Interval <= 0 || now.UnixNano()/int64(e.Interval) > e.Window
}

// Told is what this node tells the others: every counter that was used lately. The others
// are forgotten.
func (l *Ledger) Told() []byte {
	now := l.now()
	l.mu.Lock()
	entries := []entry{} // losses first: a node that does not know of them goes by the last entry of a name
	for n, known := range l.lost {
		if known.over(now) {
			delete(l.lost, n)
		} else if len(entries) < maxTold/2 {
			entries = append(entries, entry{Application: n.application, Part: n.part, Window: known.window, Interval: known.interval, Lost: maps.Clone(known.requests)})
		}
	}
	losses := len(entries)
	for n, c := range l.counters {
		c.mu.Lock()
		e := entry{Application: n.application, Part: n.part, Window: c.window, Used: c.used, Interval: c.interval, Demand: c.demand(now)}
		// An idle counter can be forgotten: a new one would say the same.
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
	if len(entries) > maxTold {
		slices.SortFunc(entries[losses:], func(a, b entry) int { return int(b.Used - a.Used) })
		entries = entries[:maxTold]
	}
	text, err := json.Marshal(entries)
	if err != nil {
		return []byte("[]") // of no value that a counter has
	}
	return text
}

// Idle reports whether nothing is counted here, so that nobody needs to be asked.
func (l *Ledger) Idle() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.counters) == 0
}

// Hear takes what another node told. What cannot be read changes nothing.
func (l *Ledger) Hear(node string, told []byte) {
	var entries []entry
	if len(told) == 0 || json.Unmarshal(told, &entries) != nil || len(entries) > maxTold {
		return
	}
	heard := telling{l.now(), make(map[name]entry, len(entries))}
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
	before := l.heard[node]
	for _, e := range entries[:losses] {
		for loser, requests := range e.Lost {
			l.lose(e.name(), e, loser, requests)
		}
	}
	l.compare(node, before, heard)
	l.heard[node] = heard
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

// Forget has the demand of nodes that say nothing any longer count no more; what they let
// in still does, until its interval ends. It is called as often as nodes are asked.
func (l *Ledger) Forget() {
	now := l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for node, heard := range l.heard {
		if now.Sub(heard.at) <= forgetAfter {
			continue
		}
		left := telling{now, map[name]entry{}}
		for n, e := range heard.entries {
			if e.Demand = 0; !e.over(now) {
				left.entries[n] = e
			}
		}
		l.heard[node] = left
		if len(left.entries) == 0 {
			delete(l.heard, node)
		}
		for n := range heard.entries {
			l.sum(n)
		}
	}
}

// sum adds up what the other nodes told of one counter, in the latest interval of any.
func (l *Ledger) sum(n name) {
	var window, used int64
	demand := 0.0
	for _, heard := range l.heard {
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
