package control

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/health"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
)

// peerWatch feeds a [health.Steadiness], and passes its verdicts to the lease policy, the log and the metrics. The
// goroutine that calls check owns steadiness and caughtUp, and publishes an immutable map in verdicts.
type peerWatch struct {
	host       *shard.Host
	table      *shard.Table
	directory  *Directory
	network    *Connections
	metric     *prometheus.Desc
	steadiness *health.Steadiness
	// caughtUp is set once all local replicas have been current.
	caughtUp bool
	verdicts atomic.Pointer[map[placement.Server]placement.Symptom]
}

func newPeerWatch(h *shard.Host, t *shard.Table, d *Directory, network *Connections) *peerWatch {
	w := &peerWatch{host: h, table: t, directory: d, network: network, steadiness: health.NewSteadiness(h.DataCentre)}
	w.metric = prometheus.NewDesc("vertebra_cluster_peer_unsteady",
		"1 while this node finds another, or the link to it, intermittent, pausing, lossy or slow.",
		[]string{"peer", "cause"}, nil)
	w.verdicts.Store(new(map[placement.Server]placement.Symptom))
	return w
}

// peers returns the other members of the cluster.
func (w *peerWatch) peers() []placement.Node {
	return slices.DeleteFunc(slices.Clone(w.directory.Load().Nodes), func(n placement.Node) bool {
		return n.State == placement.Removed || n.Server().String() == w.host.Server
	})
}

// unsteady returns the latest verdicts. The caller must not modify them.
func (w *peerWatch) unsteady() map[placement.Server]placement.Symptom { return *w.verdicts.Load() }

// check runs one round.
func (w *peerWatch) check() {
	peers, before := w.peers(), w.unsteady()
	verdicts := w.steadiness.Judge(w.host.Clock.Base.Now(), w.observe(peers))
	w.verdicts.Store(&verdicts)
	var denied []raft.ServerID
	for _, n := range peers {
		symptom := verdicts[n.Server()]
		if symptom != "" {
			denied = append(denied, raft.ServerID(n.Server().String()))
		}
		switch symptom {
		case before[n.Server()]:
		case "":
			w.host.Log.Info("peer is steady again", "peer", n.ID)
		default:
			w.host.Log.Warn("peer is unsteady; granting it no read leases", "peer", n.ID, "cause", string(symptom))
		}
	}
	w.host.LeasePeers.SetUnsteady(denied)
}

// observe collects what the transport, the shards and gossip have seen of the peers since the last round.
func (w *peerWatch) observe(peers []placement.Node) []health.Observation {
	members := map[string]membership.Member{}
	for _, m := range w.network.members() {
		members[placement.Server{Node: m.ID, Incarnation: m.Incarnation}.String()] = m
	}
	isBehind := func(s *shard.Shard) bool { return s.Local() != nil && s.Serving() == nil }
	w.caughtUp = w.caughtUp || !slices.ContainsFunc(w.table.Shards(), isBehind)
	acks := w.host.LeasePeers.TakeAcks()
	observed := make([]health.Observation, len(peers))
	for i, n := range peers {
		server := n.Server().String()
		load := members[server].Load
		roundTrip, _ := w.network.ShortestRoundTrip(server)
		observed[i] = health.Observation{
			Server:     n.Server(),
			DataCentre: n.DataCentre,
			Started:    members[server].Started,
			RoundTrip:  roundTrip,
			Link:       w.network.Transport.TakeLinkCounts(raft.ServerID(server)),
			Acks:       acks[raft.ServerID(server)],
			SlowDisk:   load.Slow && !load.ClockBehind && !load.Stopping && !load.LinkCut,
			Starting:   !w.caughtUp,
			Busy:       load.Saturated || members[w.host.Server].Load.Saturated,
		}
	}
	return observed
}

// Describe implements prometheus.Collector.
func (w *peerWatch) Describe(to chan<- *prometheus.Desc) { to <- w.metric }

// Collect implements prometheus.Collector.
func (w *peerWatch) Collect(to chan<- prometheus.Metric) {
	verdicts := w.unsteady()
	for _, n := range w.peers() {
		for _, symptom := range placement.Symptoms() {
			value := 0.0
			if verdicts[n.Server()] == symptom {
				value = 1
			}
			to <- prometheus.MustNewConstMetric(w.metric, prometheus.GaugeValue, value, n.ID, string(symptom))
		}
	}
}
