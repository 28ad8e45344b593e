package console

import (
	"cmp"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"vertebra/api/web"
	"vertebra/cluster/placement"
)

// verdict summarises the cluster's health. Class is the CSS class of its panel.
type verdict struct{ Class, Heading, Lead string }

// finding is a cluster problem with advice for the operator.
type finding struct {
	placement.Problem
	Advice  []string
	Command string
}

// nodeRow is a node's status, with measurements from this node's metrics where available.
type nodeRow struct {
	placement.NodeStatus
	// Word and Class are the label and CSS class of its state.
	Word, Class    string
	Lag, RoundTrip string
}

// certificate describes the expiry of one of this node's certificates.
type certificate struct {
	File, Ends string
	DaysLeft   int
}

// clusterPage is the body of the page "cluster".
type clusterPage struct {
	placement.Status
	Verdict      verdict
	Findings     []finding
	Map          shardMap
	Rows         []nodeRow
	Certificates []certificate
	Centres      centres
	Traffic      traffic
	Pressure     pressure
	Invalid      []ruleCount
	Command      string
	// If set, Change is the change that the operator has just confirmed.
	Change *progress
}

// Size formats the number of items in a backlog.
func (clusterPage) Size(b placement.Backlog) string { return web.Figure(float64(b.Items)) }

func (c *Console) cluster(w http.ResponseWriter, r *http.Request, s placement.Status) {
	body := clusterPage{Status: s, Verdict: verdictOf(s), Findings: findings(r, s, ""), Map: mapOf(s), Command: command(r, "vertebra cluster status")}
	if a, _ := c.changes.Find(r.URL.Query().Get("changed")); a.Response.OK() {
		body.Change = a.progressIn(r, s)
	}
	body.Rows, body.Certificates = c.nodesAndCertificates(s)
	measured := c.gauges.read(c.config.Metrics)
	body.Pressure, body.Invalid = pressureOf(measured), ruleCountsOf(measured)
	var lostFor time.Duration
	for _, n := range s.Nodes {
		if n.State == placement.Lost {
			lostFor = max(lostFor, s.At.Sub(n.Since))
		}
	}
	summaries := c.summaries(r.Context())
	c.others.update(s, summaries)
	body.Centres = centresOf(s, summaries)
	body.Traffic = c.meter.traffic(time.Now(), lostFor)
	page := c.page(r, body.Verdict.Heading, Path, body)
	page.Every = updateEvery
	page.Foot = fmt.Sprintf("As %s sees it at %s UTC. This page contains no patient data.", s.From, s.At.UTC().Format(time.TimeOnly))
	c.pages.Render(w, http.StatusOK, "cluster", page)
}

// node shows one node, including whether it is safe to stop.
func (c *Console) node(w http.ResponseWriter, r *http.Request, s placement.Status) {
	rows, _ := c.nodesAndCertificates(s)
	at := slices.IndexFunc(rows, func(n nodeRow) bool { return n.ID == r.PathValue("id") })
	if at < 0 {
		c.notice(w, r, http.StatusNotFound, "There is no such node", "It was removed, or was never a member of this cluster.")
		return
	}
	id := rows[at].ID
	body := struct {
		nodeRow
		All      []nodeRow
		Findings []finding
		// Verdict reports whether the node can be stopped now.
		Verdict placement.StopVerdict
		Shards  []placement.ShardStatus
		Command string
		// Stopped counts the node's shards that have no majority now.
		Stopped int
	}{rows[at], rows, findings(r, s, id), s.CanStop(id), s.ShardsOf(id), command(r, "vertebra cluster shards --node "+web.Quote(id)), 0}
	for _, one := range body.Shards {
		if 2*one.Alive <= one.Voters() {
			body.Stopped++
		}
	}
	page := c.page(r, "Node "+id, Path, body)
	page.Every = updateEvery
	c.pages.Render(w, http.StatusOK, "node", page)
}

// stops returns the shards that have no majority without a node.
func stops(s placement.Status, node string) []placement.Loss {
	return slices.DeleteFunc(s.Losses(node), func(l placement.Loss) bool { return !l.Stops })
}

func verdictOf(s placement.Status) verdict {
	var needed []string // live nodes that some shard's majority depends on
	for _, n := range s.Members() {
		if n.Up && !s.CanStop(n.ID).CanStop {
			needed = append(needed, n.ID)
		}
	}
	lead := "All shards accept writes, and any one node may fail."
	if len(needed) > 0 {
		lead = "All shards accept writes. Keep these nodes running: " + strings.Join(needed, ", ") + "."
	}
	switch {
	case len(s.Shards) == 0:
		return verdict{"down", "The cluster status is not available yet", "Start the other nodes. Do not empty a data directory."}
	case slices.ContainsFunc(s.Problems, func(p placement.Problem) bool { return p.Severity == placement.Outage && !isHandingOver(s, p) }):
		return outageVerdict(s)
	case len(s.Problems) > 0 && isHandingOver(s, s.Problems[0]):
		return verdict{"at-risk", "A shard that is being moved is electing a leader", "All its voters respond. Its writes wait for some seconds."}
	case !s.Healthy && len(needed) > 0 && len(s.Members()) > 1:
		return verdict{"at-risk", "Clients are served. Do not stop another node", lead}
	case !s.Healthy:
		return verdict{"at-risk", "Clients are served. Something needs attention", lead}
	case len(s.Members()) == 1:
		return verdict{"", "Healthy", "All shards accept writes. There is one node, so there is no other copy."}
	}
	return verdict{"", "Healthy", lead}
}

// outageVerdict says how many shards have stopped. Like the rest of the page, it counts the control group as one.
func outageVerdict(s placement.Status) verdict {
	stopped := map[placement.ShardID]bool{}
	for _, p := range s.Problems {
		if p.Severity == placement.Outage {
			for _, id := range p.Shards {
				stopped[id] = true
			}
		}
	}
	heading := fmt.Sprintf("Outage: %d of %d shards have stopped", len(stopped), len(s.Shards))
	if len(stopped) == 1 {
		heading = fmt.Sprintf("Outage: 1 of %d shards has stopped", len(s.Shards))
	}
	return verdict{"down", heading, "A stopped shard accepts no writes. Without a majority its reads fail too, unless they allow stale data. " +
		"Bring back the unreachable nodes. Do not stop or remove a node, and do not empty a data directory. " +
		"If only " + s.From + " is cut off, the console of another node shows a different picture."}
}

// findings returns a node's problems, or all problems if node is empty. The first for each unreachable node includes
// advice.
func findings(r *http.Request, s placement.Status, node string) (all []finding) {
	advised := map[string]bool{}
	for _, p := range s.Problems {
		if node != "" && p.Node != node {
			continue
		}
		f := finding{Problem: p}
		if isHandingOver(s, p) {
			f.Severity = placement.Note
		}
		if !slices.ContainsFunc(s.Nodes, func(n placement.NodeStatus) bool { return strings.HasPrefix(p.Text, n.ID) }) {
			f.Text = web.Capital(p.Text)
		}
		for _, m := range s.Moves {
			if p.Kind == placement.KindMoveHeld && m.IsRequested() && slices.Contains(p.Shards, m.Shard) {
				f.Advice = []string{"It goes on by itself once that is safe. To give it up:"}
				f.Command = command(r, fmt.Sprint("vertebra cluster cancel ", m.Shard))
			}
		}
		if n, known := s.Node(p.Node); known && !n.Up && n.State != placement.Removed && len(p.Shards) == 0 && !advised[n.ID] {
			advised[n.ID] = true
			f.Advice = []string{"Start it again if its machine is up. It catches up by itself."}
			switch {
			case len(stops(s, n.ID)) > 0:
				f.Advice = append(f.Advice, "Do not remove it: shards need its vote for a majority.")
			case n.State == placement.Lost:
				if wait := n.ReplaceAt.Sub(s.At); wait > 0 {
					f.Advice = append(f.Advice, fmt.Sprintf("If you do nothing, in %s its replicas move to other nodes, if any can hold them.", duration(wait)))
				}
				f.Advice = append(f.Advice, "Only if it will never return:")
				f.Command = command(r, "vertebra cluster remove "+web.Quote(n.ID)+" --lost --wait")
			}
		}
		all = append(all, f)
	}
	return all
}

// nodesAndCertificates returns the nodes, unreachable ones first, and this node's certificates in order of expiry.
func (c *Console) nodesAndCertificates(s placement.Status) (rows []nodeRow, certificates []certificate) {
	lag, roundTrip := map[string]float64{}, map[string]float64{}
	led := map[string]bool{} // a node reports a lag of 0 for shards that it does not lead
	for _, shard := range s.Shards {
		led[fmt.Sprint(shard.ID)] = shard.Leader == s.From
	}
	for _, g := range c.gauges.read(c.config.Metrics) {
		switch peer := g.labels["peer"]; {
		case g.name == "vertebra_cluster_follower_lag_entries" && led[g.labels["shard"]]:
			lag[peer] = max(lag[peer], g.value)
		case g.name == "vertebra_cluster_peer_round_trip_seconds":
			roundTrip[peer] = g.value
		case g.name == "vertebra_certs_end_timestamp_seconds":
			ends := time.Unix(int64(g.value), 0).UTC()
			certificates = append(certificates, certificate{filepath.Base(g.labels["file"]), ends.Format(time.DateOnly), int(time.Until(ends).Hours() / 24)})
		}
	}
	slices.SortStableFunc(certificates, func(a, b certificate) int { return cmp.Compare(a.Ends, b.Ends) })
	var responding []nodeRow
	for _, n := range s.Members() {
		row := nodeRow{NodeStatus: n, Word: "serving", Class: "well"}
		if entries, known := lag[n.ID]; known {
			row.Lag = web.Figure(entries)
		}
		if seconds := roundTrip[n.ID]; seconds > 0 && n.Up {
			row.RoundTrip = web.Latency(seconds)
		}
		switch {
		case n.State == placement.Lost:
			row.Word, row.Class = "lost", "outage"
		case !n.Up && n.State != placement.Removed:
			row.Word, row.Class = "unreachable", "outage"
		case n.Busy.ReadOnly:
			row.Word, row.Class = "read-only", "risk"
		case n.Busy.Stopping:
			row.Word, row.Class = "stopping", "note"
		case n.Busy.Slow:
			row.Word, row.Class = "slow", "risk"
		case isDrained(s, n):
			row.Word, row.Class = "drained", "note"
		case n.State != placement.Active:
			row.Word, row.Class = string(n.State), "note"
		}
		if n.Up {
			responding = append(responding, row)
		} else {
			rows = append(rows, row)
		}
	}
	return append(rows, responding...), certificates
}

// DiskPercent is how full the node's disk is.
func (n nodeRow) DiskPercent() uint64 {
	return 100 * n.Busy.DiskUsedBytes / max(n.Busy.DiskUsedBytes+n.Busy.DiskFreeBytes, 1)
}

// DiskFree returns the node's free disk space, formatted.
func (n nodeRow) DiskFree() string { return web.Figure(float64(n.Busy.DiskFreeBytes)/(1<<30)) + " GiB" }

// CPUPercent is the share of the node's cores in use.
func (n nodeRow) CPUPercent() int { return int(100*n.Busy.CPU + 0.5) }

// Lasted formats the time elapsed on the cluster's clock.
func (p clusterPage) Lasted(since time.Time) string { return duration(p.At.Sub(since)) }

// duration formats d with its two largest units.
func duration(d time.Duration) string {
	switch seconds := int(max(d, 0).Seconds()); {
	case seconds < 60:
		return fmt.Sprintf("%d s", seconds)
	case seconds < 3600:
		return fmt.Sprintf("%d min %d s", seconds/60, seconds%60)
	case seconds < 48*3600:
		return fmt.Sprintf("%d h %d min", seconds/3600, seconds/60%60)
	default:
		return fmt.Sprintf("%d days %d h", seconds/86400, seconds/3600%24)
	}
}
