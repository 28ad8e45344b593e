package scenarios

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
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	measured "vertebra/bench/outcome"
	"vertebra/cluster/placement"
)

// WANConfig configures [MeasureWAN]. Nodes beyond the third share the three data centres, each of which has one
// voter per shard.
type WANConfig struct {
	// Each is how long each kind of request is measured, and Cut how long a data centre is partitioned.
	Each, Cut time.Duration
	// Timeout bounds replica moves and the recovery from the partition.
	Timeout time.Duration
}

// dataCentres names the three simulated data centres.
var dataCentres = [...]string{"dc1", "dc2", "dc3"}

// oneWay returns the one-way delay between two data centres.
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

// nearest returns the round-trip time to the nearest other data centre, which completes a majority of three voters.
func nearest(to string) time.Duration {
	least := time.Hour
	for _, other := range dataCentres {
		if other != to {
			least = min(least, roundTrip(to, other))
		}
	}
	return least
}

// boundSeconds is the max-age of bounded requests.
const boundSeconds = 5

// callKind is a kind of request whose latency is measured.
type callKind struct {
	name string
	// led is set if the latency depends on the leader's location.
	led bool
	// If alone is set, one client runs at a time. Otherwise every node has a client, and they contend at the leaders.
	alone bool
	// writes is set if the request changes the names that searches look for.
	writes  bool
	request func(s *faults.Subject, coiner *faults.NameGenerator) call.Request
	// expected returns the latency due to the network alone, and an explanation.
	expected func(from, leader string) (time.Duration, string)
}

// callKinds returns the kinds in the order of measurement. Writes come last, because they rename patients.
func callKinds() []callKind {
	near := func(string, string) (time.Duration, string) { return 0, "nothing crosses" }
	search := func(s *faults.Subject, _ *faults.NameGenerator) call.Request {
		return faults.SearchRequest(s, s.FirstValue)
	}
	write := func(s *faults.Subject, c *faults.NameGenerator) call.Request {
		return faults.WriteRequest(s, s.Newest().Version, c.Name())
	}
	return []callKind{
		{"read max-age=5", false, false, false, func(s *faults.Subject, _ *faults.NameGenerator) call.Request {
			return faults.BoundedRequest(s, boundSeconds)
		}, near},
		{"search max-age=5", false, false, false, func(s *faults.Subject, c *faults.NameGenerator) call.Request {
			r := search(s, c)
			r.Header.Set("Cache-Control", fmt.Sprintf("max-age=%d", boundSeconds))
			return r
		}, near},
		{"linearizable read", true, true, false, func(s *faults.Subject, _ *faults.NameGenerator) call.Request { return faults.ReadRequest(s) }, readExpected},
		{"linearizable search", false, true, false, search, searchExpected},
		{"write", true, true, true, write, writeExpected},
		{"write, all at once", true, false, true, write, writeExpected},
	}
}

// searchExpected returns the network latency of a search, which reads all shards and so has leaders everywhere.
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

// WANLatency is the measured cost of one kind of request from one data centre.
type WANLatency struct {
	From string `json:"from"`
	Kind string `json:"kind"`
	// Leader is the data centre that leads the requested shards, or empty if all shards were used.
	Leader  string           `json:"leader,omitempty"`
	Latency faults.Latency   `json:"latency"`
	Failed  map[string]int64 `json:"failed"`
	// Near and Far count the reads served by other nodes in the same and in other data centres. Proofs counts the
	// leadership confirmation rounds of the data centre's nodes.
	Near   float64 `json:"near"`
	Far    float64 `json:"far"`
	Proofs float64 `json:"proofs"`
	// Baseline is the baseline latency without network delays, over all leaders.
	Baseline faults.Latency `json:"beside"`
	// ExpectedMs is the latency due to the network alone, and Expected explains it.
	ExpectedMs float64 `json:"expectedMs"`
	Expected   string  `json:"expected"`
	// Moved is set if leaders changed during the measurement, so that some requests are misattributed.
	Moved bool `json:"moved,omitempty"`
}

// WANResult is the result of [MeasureWAN].
type WANResult struct {
	Calls []WANLatency    `json:"calls"`
	Cut   PartitionResult `json:"cutOff"`
}

// MeasureWAN measures requests in three data centres, and then partitions one from the others.
func MeasureWAN(ctx context.Context, c faults.Config, d WANConfig) (seen WANResult, err error) {
	beside := c.Nodes - len(dataCentres)
	c.Nodes = len(dataCentres)
	m := &wanBench{config: c, distance: d, coiner: faults.NewNameGenerator(c.Seed), subjects: map[place][]*faults.Subject{}}
	err = faults.WithLab(ctx, c, "wan", func(l *faults.Lab) error {
		m.lab = l
		for i := range beside {
			n, err := m.lab.NewNode(dataCentres[i%len(dataCentres)])
			if err != nil {
				return err
			}
			if err := m.lab.AddNode(ctx, n); err != nil {
				return err
			}
		}
		if err := m.lab.WaitHealthy(ctx, m.distance.Timeout); err != nil {
			return err
		}
		if err := m.populate(ctx); err != nil {
			return err
		}
		for _, writes := range []bool{false, true} {
			calls, err := m.measureWithBaseline(ctx, writes)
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

// wanBench is the state of one run of [MeasureWAN].
type wanBench struct {
	lab      *faults.Lab
	config   faults.Config
	distance WANConfig
	coiner   *faults.NameGenerator
	// subjects holds the patients of each node's client, by shard. Those of node "" are written during the partition.
	subjects map[place][]*faults.Subject
}

type place struct {
	node  string
	shard uint32
}

// adaptTime is how long the nodes take to measure new round trips and move their leaders. It also exceeds boundSeconds,
// so that their estimates of replica staleness are current.
const adaptTime = 35 * time.Second

// setDelays enables or disables the delays between data centres.
func (m *wanBench) setDelays(ctx context.Context, apart bool) error {
	links := ThreeCentres()
	if !apart {
		links = nil
	}
	if err := m.lab.SetLinks(links); err != nil {
		return err
	}
	m.config.Logf("apart: %v", apart)
	if err := faults.Sleep(ctx, adaptTime); err != nil {
		return err
	}
	return m.lab.WaitHealthy(ctx, m.distance.Timeout)
}

// measureWithBaseline measures either the writes or the reads, first without and then with network delays.
func (m *wanBench) measureWithBaseline(ctx context.Context, writes bool) (seen []WANLatency, err error) {
	kinds := slices.DeleteFunc(callKinds(), func(k callKind) bool { return k.writes != writes })
	if err := m.setDelays(ctx, false); err != nil {
		return nil, err
	}
	beside := map[string]faults.Latency{}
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
	if err := m.setDelays(ctx, true); err != nil {
		return nil, err
	}
	for _, k := range kinds {
		calls, err := m.measure(ctx, k)
		for _, d := range calls {
			d.Baseline = beside[d.From+d.Kind]
			seen = append(seen, d)
		}
		if err != nil {
			return seen, err
		}
	}
	return seen, nil
}

// populate creates patients until each node has its own in every shard.
func (m *wanBench) populate(ctx context.Context) error {
	owners := []string{""}
	for _, n := range m.lab.Nodes {
		owners = append(owners, n.ID)
	}
	through := faults.NewWorkload(m.lab, m.config)
	through.Names = m.coiner
	w := through.NewWorker(0)
	defer w.Close()
	given := map[uint32]int{}
	for i := range 100 * len(owners) * m.config.Shards {
		if len(m.subjects) == len(owners)*m.config.Shards {
			return nil
		}
		w.Home = m.lab.Nodes[i%len(m.lab.Nodes)] // leadership follows the writers
		s, ok := w.Create(ctx)
		if !ok {
			return fmt.Errorf("faults: cannot create a patient: %w", ctx.Err())
		}
		shard, err := shardOf(s.Newest().Position, m.config.Shards)
		if err != nil {
			return err
		}
		at := place{owners[given[shard]%len(owners)], shard}
		given[shard]++
		m.subjects[at] = append(m.subjects[at], s)
	}
	return fmt.Errorf("faults: too few people for %d shards", m.config.Shards)
}

// leaders returns the data centre of each shard's leader.
func (m *wanBench) leaders(ctx context.Context) (map[uint32]string, error) {
	s, err := m.lab.Status(ctx)
	if err != nil {
		return nil, err
	}
	at := map[uint32]string{}
	for _, shard := range s.Shards {
		at[uint32(shard.ID)] = m.centreOf(shard.Leader)
	}
	return at, nil
}

// centreOf returns a node's data centre, or "" if the node is unknown.
func (m *wanBench) centreOf(node string) string {
	for _, n := range m.lab.Nodes {
		if n.ID == node {
			return n.DataCentre
		}
	}
	return ""
}

// ledIn returns the leaders' locations and the shards led in a data centre, or all shards for "". Leadership follows
// the writers, so the data centre may lead none. In that case ledIn first transfers a shard to it.
func (m *wanBench) ledIn(ctx context.Context, dataCentre string) (led map[uint32]string, shards []uint32, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.distance.Timeout)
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
		if err := faults.Sleep(ctx, time.Second); err != nil {
			return nil, nil, fmt.Errorf("faults: nothing is led in %s: %w", dataCentre, err)
		}
	}
}

// handTo tries to transfer the leadership of one shard to a voter in the data centre.
func (m *wanBench) handTo(ctx context.Context, dataCentre string) {
	s, _ := m.lab.Status(ctx) // the caller retries
	for _, shard := range s.Shards {
		for _, r := range shard.Replicas {
			if shard.ID != 0 && r.Role == placement.Voter && !r.Former && m.centreOf(r.Node) == dataCentre {
				_ = m.lab.Command(ctx, fmt.Sprintf("shards/%d/transfer", shard.ID), map[string]string{"to": r.Node})
				return
			}
		}
	}
}

// measure measures one kind of request from every data centre and, if it matters, for every leader location.
func (m *wanBench) measure(ctx context.Context, k callKind) (seen []WANLatency, err error) {
	leading := []string{""}
	if k.led {
		leading = dataCentres[:]
	}
	for _, leader := range leading {
		m.config.Logf("%s %s", k.name, leader)
		calls, err := m.measureAll(ctx, k, leader)
		seen = append(seen, calls...)
		if err != nil {
			return seen, err
		}
	}
	slices.SortStableFunc(seen, func(a, b WANLatency) int {
		return slices.Index(dataCentres[:], a.From) - slices.Index(dataCentres[:], b.From)
	})
	return seen, nil
}

func (m *wanBench) measureAll(ctx context.Context, k callKind, leader string) (seen []WANLatency, err error) {
	led, shards, err := m.ledIn(ctx, leader)
	if err != nil {
		return nil, err
	}
	calls := make([]WANLatency, len(dataCentres))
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

// measureFrom runs the clients of one data centre.
func (m *wanBench) measureFrom(ctx context.Context, k callKind, from, leader string, shards []uint32) (d WANLatency, err error) {
	expected, how := k.expected(from, leader)
	d = WANLatency{From: from, Kind: k.name, Leader: leader, ExpectedMs: faults.Milliseconds(expected), Expected: how}
	before, err := m.figuresOf(ctx, from)
	if err != nil {
		return d, err
	}
	p := faults.NewPhaseRecorder(k.name)
	var calling sync.WaitGroup
	limited, cancel := context.WithTimeout(ctx, m.distance.Each)
	defer cancel()
	// Each client cycles through one route: either one client uses all nodes, or each node has its own client.
	var routes [][]*faults.Node
	for _, n := range m.lab.Nodes {
		switch {
		case n.DataCentre != from:
		case k.alone && len(routes) > 0:
			routes[0] = append(routes[0], n)
		default:
			routes = append(routes, []*faults.Node{n})
		}
	}
	for i, through := range routes {
		calling.Go(func() { m.call(limited, through, k, shards, p, rand.New(rand.NewPCG(m.config.Seed, uint64(i)))) })
	}
	calling.Wait()
	p.End()
	after, err := m.figuresOf(ctx, from)
	d.Latency, d.Failed = p.Summary().Reads, p.Summary().Failed
	d.Near, d.Far, d.Proofs = after.near-before.near, after.far-before.far, after.proofs-before.proofs
	return d, err
}

// remoteCounts counts the requests that a data centre's nodes sent to other nodes.
type remoteCounts struct{ near, far, proofs float64 }

func (m *wanBench) figuresOf(ctx context.Context, dataCentre string) (sum remoteCounts, err error) {
	for _, n := range m.lab.Nodes {
		if n.DataCentre != dataCentre {
			continue
		}
		f, err := meter.ReadMetrics(ctx, n.Admin)
		if err != nil {
			return sum, err
		}
		near, far := forwardedReads(f)
		sum.near, sum.far = sum.near+near, sum.far+far
		sum.proofs += f.Sum("vertebra_consensus_proof_seconds_count")
	}
	return sum, nil
}

// forwardedReads returns how many reads a node forwarded within its data centre, and to other data centres.
func forwardedReads(f meter.Metrics) (near, far float64) {
	const readings = "vertebra_cluster_readings_total"
	return f[readings+`{answered="near"}`], f[readings+`{answered="far"}`]
}

// call sends requests to the nodes in rotation until ctx is done. It completes the last request.
func (m *wanBench) call(ctx context.Context, through []*faults.Node, k callKind, shards []uint32, p *faults.PhaseRecorder, dice *rand.Rand) {
	c := faults.NewClient(faults.RequestTimeout)
	defer c.Close()
	for i := 0; faults.Sleep(ctx, 2*time.Millisecond) == nil; i++ {
		n := through[i%len(through)]
		mine := m.subjects[place{n.ID, shards[dice.IntN(len(shards))]}]
		s := mine[dice.IntN(len(mine))]
		began := time.Now()
		a, err := c.SendTo(context.WithoutCancel(ctx), n, k.request(s, m.coiner))
		switch {
		case err != nil:
			p.Fail(fmt.Sprintf("at %s: %v", n.ID, faults.WithoutAddress(err)))
		case a.Status != http.StatusOK:
			p.Fail(fmt.Sprintf("at %s: status %d %s", n.ID, a.Status, a.Code()))
		default:
			p.Record(faults.KindRead, time.Since(began))
			s.Observe(faults.State{Version: max(a.Version(), s.Newest().Version)})
		}
	}
}

// Wrong implements [faults.Report].
func (seen WANResult) Wrong() string {
	stale := seen.Cut.Linearizable.Stale
	for _, reads := range seen.Cut.Bounded {
		stale += reads.Stale
	}
	if stale == 0 {
		return ""
	}
	return fmt.Sprintf("%d reads were older than they may be", stale)
}

// WriteText writes the measured and expected latencies, and the results of the partition.
func (seen WANResult) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%-5s %-19s %-7s %7s %8s %8s %8s | %8s %8s %6s %6s | %6s %6s %6s %6s %9s  %s\n",
		"from", "call", "led in", "calls", "p50 ms", "p99 ms", "max ms", "no dist.", "p99 ms", "p50 x", "p99 x", "failed", "near", "far", "proofs", "expected", "which is")
	for _, d := range seen.Calls {
		leader := d.Leader
		if d.Moved {
			leader += "*"
		}
		fmt.Fprintf(&b, "%-5s %-19s %-7s %7d %8s %8s %8.2f | %8s %8s %6s %6s | %6d %6.0f %6.0f %6.0f %6.0f ms  %s\n", d.From, d.Kind, leader,
			d.Latency.Count, d.Latency.Median(), d.Latency.Tail(), d.Latency.Max, d.Baseline.Median(), d.Baseline.Tail(),
			d.Latency.MedianRatio(d.Baseline), d.Latency.TailRatio(d.Baseline),
			faults.Sum(d.Failed), d.Near, d.Far, d.Proofs, d.ExpectedMs, d.Expected)
		faults.WriteReasons(&b, "  failed", d.Failed)
	}
	if seen.Cut.Seconds > 0 { // otherwise the run failed before the partition
		writeCutOff(&b, seen.Cut)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// ThreeCentres returns links between three data centres with one-way delays of 10, 20 and 35 ms. dc1 is the most
// central.
func ThreeCentres() (links []measured.Link) {
	for _, from := range dataCentres {
		for _, to := range dataCentres {
			if from != to {
				links = append(links, measured.Link{From: from, To: to, Delay: faults.Milliseconds(oneWay(from, to))})
			}
		}
	}
	return links
}
