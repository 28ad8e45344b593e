package edge

import (
	"math"
	"slices"
)

// flow tracks the requests of one application. Under overload each pool is divided by weighted max-min fairness: every
// flow gets its demand, up to a common level times its weight. A flow below the level is never rejected because of
// others. Unlike fixed shares, this leaves no capacity idle.
//
// A flow's demand is its peak concurrency plus its rejected and waiting requests in the last interval. An eighth of
// each pool is reserved for new demand.
type flow struct {
	name    string
	weight  float64
	inside  classCounts           // by class
	peak    classCounts           // of inside, in this interval
	refused classCounts           // in this interval
	waiting [readClasses][]waiter // by class, oldest first
}

const (
	// maxFlows limits the tracked flows. Further applications share the anonymous flow.
	maxFlows = 10_000
	// newcomerEighths of each pool are reserved for demand that arrives after the levels are set.
	newcomerEighths = 1
)

// unshared returns the levels that apply when all demand fits.
func unshared() [readClasses]float64 { return [readClasses]float64{math.Inf(1), math.Inf(1)} }

// flow returns an application's flow. The anonymous flow has the name "".
func (g *gate) flow(name string) *flow {
	f := g.flows[name]
	if f == nil && len(g.flows) >= maxFlows {
		name = ""
		f = g.flows[name]
	}
	if f == nil {
		f = &flow{name: name, weight: g.weight(name)}
		g.flows[name] = f
	}
	return f
}

// weight returns an application's relative share.
func (g *gate) weight(name string) float64 {
	if g.weightOf == nil || name == "" {
		return 1
	}
	return max(1, g.weightOf(name))
}

// fits reports whether another request of the class is within the flow's share.
func (f *flow) fits(c class, level [readClasses]float64) bool {
	inside := 0
	for pool := range f.inside {
		inside += f.inside[pool]
		if pool >= int(c) && inside > 0 && float64(inside+1) > level[pool]*f.weight {
			return false
		}
	}
	return true
}

// load returns the flow's requests in progress divided by its weight.
func (f *flow) load() float64 {
	return float64(f.inside[classRead]+f.inside[classBounded]) / f.weight
}

// waits reports whether the flow has waiters.
func (f *flow) waits() bool {
	return len(f.waiting[classRead])+len(f.waiting[classBounded]) > 0
}

// share sets the levels from the last interval's demand, and drops idle flows.
func (g *gate) share() {
	g.level = unshared()
	if len(g.flows) > 1 {
		for pool := range g.level {
			g.level[pool] = g.levelOf(pool)
		}
	}
	for name, f := range g.flows {
		if f.inside == (classCounts{}) && f.peak == (classCounts{}) && f.refused == (classCounts{}) && !f.waits() {
			delete(g.flows, name)
		}
		f.peak, f.refused, f.weight = f.inside, classCounts{}, g.weight(name)
	}
}

// demand is a flow's demand on a pool.
type demand struct {
	calls  int
	weight float64
}

// levelOf returns the highest level at which the capped demands fit in the pool.
func (g *gate) levelOf(pool int) float64 {
	wants, all := make([]demand, 0, len(g.flows)), 0
	for _, f := range g.flows {
		// Sum the demand of the pool's classes.
		var calls int
		for c := range pool + 1 {
			calls += f.peak[c] + f.refused[c] + len(f.waiting[c])
		}
		if calls > 0 {
			wants, all = append(wants, demand{calls, f.weight}), all+calls
		}
	}
	// Linearizable reads are admitted only while the last eighth of the limit is free.
	places := g.bound(classRead)
	room := float64(places) * (8 - newcomerEighths) / 8
	if len(wants) < 2 || float64(all) <= room {
		return math.Inf(1)
	}
	// Satisfy the smallest weighted demand first, and divide the remainder among the others.
	weights := 0.0
	for _, w := range wants {
		weights += w.weight
	}
	slices.SortFunc(wants, func(a, b demand) int {
		return int(math.Copysign(1, float64(a.calls)/a.weight-float64(b.calls)/b.weight))
	})
	for _, w := range wants {
		level := room / weights
		if float64(w.calls) > level*w.weight {
			return level
		}
		room, weights = room-float64(w.calls), weights-w.weight
	}
	return math.Inf(1)
}
