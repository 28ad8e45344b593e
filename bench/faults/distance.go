package faults

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/meter"
	"vertebra/cluster/placement"
)

// Distance says how clients are measured in three data centres. The Config's nodes above
// three stand beside the first ones; its voters are one in each data centre.
type Distance struct {
	// Each is how long each kind of call is measured, Cut how long a data centre is cut off.
	Each, Cut time.Duration
	// Patience is how long moves, and the way back of what was cut off, may take.
	Patience time.Duration
}

// dataCentres are three; oneWay says how far apart.
var dataCentres = [...]string{"dc1", "dc2", "dc3"}

// oneWay is how long a byte is under way between two data centres.
func oneWay(a, b string) time.Duration {
	if a > b {
		a, b = b, a
	}
	switch {
	case a == b:
		return 0
	case a == "dc1" && b == "dc2":
		return 10 * time.Millisecond
	case a == "dc1":
		return 20 * time.Millisecond
	}
	return 35 * time.Millisecond
}

func roundTrip(a, b string) time.Duration { return 2 * oneWay(a, b) }

// nearest is the round trip to the nearest other data centre: with one voter in each of
// three, a majority.
func nearest(to string) time.Duration {
	least := time.Hour
	for _, other := range dataCentres {
		if other != to {
			least = min(least, roundTrip(to, other))
		}
	}
	return least
}

// boundSeconds is the bound of bounded calls.
const boundSeconds = 5

// callKind is a kind of call from a distance.
type callKind struct {
	name string
	// led: what it costs depends on where the shard is led.
	led bool
	// alone: one client after another. Otherwise there is one at each node, and they meet
	// at the leaders.
	alone bool
	// writes change what a search looks for.
	writes  bool
	request func(s *subject, coiner *coiner) call.Request
	// expected is what the distances alone make of it.
	expected func(from, leader string) (time.Duration, string)
}

// callKinds are in the order in which they are measured: writes, which change what a
// search looks for, last.
func callKinds() []callKind {
	near := func(string, string) (time.Duration, string) { return 0, "nothing crosses" }
	search := func(s *subject, _ *coiner) call.Request { return searchRequest(s, s.first) }
	write := func(s *subject, c *coiner) call.Request { return writeRequest(s, s.newest().version, c.name()) }
	return []callKind{
		{"read max-age=5", false, false, false, func(s *subject, _ *coiner) call.Request { return boundedRequest(s, boundSeconds) }, near},
		{"search max-age=5", false, false, false, func(s *subject, c *coiner) call.Request {
			r := search(s, c)
			r.Header.Set("Cache-Control", fmt.Sprintf("max-age=%d", boundSeconds))
			return r
		}, near},
		{"linearizable read", true, true, false, func(s *subject, _ *coiner) call.Request { return readRequest(s) }, readExpected},
		{"linearizable search", false, true, false, search, searchExpected},
		{"write", true, true, true, write, writeExpected},
		{"write, all at once", true, false, true, write, writeExpected},
	}
}

// searchExpected: a search is of all shards, and they are led everywhere.
func searchExpected(from, _ string) (longest time.Duration, how string) {
	for _, leader := range dataCentres {
		crossing, _ := readExpected(from, leader)
		longest = max(longest, crossing)
	}
	return longest, "without leases, a round trip to the farthest leader, if there is one everywhere"
}

func readExpected(from, leader string) (time.Duration, string) {
	if from == leader {
		return nearest(from), "without a lease, a round trip to the nearest voter"
	}
	return roundTrip(from, leader), "without a lease, a round trip to the leader's data centre"
}

func writeExpected(from, leader string) (time.Duration, string) {
	if from == leader {
		return nearest(leader), "a round trip to the nearest majority"
	}
	return roundTrip(from, leader) + nearest(leader), "a round trip to the leader's, and its to the nearest majority"
}

// Distant is what calls of one kind cost in one data centre.
type Distant struct {
	From string `json:"from"`
	Kind string `json:"kind"`
	// Leader is the data centre that leads the shards asked for; empty for those of all.
	Leader  string           `json:"leader,omitempty"`
	Latency Latency          `json:"latency"`
	Failed  map[string]int64 `json:"failed"`
	// Near and Far count what other nodes answered, of the data centre and of others; Proofs
	// the rounds in which the nodes of the data centre asked others whether what they have
	// is current.
	Near   float64 `json:"near"`
	Far    float64 `json:"far"`
	Proofs float64 `json:"proofs"`
	// Beside is the same without the distances, of all leaders together.
	Beside Latency `json:"beside"`
	// ExpectedMs is what the distances alone make of it, Expected how.
	ExpectedMs float64 `json:"expectedMs"`
	Expected   string  `json:"expected"`
	// Moved: shards changed their leaders meanwhile, so that some calls belong elsewhere.
	Moved bool `json:"moved,omitempty"`
}

// Wide is all that was seen in three data centres.
type Wide struct {
	Calls []Distant `json:"calls"`
	Cut   CutOff    `json:"cutOff"`
}

// MeasureDistance measures calls in three data centres, and then cuts one off.
func MeasureDistance(ctx context.Context, c Config, d Distance) (seen Wide, err error) {
	beside := c.Nodes - len(dataCentres)
	c.Nodes = len(dataCentres)
	m := &distant{config: c, distance: d, coiner: newCoiner(c.Seed), subjects: map[place][]*subject{}}
	err = inLab(ctx, c, "wan", func(l *lab) error {
		m.lab = l
		for i := range beside {
			n, err := m.lab.joining(dataCentres[i%len(dataCentres)])
			if err != nil {
				return err
			}
			if err := m.lab.add(ctx, n); err != nil {
				return err
			}
		}
		if err := m.lab.waitWell(ctx, m.distance.Patience); err != nil {
			return err
		}
		if err := m.populate(ctx); err != nil {
			return err
		}
		for _, writes := range []bool{false, true} {
			calls, err := m.measureBeside(ctx, writes)
			seen.Calls = append(seen.Calls, calls...)
			if err != nil {
				return err
			}
		}
		var err error
		seen.Cut, err = m.cutOff(ctx)
		return err
	})
	return seen, err
}

// distant is a measurement under way.
type distant struct {
	lab      *lab
	config   Config
	distance Distance
	coiner   *coiner
	// subjects are those that one node's client asks for, of one shard; those of the node ""
	// are written while a data centre is cut off.
	subjects map[place][]*subject
}

type place struct {
	node  string
	shard uint32
}

// stretch puts the distances in place, or takes them away.
func (m *distant) stretch(ctx context.Context, apart bool) error {
	links := ThreeCentres()
	if !apart {
		links = nil
	}
	if err := (&Cluster{lab: m.lab}).Spread(links); err != nil {
		return err
	}
	m.config.say("apart: %v", apart)
	// Round trips between nodes, and the ages of their copies, were measured before the change.
	if err := wait(ctx, 2*boundSeconds*time.Second); err != nil {
		return err
	}
	return m.lab.waitWell(ctx, m.distance.Patience)
}

// measureBeside measures the kinds that write, or those that do not, without the distances
// and with them.
func (m *distant) measureBeside(ctx context.Context, writes bool) (seen []Distant, err error) {
	kinds := slices.DeleteFunc(callKinds(), func(k callKind) bool { return k.writes != writes })
	if err := m.stretch(ctx, false); err != nil {
		return nil, err
	}
	beside := map[string]Latency{}
	for _, k := range kinds {
		k.led = false
		calls, err := m.measure(ctx, k)
		if err != nil {
			return nil, err
		}
		for _, d := range calls {
			beside[d.From+d.Kind] = d.Latency
		}
	}
	if err := m.stretch(ctx, true); err != nil {
		return nil, err
	}
	for _, k := range kinds {
		calls, err := m.measure(ctx, k)
		for _, d := range calls {
			d.Beside = beside[d.From+d.Kind]
			seen = append(seen, d)
		}
		if err != nil {
			return seen, err
		}
	}
	return seen, nil
}

// populate makes people until each node has a person of its own in each shard.
func (m *distant) populate(ctx context.Context) error {
	owners := []string{""}
	for _, n := range m.lab.nodes {
		owners = append(owners, n.id)
	}
	through := newLoad(m.lab, m.config)
	through.coiner = m.coiner
	w := through.newWorker(0)
	defer w.Close()
	given := map[uint32]int{}
	for i := range 100 * len(owners) * m.config.Shards {
		if len(m.subjects) == len(owners)*m.config.Shards {
			return nil
		}
		w.home = m.lab.nodes[i%len(m.lab.nodes)] // leaders go where writers are
		s, ok := w.create(ctx)
		if !ok {
			return fmt.Errorf("faults: somebody cannot be created: %w", ctx.Err())
		}
		shard, err := shardOf(s.known.position, m.config.Shards)
		if err != nil {
			return err
		}
		at := place{owners[given[shard]%len(owners)], shard}
		given[shard]++
		m.subjects[at] = append(m.subjects[at], s)
	}
	return fmt.Errorf("faults: too few people for %d shards", m.config.Shards)
}

// leaders say by shard which data centre leads it.
func (m *distant) leaders(ctx context.Context) (map[uint32]string, error) {
	s, err := m.lab.status(ctx)
	if err != nil {
		return nil, err
	}
	at := map[uint32]string{}
	for _, shard := range s.Shards {
		at[uint32(shard.ID)] = m.centreOf(shard.Leader)
	}
	return at, nil
}

// centreOf is the data centre of a node, "" for an unknown one.
func (m *distant) centreOf(node string) string {
	for _, n := range m.lab.nodes {
		if n.id == node {
			return n.dataCentre
		}
	}
	return ""
}

// ledIn returns the leaders, and the shards that are led in a data centre, all for "". Where
// none is, a shard is handed there first: leaders go where writers are, and may all have
// gone elsewhere.
func (m *distant) ledIn(ctx context.Context, dataCentre string) (led map[uint32]string, shards []uint32, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.distance.Patience)
	defer cancel()
	for {
		if led, err = m.leaders(ctx); err != nil {
			return nil, nil, err
		}
		shards = slices.DeleteFunc(m.shards(), func(shard uint32) bool { return dataCentre != "" && led[shard] != dataCentre })
		if len(shards) > 0 {
			return led, shards, nil
		}
		m.handTo(ctx, dataCentre)
		if err := wait(ctx, time.Second); err != nil {
			return nil, nil, fmt.Errorf("faults: nothing is led in %s: %w", dataCentre, err)
		}
	}
}

// handTo has a voter in a data centre lead a shard. After a refusal the leader is still the old one.
func (m *distant) handTo(ctx context.Context, dataCentre string) {
	s, _ := m.lab.status(ctx) // without an answer there is nothing to hand over
	for _, shard := range s.Shards {
		for _, r := range shard.Replicas {
			if shard.ID != 0 && r.Role == placement.Voter && !r.Former && m.centreOf(r.Node) == dataCentre {
				_ = m.lab.order(ctx, fmt.Sprintf("shards/%d/transfer", shard.ID), map[string]string{"to": r.Node})
				return
			}
		}
	}
}

// measure makes calls of a kind in all data centres, and, where it matters, for the
// shards of one leading data centre after those of another.
func (m *distant) measure(ctx context.Context, k callKind) (seen []Distant, err error) {
	leading := []string{""}
	if k.led {
		leading = dataCentres[:]
	}
	for _, leader := range leading {
		m.config.say("%s %s", k.name, leader)
		calls, err := m.measureAll(ctx, k, leader)
		seen = append(seen, calls...)
		if err != nil {
			return seen, err
		}
	}
	slices.SortStableFunc(seen, func(a, b Distant) int {
		return slices.Index(dataCentres[:], a.From) - slices.Index(dataCentres[:], b.From)
	})
	return seen, nil
}

func (m *distant) measureAll(ctx context.Context, k callKind, leader string) (seen []Distant, err error) {
	led, shards, err := m.ledIn(ctx, leader)
	if err != nil {
		return nil, err
	}
	calls := make([]Distant, len(dataCentres))
	var measuring errgroup.Group
	if k.alone {
		measuring.SetLimit(1)
	}
	for i, from := range dataCentres {
		measuring.Go(func() (err error) {
			calls[i], err = m.measureFrom(ctx, k, from, leader, shards)
			return err
		})
	}
	if err := measuring.Wait(); err != nil {
		return nil, err
	}
	after, err := m.leaders(ctx)
	for i := range calls {
		calls[i].Moved = slices.ContainsFunc(shards, func(shard uint32) bool { return led[shard] != after[shard] })
	}
	return calls, err
}

// measureFrom has clients in a data centre.
func (m *distant) measureFrom(ctx context.Context, k callKind, from, leader string, shards []uint32) (d Distant, err error) {
	expected, how := k.expected(from, leader)
	d = Distant{From: from, Kind: k.name, Leader: leader, ExpectedMs: milliseconds(expected), Expected: how}
	before, err := m.figuresOf(ctx, from)
	if err != nil {
		return d, err
	}
	p := newPhase(k.name)
	var calling sync.WaitGroup
	limited, cancel := context.WithTimeout(ctx, m.distance.Each)
	defer cancel()
	// The nodes that each client goes through in turn: one client through all of the data centre, or one through each.
	var routes [][]*node
	for _, n := range m.lab.nodes {
		switch {
		case n.dataCentre != from:
		case k.alone && len(routes) > 0:
			routes[0] = append(routes[0], n)
		default:
			routes = append(routes, []*node{n})
		}
	}
	for i, through := range routes {
		calling.Go(func() { m.call(limited, through, k, shards, p, rand.New(rand.NewPCG(m.config.Seed, uint64(i)))) })
	}
	calling.Wait()
	p.end()
	after, err := m.figuresOf(ctx, from)
	d.Latency, d.Failed = p.seen().Reads, p.seen().Failed
	d.Near, d.Far, d.Proofs = after.near-before.near, after.far-before.far, after.proofs-before.proofs
	return d, err
}

// farFigures are a data centre's counters of what it asked others.
type farFigures struct{ near, far, proofs float64 }

func (m *distant) figuresOf(ctx context.Context, dataCentre string) (sum farFigures, err error) {
	for _, n := range m.lab.nodes {
		if n.dataCentre != dataCentre {
			continue
		}
		f, err := meter.ReadFigures(ctx, n.admin)
		if err != nil {
			return sum, err
		}
		near, far := crossings(f)
		sum.near, sum.far = sum.near+near, sum.far+far
		sum.proofs += f.Sum("vertebra_consensus_proof_seconds_count")
	}
	return sum, nil
}

// crossings is how often a node had others answer what it was asked, near and far.
func crossings(f meter.Figures) (near, far float64) {
	const readings = "vertebra_cluster_readings_total"
	return f[readings+`{answered="near"}`], f[readings+`{answered="far"}`]
}

// call makes calls through nodes in turn until the context ends; the last is finished.
func (m *distant) call(ctx context.Context, through []*node, k callKind, shards []uint32, p *phase, dice *rand.Rand) {
	c := newClient(callPatience)
	defer c.Close()
	for i := 0; wait(ctx, 2*time.Millisecond) == nil; i++ {
		n := through[i%len(through)]
		mine := m.subjects[place{n.id, shards[dice.IntN(len(shards))]}]
		s := mine[dice.IntN(len(mine))]
		began := time.Now()
		a, err := c.send(context.WithoutCancel(ctx), n, k.request(s, m.coiner))
		switch {
		case err != nil:
			p.fail(fmt.Sprintf("at %s: %v", n.id, withoutAddress(err)))
		case a.Status != http.StatusOK:
			p.fail(fmt.Sprintf("at %s: status %d %s", n.id, a.Status, a.Code()))
		default:
			p.took(kindRead, time.Since(began))
			s.learn(knowledge{version: max(a.Version(), s.newest().version)})
		}
	}
}

// Wrong implements Seen.
func (seen Wide) Wrong() string {
	stale := seen.Cut.Linearizable.Stale
	for _, reads := range seen.Cut.Bounded {
		stale += reads.Stale
	}
	if stale == 0 {
		return ""
	}
	return fmt.Sprintf("%d reads were older than they may be", stale)
}

// WriteText writes what calls cost beside what the distances make of them, and what a
// data centre did that was cut off.
func (seen Wide) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%-5s %-19s %-7s %7s %8s %8s %8s | %8s %8s %6s %6s | %6s %6s %6s %6s %9s  %s\n",
		"from", "call", "led in", "calls", "p50 ms", "p99 ms", "max ms", "no dist.", "p99 ms", "p50 x", "p99 x", "failed", "near", "far", "proofs", "expected", "which is")
	for _, d := range seen.Calls {
		leader := d.Leader
		if d.Moved {
			leader += "*"
		}
		fmt.Fprintf(&b, "%-5s %-19s %-7s %7d %8.2f %8.2f %8.2f | %8.2f %8.2f %6.1f %6.1f | %6d %6.0f %6.0f %6.0f %6.0f ms  %s\n", d.From, d.Kind, leader,
			d.Latency.Count, d.Latency.P50, d.Latency.P99, d.Latency.Max, d.Beside.P50, d.Beside.P99, ratio(d.Latency.P50, d.Beside.P50), ratio(d.Latency.P99, d.Beside.P99), sum(d.Failed), d.Near, d.Far, d.Proofs, d.ExpectedMs, d.Expected)
		writeReasons(&b, "  failed", d.Failed)
	}
	if seen.Cut.Seconds > 0 { // else it did not come so far
		writeCutOff(&b, seen.Cut)
	}
	_, err := io.WriteString(w, b.String())
	return err
}
