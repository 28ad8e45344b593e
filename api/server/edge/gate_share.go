package edge

import (
	"math"
	"slices"
)

// flow is the calls of one application, as the gate knows them. Where there is not room
// for all, the places of each pool are shared as water is: everybody has what they want up
// to one level, which is as high as there is room for, and a weight of two is two. So
// whoever wants less than the level is never refused for what others do, however many
// those send; and what nobody wants is anybody's.
//
// What a flow wants is what it had inside at most, and was refused, in the last interval. An
// eighth of the places is kept from those at the level for who comes meanwhile.
//
// The rejected try: a fixed share for each application. It leaves a node half idle when
// one application has much to do and the others do not.
type flow struct {
	name    string
	weight  float64
	inside  [3]int      // by class
	peak    [3]int      // of inside, in this interval
	refused [3]int      // in this interval
	waiting [3][]waiter // by class, in the order in which they came
}

const (
	// maxFlows bounds the flows that are told apart. Beyond it whoever is new shares one.
	maxFlows = 10_000
	// newcomerEighths of a pool are for who was not there when the levels were set.
	newcomerEighths = 1
)

// unshared is the levels where there is room for all.
func unshared() [3]float64 { return [3]float64{math.Inf(1), math.Inf(1), math.Inf(1)} }

// flow returns the flow of a name; nobody's is "".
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

// weight is how much of a share an application has beside others.
func (g *gate) weight(name string) float64 {
	if g.weightOf == nil || name == "" {
		return 1
	}
	return max(1, g.weightOf(name))
}

// fits reports whether one call more of the class is within the flow's share.
func (f *flow) fits(c class, level [3]float64) bool {
	inside := 0
	for pool := range f.inside {
		inside += f.inside[pool]
		if pool >= int(c) && inside > 0 && float64(inside+1) > level[pool]*f.weight {
			return false
		}
	}
	return true
}

// load is how much of its share a flow has.
func (f *flow) load() float64 {
	return float64(f.inside[classWrite]+f.inside[classRead]+f.inside[classBounded]) / f.weight
}

// waits reports whether a call of the flow waits for its place.
func (f *flow) waits() bool {
	return len(f.waiting[classWrite])+len(f.waiting[classRead])+len(f.waiting[classBounded]) > 0
}

// share sets the levels by what was wanted since it last did, and forgets who is gone.
func (g *gate) share() {
	g.level = unshared()
	if len(g.flows) > 1 {
		for pool := range g.level {
			g.level[pool] = g.levelOf(pool)
		}
	}
	for name, f := range g.flows {
		if f.inside == [3]int{} && f.peak == [3]int{} && f.refused == [3]int{} && !f.waits() {
			delete(g.flows, name)
		}
		f.peak, f.refused, f.weight = f.inside, [3]int{}, g.weight(name)
	}
}

// want is what a flow wants of a pool.
type want struct {
	calls  int
	weight float64
}

// levelOf is the highest level at which a pool holds what is wanted up to it.
func (g *gate) levelOf(pool int) float64 {
	wants, all := make([]want, 0, len(g.flows)), 0
	for _, f := range g.flows {
		// How many calls of the classes up to the pool's the flow would have inside.
		var calls int
		for c := range pool + 1 {
			calls += f.peak[c] + f.refused[c] + len(f.waiting[c])
		}
		if calls > 0 {
			wants, all = append(wants, want{calls, f.weight}), all+calls
		}
	}
	// Linearizable reads come in only while the last eighth of everything is free.
	places := g.bound(min(pool, int(classRead)))
	if pool == int(classWrite) && g.writes.limit > 0 {
		places = min(places, g.writes.limit)
	}
	room := float64(places) * (8 - newcomerEighths) / 8
	if len(wants) < 2 || float64(all) <= room {
		return math.Inf(1)
	}
	// The flow that wants least for its weight is served first, and what is left is for the others.
	weights := 0.0
	for _, w := range wants {
		weights += w.weight
	}
	slices.SortFunc(wants, func(a, b want) int {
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
