package scenarios

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	bulk "vertebra/api/load"
	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/cluster/placement"
)

// WipeConfig configures [WipeNode].
type WipeConfig struct {
	// File holds one patient per line. Clients use Sample of them, and pause for Think between requests.
	File   string
	Sample int
	Think  time.Duration
	// Steady is the quiet time before and after the wipe. Timeout bounds the recovery.
	Steady, Timeout time.Duration
}

// WipeResult is the result of [WipeNode]. Recovery times count from the restart with an empty data directory.
type WipeResult struct {
	People        int64   `json:"people"`
	LoadSeconds   float64 `json:"loadSeconds"`
	LoadPerSecond float64 `json:"loadPerSecond"`
	// DiskBytes and DiskBytesAfter are the sizes of the data directory before the wipe and after the recovery.
	DiskBytes      int64 `json:"diskBytes"`
	DiskBytesAfter int64 `json:"diskBytesAfter"`
	// These are the seconds until /readyz succeeds, until the node votes in all shards of a settled cluster, and until
	// it serves searches locally.
	Ready      float64 `json:"readySeconds"`
	Held       float64 `json:"heldSeconds"`
	Searchable float64 `json:"searchableSeconds"`
	// PulledBytes and PullSeconds describe the snapshot transfers, from which indexes are rebuilt. They exclude shards
	// with so few writes that they are recovered from the log.
	PulledBytes float64 `json:"pulledBytes"`
	PullSeconds float64 `json:"pullSeconds"`
	// Phases holds the statistics of the other nodes' clients.
	Phases faults.Phases `json:"phases"`
}

// WipeNode loads patients, deletes the last node's data, and measures its recovery.
func WipeNode(ctx context.Context, c faults.Config, w WipeConfig) (seen WipeResult, err error) {
	m := &wipeBench{config: c, wipe: w, traffic: faults.NewTraffic(c.Seed, w.Think)}
	err = faults.WithLab(ctx, c, "wipe", func(l *faults.Lab) error {
		m.lab, m.lost = l, l.Nodes[len(l.Nodes)-1]
		if err := m.load(ctx); err != nil {
			return err
		}
		calling, end := context.WithCancel(ctx)
		m.traffic.Start(calling, "before", slices.DeleteFunc(slices.Clone(m.lab.Nodes), func(n *faults.Node) bool { return n == m.lost }))
		err := m.comeBack(ctx)
		end()
		m.seen.Phases = m.traffic.Wait()
		return err
	})
	return m.seen, err
}

// wipeBench is the state of one run of [WipeNode].
type wipeBench struct {
	lab     *faults.Lab
	config  faults.Config
	wipe    WipeConfig
	lost    *faults.Node
	traffic *faults.Traffic
	seen    WipeResult
}

// load loads the file and waits until it is indexed.
func (m *wipeBench) load(ctx context.Context) error {
	reportedAt := time.Now()
	file, err := os.Open(m.wipe.File)
	if err != nil {
		return err
	}
	defer file.Close() // read only
	summary, err := m.lab.Nodes[0].Load(ctx, file, func(s bulk.Summary) {
		if time.Since(reportedAt) > faults.ProgressInterval {
			reportedAt = time.Now()
			m.config.Logf("%d people loaded, %.0f/s", s.Loaded, s.PerSecond())
		}
	})
	if err != nil {
		return err
	}
	m.seen.People, m.seen.LoadSeconds, m.seen.LoadPerSecond = summary.Loaded, summary.Elapsed.Seconds(), summary.PerSecond()
	if err := m.lab.WaitHealthy(ctx, m.wipe.Timeout); err != nil {
		return err
	}
	for _, n := range m.lab.Nodes {
		if err := m.waitFigures(ctx, n, func(f meter.Metrics) bool { return f.Sum("vertebra_index_queue_documents") == 0 }); err != nil {
			return fmt.Errorf("the index of %s: %w", n.ID, err)
		}
	}
	drawn, err := faults.SampleFile(m.wipe.File, m.wipe.Sample, rand.New(rand.NewPCG(m.config.Seed, 5)))
	if err != nil {
		return err
	}
	m.config.Logf("%d people loaded, %.0f/s", summary.Loaded, summary.PerSecond())
	return m.traffic.UsePatients(ctx, m.lab, drawn)
}

func (m *wipeBench) waitFigures(ctx context.Context, n *faults.Node, are func(meter.Metrics) bool) error {
	ctx, cancel := context.WithTimeout(ctx, m.wipe.Timeout)
	defer cancel()
	for {
		f, err := meter.ReadMetrics(ctx, n.Admin)
		if err == nil && are(f) {
			return nil
		}
		if err := faults.Sleep(ctx, faults.ReadyInterval); err != nil {
			return err
		}
	}
}

func (m *wipeBench) comeBack(ctx context.Context) error {
	if err := faults.Sleep(ctx, m.wipe.Steady); err != nil {
		return err
	}
	m.enter(m.lost.ID + " is stopped")
	if err := m.lost.Stop(); err != nil {
		return err
	}
	m.seen.DiskBytes = meter.DirSize(m.lost.DataPath())
	if err := os.RemoveAll(m.lost.DataPath()); err != nil {
		return err
	}
	m.enter(m.lost.ID + " restarts with an empty disk")
	if err := m.lost.Start(); err != nil {
		return err
	}
	if err := m.follow(ctx, time.Now()); err != nil {
		return err
	}
	m.seen.DiskBytesAfter = meter.DirSize(m.lost.DataPath())
	m.enter("after")
	return faults.Sleep(ctx, m.wipe.Steady)
}

func (m *wipeBench) enter(name string) {
	m.traffic.StartPhase(name)
	m.config.Logf("%s", name)
}

// follow polls the node until it is ready, votes in all shards and serves searches.
func (m *wipeBench) follow(ctx context.Context, began time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, m.wipe.Timeout)
	defer cancel()
	pull := transferProgress{}
	done := func(at *float64, is bool) {
		if *at == 0 && is {
			*at = time.Since(began).Seconds()
		}
	}
	for reportedAt := time.Now(); m.seen.Ready*m.seen.Held*m.seen.Searchable == 0; {
		if f, err := meter.ReadMetrics(ctx, m.lost.Admin); err == nil {
			pull.look(f, time.Now())
		}
		m.seen.PulledBytes, m.seen.PullSeconds = pull.bytes(), pull.last.Sub(pull.first).Seconds()
		done(&m.seen.Ready, m.seen.Ready == 0 && m.lost.Ready(ctx))
		done(&m.seen.Held, m.seen.Held == 0 && m.held(ctx))
		done(&m.seen.Searchable, m.seen.Ready > 0 && m.seen.Searchable == 0 && m.searches(ctx))
		if time.Since(reportedAt) > faults.ProgressInterval {
			reportedAt = time.Now()
			m.config.Logf("%.0f s: %.1f MB pulled, ready %.1f, held %.1f", time.Since(began).Seconds(), m.seen.PulledBytes/1e6, m.seen.Ready, m.seen.Held)
		}
		if err := faults.Sleep(ctx, faults.ReadyInterval); err != nil {
			return fmt.Errorf("faults: %s did not recover fully: %+v: %w", m.lost.ID, m.seen, err)
		}
	}
	return nil
}

// transferProgress tracks the peak of each shard's snapshot transfer gauge, which resets when a transfer restarts.
type transferProgress struct {
	shards      map[string]float64
	first, last time.Time
}

func (p *transferProgress) look(f meter.Metrics, now time.Time) {
	const pulled = "vertebra_cluster_snapshot_pulled_bytes{"
	before := p.bytes()
	if p.shards == nil {
		p.shards = map[string]float64{}
	}
	for key, value := range f {
		if strings.HasPrefix(key, pulled) {
			p.shards[key] = max(p.shards[key], value)
		}
	}
	if p.first.IsZero() {
		p.first, p.last = now, now
	}
	if p.bytes() > before {
		p.last = now
	} else if before == 0 {
		p.first, p.last = now, now
	}
}

func (p *transferProgress) bytes() (total float64) {
	for _, bytes := range p.shards {
		total += bytes
	}
	return total
}

// held reports whether the node votes in every shard, no shard lists its former incarnation, and no replica is moving.
func (m *wipeBench) held(ctx context.Context) bool {
	s, err := m.lab.Status(ctx)
	if err != nil || !s.Healthy || !s.Settled {
		return false
	}
	for _, shard := range s.Shards {
		votes := slices.ContainsFunc(shard.Replicas, func(r placement.ReplicaStatus) bool {
			return r.Node == m.lost.ID && r.Role == placement.Voter && !r.Former
		})
		if !votes || slices.ContainsFunc(shard.Replicas, func(r placement.ReplicaStatus) bool { return r.Former }) {
			return false
		}
	}
	return true
}

// searches reports whether the node serves a search locally. A node forwards searches of shards whose indexes are
// incomplete.
func (m *wipeBench) searches(ctx context.Context) bool {
	before, err := meter.ReadMetrics(ctx, m.lost.Admin)
	if err != nil {
		return false
	}
	through := faults.NewClient(faults.RequestTimeout)
	defer through.Close()
	s := m.traffic.Searched[0]
	a, err := through.SendTo(ctx, m.lost, faults.TraceRequest(m.traffic.Queries[s]))
	if err != nil || a.Status != http.StatusOK {
		return false
	}
	after, err := meter.ReadMetrics(ctx, m.lost.Admin)
	if err != nil {
		return false
	}
	nearBefore, farBefore := forwardedReads(before)
	nearAfter, farAfter := forwardedReads(after)
	_, found := call.FindResource(a.Body, s.Number)
	return found && nearBefore+farBefore == nearAfter+farAfter
}

// Wrong implements [faults.Report].
func (seen WipeResult) Wrong() string { return seen.Phases.Wrong() }

// WriteText writes the recovery times and the clients' statistics.
func (seen WipeResult) WriteText(w io.Writer) error {
	_, err := fmt.Fprintf(w, `%-44s %12d
%-44s %12.1f s, %.0f/s
%-44s %12.1f MB
%-44s %12.1f s
%-44s %12.1f MB in %.1f s, %.1f MB/s
%-44s %12.1f s
%-44s %12.1f s
%-44s %12.1f MB, %.1f MB/s until it was all back

`, "people", seen.People, "loaded in", seen.LoadSeconds, seen.LoadPerSecond, "folder before", float64(seen.DiskBytes)/1e6,
		"ready after", seen.Ready, "of it pulled as state, the rest as log", seen.PulledBytes/1e6, seen.PullSeconds, faults.Ratio(seen.PulledBytes/1e6, seen.PullSeconds),
		"votes in all shards, nothing moves, after", seen.Held, "searches all shards itself after", seen.Searchable,
		"folder after", float64(seen.DiskBytesAfter)/1e6, faults.Ratio(float64(seen.DiskBytesAfter)/1e6, max(seen.Held, seen.Searchable)))
	if err != nil {
		return err
	}
	return seen.Phases.WriteText(w)
}
