package control

import (
	"context"
	"errors"
	"sync"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/health"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
)

const (
	// monitorEvery is the interval between checks of the links, and between samples of the logs.
	monitorEvery = time.Second
	// probeDiskEvery is the interval between probes of the disk.
	probeDiskEvery = 10 * time.Second
	// probeKey is the stable value of the control group's log that the probe writes. Nothing reads it.
	probeKey = "disk-probe"
	// catchUpSoon is the interval between checks of a starting node that waits for its shards.
	catchUpSoon = 200 * time.Millisecond
)

// Monitor drives the parts of package health with this node's replicas and peers. Each part owns its state, and has one
// goroutine that updates it.
type Monitor struct {
	host      *shard.Host
	table     *shard.Table
	directory *Directory
	// stalled returns the age of the oldest unfinished append or apply.
	stalled func() time.Duration

	watch      *peerWatch
	links      *health.Links
	bandwidths *health.Bandwidths
	trials     *health.Trials
	lags       *health.Lags
	disk       *health.DiskProbe
	catchUp    *health.CatchUp
	catchingUp sync.Once
}

func newMonitor(
	h *shard.Host, t *shard.Table, d *Directory, network *Connections, stalled func() time.Duration,
) *Monitor {
	m := &Monitor{
		host: h, table: t, directory: d, stalled: stalled, watch: newPeerWatch(h, t, d, network),
		links: health.NewLinks(network, h, h.Log), lags: health.NewLags(), catchUp: health.NewCatchUp(),
	}
	m.bandwidths = health.NewBandwidths(network, m.uptime)
	m.trials = health.NewTrials(network.tryConnection, m.uptime)
	m.disk = health.NewDiskProbe(m.writeProbe, m.uptime)
	return m
}

// start starts the loops, which run until the node closes. They are separate because links and disks can block.
func (m *Monitor) start() {
	m.every(monitorEvery, m.checkLinks)
	m.every(monitorEvery, m.watch.check)
	m.every(monitorEvery, m.sampleLogs)
	m.every(probeDiskEvery, m.disk.Probe)
}

func (m *Monitor) every(interval time.Duration, do func()) {
	m.host.Background.Run(func() {
		for {
			select {
			case <-shard.OnTick(m.host.Clock.Base, interval):
				do()
			case <-m.host.Background.Ctx.Done():
				return
			}
		}
	})
}

func (m *Monitor) uptime() time.Duration { return m.host.Uptime(m.host.Clock.Base.Now()) }

func (m *Monitor) writeProbe() {
	if m.host.Disk.IsReadOnly() {
		return // the status reports that already, and the write might wait for space
	}
	if err := m.host.Store.Log(0).SetStable(probeKey, []byte{1}); err != nil {
		m.host.Log.Warn("cannot write to the log store", "error", err)
	}
}

// followsControl reports whether the node knows a leader of the control group. The group is missing if a peer's request
// arrives while a failed start is being undone.
func (m *Monitor) followsControl() bool {
	control := m.table.ShardByID(0)
	return control != nil && !control.Follows("")
}

// controlContact describes the node's contact with the control group's leader.
func (m *Monitor) controlContact() (contact health.ControlContact) {
	contact.Follows = m.followsControl()
	if !contact.Follows {
		return contact
	}
	if r := m.table.ShardByID(0).Local(); r != nil {
		age, known := r.Age()
		contact.Current = known && age < monitorEvery
	}
	return contact
}

// checkLinks runs a round of link checks. While a link is cut, other nodes serve the reads of each replica that has
// lost its leader and its lease, until it has caught up again.
func (m *Monitor) checkLinks() {
	m.links.Check(m.host.Background.Ctx, m.watch.peers(), m.controlContact())
	if !m.links.IsCut() {
		return
	}
	for _, s := range m.table.Shards() {
		if r := s.Local(); r != nil && s.Follows("") && !r.Lease.SeemsValid() {
			r.MarkStale()
		}
	}
}

func (m *Monitor) sampleLogs() {
	led := map[placement.ShardID]health.LogEnd{}
	for _, s := range m.table.Shards() {
		if r := s.Local(); r != nil {
			if term, marker, leading := r.Tenure(); leading {
				led[placement.ShardID(s.ID)] = health.LogEnd{Term: term, Marker: marker, Last: r.Group().LastIndex()}
			}
		}
	}
	m.lags.Sample(m.uptime(), led)
}

// report returns this node's report on its own health.
func (m *Monitor) report() *placement.Health {
	return &placement.Health{
		Links: m.links.Report(), Stalled: max(m.stalled(), m.disk.Stalled()),
		FollowsControl: m.followsControl(), CatchingUp: m.catchUp.Check() != nil,
		DeclinesLeases: m.host.ReadLeases.Declines(), Unsteady: m.watch.unsteady(),
	}
}

// HasCutLink reports whether the node should leave leadership to nodes that reach all others.
func (m *Monitor) HasCutLink() bool { return m.links.IsCut() }

// CheckReady returns an error while the node should receive no clients: it is catching up after its start, or a cut
// link separates it from the control group.
func (m *Monitor) CheckReady() error { return errors.Join(m.catchUp.Check(), m.links.CheckStranded()) }

// CheckMajority returns an error while the node is cut off; see [health.Links.CheckMajority].
func (m *Monitor) CheckMajority() error { return m.links.CheckMajority(m.followsControl()) }

// AwaitCatchUp waits until a starting node has caught up; see health.CatchUp. If ctx reaches its deadline first, it
// returns base.ErrCatchingUp, as does CheckReady until the node has caught up. Only the first call has any effect.
func (m *Monitor) AwaitCatchUp(ctx context.Context, status func(context.Context) (placement.Status, error)) error {
	m.catchingUp.Do(func() {
		background := m.host.Background.Ctx
		// An expired ctx would make every peer seem unreachable, so the status has only its own timeouts.
		poll := func(until context.Context, interval time.Duration) (released bool) {
			for {
				if s, err := status(background); err == nil && m.catchUp.Update(m.withLocalView(s)) {
					return true
				}
				if !pacing.SleepOn(until, m.host.Clock.Base, interval) {
					return false
				}
			}
		}
		if !errors.Is(ctx.Err(), context.Canceled) && !poll(ctx, catchUpSoon) {
			m.host.Background.Run(func() {
				if poll(background, monitorEvery) {
					m.host.Log.Info("the node has caught up with its shards")
				}
			})
		}
	})
	return m.catchUp.Check()
}

// withLocalView fills the gaps in a starting node's status from gossip and its own replicas. The backlog that it
// is receiving can delay the other nodes' reports, and they must not seem to be down because of it.
func (m *Monitor) withLocalView(s placement.Status) placement.Status {
	alive := map[string]bool{}
	for i, n := range s.Nodes {
		alive[n.ID] = n.State == placement.Active && m.host.Peers.Alive(n.Server())
		s.Nodes[i].Up = n.Up || alive[n.ID]
	}
	for i, placed := range s.Shards {
		behind := false
		if local := m.table.ShardByID(base.ShardID(placed.ID)); placed.Leader == "" && local != nil && !local.Follows("") {
			leader, _ := placement.ParseServer(local.Leader())
			s.Shards[i].Leader, behind = leader.Node, local.Serving() == nil
		}
		for j, r := range placed.Replicas {
			placed.Replicas[j].Up = r.Up || alive[r.Node] && !r.Former
			if behind && r.Node == s.From {
				placed.Replicas[j].BehindSeconds = placement.BriefLag.Seconds()
			}
		}
	}
	return s
}
