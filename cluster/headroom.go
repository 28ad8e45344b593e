package cluster

import (
	"slices"
	"time"

	"vertebra/cluster/health"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// fewReads is the number of reads a second up to which a node is taken to read only for its own work.
const fewReads = 50

// headroom finds out what the node, its links and its peers can spare for a repair, and tells the scheduler. Only the
// watchdog's goroutine uses it.
type headroom struct {
	host   *shard.Host
	table  *shard.Table
	disk   *diskMonitor
	config watchdogConfig

	// links holds the baseline of the link to each live peer, by server.
	links map[string]*health.Baseline
	// isUnused means that no request depends on this node, although other nodes may be serving.
	isUnused bool
	// diskQueued means that the node is receiving a copy, and that its disk delays requests.
	diskQueued bool
}

// measure runs once in each loadEvery. rates has the node's load since the last call, and members includes the node.
func (h *headroom) measure(now time.Time, rates membership.Load, members []membership.Member) {
	leads, receives := false, false
	for _, s := range h.table.Shards() {
		if r := s.Local(); r != nil {
			leads = leads || s.ID != 0 && r.Group() != nil && r.Group().IsLeader()
			receives = receives || r.LacksState()
		}
	}
	// A node that is not ready has no clients, but other nodes may send it their clients' writes and reads.
	h.isUnused = !leads && rates.ReadsPerSecond <= fewReads && h.config.checkReady() != nil
	ownDiskQueued := h.disk.isQueued(now, now.Add(-loadEvery))
	h.diskQueued = ownDiskQueued && receives && !h.isUnused

	isReceiverQueued := func(m membership.Member) bool { return m.Liveness == membership.Alive && m.Load.DiskQueued }
	linkQueued := h.measureLinks(now, members)
	coresQueued := h.measureCores()
	queued := ownDiskQueued || linkQueued || coresQueued || slices.ContainsFunc(members, isReceiverQueued)
	h.host.Workers.Scheduler.AdaptSendRate(queued)
}

// measureCores reports whether requests have to wait for the machine's cores. The share alone does not prevent that: it
// omits the kernel's work for a copy, and whatever else runs on the machine.
func (h *headroom) measureCores() (queued bool) {
	if h.config.coresAreBusy == nil || !h.host.Workers.Scheduler.Pacing() {
		return false
	}
	return h.config.coresAreBusy()
}

// measureLinks reports whether the link to any peer has a queue. A copy to one peer may share a link with the others.
func (h *headroom) measureLinks(now time.Time, members []membership.Member) (queued bool) {
	links := map[string]*health.Baseline{}
	for _, m := range members {
		if m.Liveness != membership.Alive || m.ID == h.config.nodeID {
			continue
		}
		server := placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()
		roundTrip := h.config.roundTrip
		if m.Load.Saturated || h.disk.contention.isSaturated() {
			roundTrip = h.config.shortestRoundTrip // it follows a queue more slowly, but busy cores hardly affect it
		}
		links[server] = h.links[server]
		if links[server] == nil {
			links[server] = new(health.Baseline)
		}
		if took, known := roundTrip(server); known && links[server].LinkIsQueued(now, took) {
			queued = true
		}
	}
	h.links = links
	return queued
}
