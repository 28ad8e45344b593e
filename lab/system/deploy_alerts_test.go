package system

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/backup"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/node"
)

// watchedCluster holds the reports from which a node builds the status of six nodes in three data centres.
type watchedCluster struct {
	now       time.Time
	placement placement.Placement
	nodes     []placement.Node
	groups    []placement.Group
	settings  placement.Settings
	health    map[string]*placement.Health
	indexes   map[string]*placement.IndexReport
	backups   backup.Report
	// notices are problems that a node finds in its own files. The tests of their packages check their kinds.
	notices []placement.Problem
	// vanished names the nodes that are not among Prometheus's targets, and isolated one that reaches no other.
	vanished []string
	isolated string
}

func newWatchedCluster(t *testing.T) *watchedCluster {
	c := &watchedCluster{now: time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC), health: map[string]*placement.Health{}}
	for i := range 6 {
		c.addNode(fmt.Sprint("n", i+1), []string{"leeds", "london", "exeter"}[i%3], placement.Active)
	}
	shards := []placement.Shard{
		{ID: 0, Low: 4096, High: 4096, Everywhere: true}, {ID: 1, High: 2047}, {ID: 2, Low: 2048, High: 4095},
	}
	c.placement = resultOf(placement.Initial(c.nodes, shards, c.settings)).must(t)
	for _, shard := range shards {
		g := placement.Group{Shard: shard.ID, Servers: c.placement.ReplicasOf(shard.ID)}
		for _, r := range g.Servers {
			g.CaughtUp = append(g.CaughtUp, r.Server)
		}
		g.Leader = g.Servers[0].Server
		c.groups = append(c.groups, g)
	}
	c.backups = backup.Report{
		At: c.now, Plan: backup.Plan{Schedule: &backup.Schedule{Archive: "/mnt/backups"}},
		Progress: &backup.Progress{Restorable: c.now},
	}
	return c
}

func (c *watchedCluster) addNode(id, centre string, state placement.State) {
	c.nodes = append(c.nodes, placement.Node{ID: id, Incarnation: "a", DataCentre: centre, State: state, Since: c.now})
	c.health[id] = &placement.Health{Links: map[placement.Server]placement.Link{}}
}

func (c *watchedCluster) node(id string) *placement.Node {
	return &c.nodes[slices.IndexFunc(c.nodes, func(n placement.Node) bool { return n.ID == id })]
}

// voter returns a voter of shard 1. The first is its leader.
func (c *watchedCluster) voter(i int) *placement.Node {
	return c.node(c.groups[1].Servers[i].Server.Node)
}

// stop stops nodes, and lets each of their shards elect another leader if it can.
func (c *watchedCluster) stop(ids ...string) {
	for _, id := range ids {
		c.node(id).Down = true
	}
	for i, g := range c.groups {
		for _, r := range g.Servers {
			if c.node(c.groups[i].Leader.Node).Down && r.Role == placement.Voter {
				c.groups[i].Leader = r.Server
			}
		}
	}
}

func (c *watchedCluster) setLink(state placement.LinkState) {
	c.health[c.voter(0).ID].Links[c.voter(1).Server()] = placement.Link{State: state}
}

// status returns the status of a node.
func (c *watchedCluster) status(from string) placement.Status {
	nodes := slices.Clone(c.nodes)
	for i, n := range nodes {
		separated := (n.ID == c.isolated) != (from == c.isolated)
		nodes[i].Down = n.Down || separated
	}
	s := placement.Describe(c.placement, nodes, c.groups, c.settings, c.now)
	s.AddHealth(c.health)
	s.AddSearches(c.indexes)
	s.AddProblems(c.notices...)
	c.backups.Describe(&s)
	return s
}

// problemCase causes one kind of problem, for which an alert must fire.
type problemCase struct {
	kind  placement.Kind
	alert string
	cause func(*watchedCluster)
}

func problemCases() []problemCase {
	const outage, atRisk = "VertebraShardWithoutLeader", "VertebraClusterAtRisk"
	const unreachable = "VertebraNodeUnreachable"
	notice := func(kind placement.Kind, alert string) problemCase {
		return problemCase{kind, alert, func(c *watchedCluster) {
			c.notices = []placement.Problem{{Severity: placement.Risk, Kind: kind, Node: "n1"}}
		}}
	}
	return []problemCase{
		{placement.KindNoMajority, outage, func(c *watchedCluster) {
			c.vanished = []string{c.voter(0).ID, c.voter(1).ID, c.voter(2).ID}
			c.stop(c.vanished...)
		}},
		{placement.KindNoLeader, outage, func(c *watchedCluster) { c.groups[1].Leader = placement.Server{} }},
		{placement.KindClusterUnknown, outage, func(c *watchedCluster) { c.placement = placement.Placement{} }},
		{placement.KindShardDegraded, atRisk, func(c *watchedCluster) { c.voter(1).Incarnation = "b" }},
		{placement.KindNodeDown, "VertebraNodeDown", func(c *watchedCluster) { c.stop("n3") }},
		{placement.KindNodeDown, unreachable, func(c *watchedCluster) {
			c.stop("n3")
			c.vanished = []string{"n3"}
		}},
		{placement.KindNodeDown, unreachable, func(c *watchedCluster) {
			c.stop("n3")
			c.node("n3").Down, c.isolated = false, "n3"
		}},
		{placement.KindCentreDown, unreachable, func(c *watchedCluster) { c.stop("n3", "n6") }},
		{placement.KindReadOnly, "VertebraDiskFull", func(c *watchedCluster) { c.voter(1).Load.ReadOnly = true }},
		{placement.KindDiskStalled, atRisk, func(c *watchedCluster) { c.health[c.voter(1).ID].Stalled = time.Minute }},
		{placement.KindVoterBehind, atRisk, func(c *watchedCluster) {
			c.groups[1].Lag = map[placement.Server]time.Duration{c.voter(1).Server(): time.Minute}
		}},
		{placement.KindClock, atRisk, func(c *watchedCluster) { c.voter(1).Load.ClockAhead = true }},
		{placement.KindLinkCut, atRisk, func(c *watchedCluster) { c.setLink(placement.LinkCut) }},
		{placement.KindLinkNarrow, atRisk, func(c *watchedCluster) { c.setLink(placement.LinkNarrow) }},
		{placement.KindPlacementBlocked, atRisk, func(c *watchedCluster) { c.settings.Voters = 7 }},
		{placement.KindMoveHeld, atRisk, func(c *watchedCluster) {
			c.addNode("n7", "leeds", placement.Active)
			c.stop("n7")
			c.placement.Moves = []placement.Move{{ID: 1, Shard: 1, Add: c.node("n7").Server(), As: placement.Voter}}
		}},
		{placement.KindBackupFailed, atRisk, func(c *watchedCluster) {
			c.backups.Failed = &backup.Outcome{Archive: c.backups.Schedule.Archive, Error: "no space"}
		}},
		{placement.KindBackupBehind, "VertebraLogNotShipped", func(c *watchedCluster) {
			c.backups.Progress = &backup.Progress{Problem: "no space"}
		}},
		{placement.KindBackupVerification, "VertebraBackupVerifyFailed", func(c *watchedCluster) {
			c.backups.Verified = &backup.Verification{Error: "corrupt"}
		}},
		{placement.KindBackupNotPruned, "VertebraArchiveNotPruned", func(c *watchedCluster) {
			c.backups.Progress.OverdueSince = c.now.AddDate(0, 0, -3)
		}},
		{placement.KindBackupArchive, atRisk, func(c *watchedCluster) { c.backups.Progress.Risks = []string{"corrupt"} }},
		{placement.KindErasure, atRisk, func(c *watchedCluster) { c.backups.ErasureRisks = []string{"not applied"} }},
		{placement.KindSearchIndex, atRisk, func(c *watchedCluster) {
			c.indexes = map[string]*placement.IndexReport{}
			for _, n := range c.nodes {
				c.indexes[n.ID] = &placement.IndexReport{Shards: []placement.ShardID{1}}
			}
		}},
		notice(placement.KindSecondCluster, "VertebraSecondCluster"),
		notice(placement.KindDiverged, atRisk),
		notice(placement.KindReverted, atRisk),
		notice(placement.KindCertificateFile, "VertebraCertificateFileBad"),
		notice(placement.KindCertificateExpiry, "VertebraCertificateEnds"),
		notice(placement.KindAuditArchive, atRisk),
		{placement.KindOther, atRisk, notice("", "").cause}, // as an older node sends it
	}
}

// The cases cover every kind of outage and risk. TestDeployRulesWithPromtool shows that each fires its alert.
func TestEveryKindOfProblemIsExported(t *testing.T) {
	if s := newWatchedCluster(t).status("n1"); !s.Healthy {
		t.Fatalf("the cluster begins with %v", s.Problems)
	}
	for _, severity := range []placement.Severity{placement.Outage, placement.Risk} {
		for _, kind := range placement.Kinds(severity) {
			cases := slices.DeleteFunc(problemCases(), func(c problemCase) bool { return c.kind != kind })
			if len(cases) == 0 {
				t.Errorf("no case causes %s", kind)
			}
			for _, test := range cases {
				c, found := newWatchedCluster(t), false
				test.cause(c)
				for series, value := range c.scrape(t) {
					isKind := strings.Contains(series, fmt.Sprintf("kind=%q", kind))
					found = found || isKind && strings.Contains(series, fmt.Sprintf("severity=%q", severity)) && value > 0
				}
				if !found {
					t.Errorf("no %s of the kind %s is exported for %v", severity, kind, c.status("n1").Problems)
				}
			}
		}
	}
}

// fixedMetrics is a collector of given metrics.
type fixedMetrics []prometheus.Metric

func (fixedMetrics) Describe(chan<- *prometheus.Desc) {}

func (f fixedMetrics) Collect(to chan<- prometheus.Metric) {
	for _, m := range f {
		to <- m
	}
}

// scrape returns the samples that Prometheus gets from all its targets.
func (c *watchedCluster) scrape(t *testing.T) map[string]float64 {
	samples := map[string]float64{}
	for _, n := range c.nodes {
		if slices.Contains(c.vanished, n.ID) {
			continue
		}
		target := fmt.Sprintf(`job="vertebra",instance=%q`, n.ID)
		if n.Down {
			samples["up{"+target+"}"] = 0
			continue
		}
		samples["up{"+target+"}"], samples["vertebra_node_info{"+target+"}"] = 1, 1
		registry := prometheus.NewRegistry()
		registry.MustRegister(fixedMetrics(node.StatusMetrics(c.status(n.ID))))
		for _, family := range resultOf(registry.Gather()).must(t) {
			for _, m := range family.GetMetric() {
				labels := target
				for _, label := range m.GetLabel() {
					if label.GetValue() != "" {
						labels += fmt.Sprintf(",%s=%q", label.GetName(), label.GetValue())
					}
				}
				samples[family.GetName()+"{"+labels+"}"] = m.GetGauge().GetValue()
			}
		}
	}
	return samples
}

// scrapeInterval is the interval of the samples in alertTests.
const scrapeInterval = 15 * time.Second

// phase is a time during which a cluster differs from a healthy one by a change.
type phase struct {
	lasts  time.Duration
	change func(*watchedCluster)
}

// alertTest returns a test for promtool. It expects a query about the alerts that fired during the phases to return 1.
func alertTest(t *testing.T, name, query string, phases ...phase) map[string]any {
	var scrapes []map[string]float64
	names := map[string]float64{}
	for _, p := range phases {
		c := newWatchedCluster(t)
		p.change(c)
		samples := c.scrape(t)
		maps.Copy(names, samples)
		for range p.lasts / scrapeInterval {
			scrapes = append(scrapes, samples)
		}
	}
	var input []map[string]string
	for series := range names {
		var values []string
		for _, samples := range scrapes {
			if value, found := samples[series]; found {
				values = append(values, fmt.Sprint(value))
			} else {
				values = append(values, "stale")
			}
		}
		input = append(input, map[string]string{"series": series, "values": strings.Join(values, " ")})
	}
	end := time.Duration(len(scrapes)-1) * scrapeInterval
	return map[string]any{
		"name": name, "interval": scrapeInterval.String(), "input_series": input,
		"promql_expr_test": []any{map[string]any{
			"expr": query, "eval_time": fmt.Sprintf("%.0fs", end.Seconds()),
			"exp_samples": []any{map[string]any{"labels": "{}", "value": 1}},
		}},
	}
}

// alertTests returns a file for promtool, in which each kind of problem fires its alert and routine work fires none.
func alertTests(t *testing.T) []byte {
	healthy := phase{time.Minute, func(*watchedCluster) {}}
	fires := func(alert string) string {
		return fmt.Sprintf(`group(ALERTS{alertname=%q,alertstate="firing"})`, alert)
	}
	var tests []any
	for _, c := range problemCases() {
		lasts := 11 * time.Minute
		if c.kind == placement.KindBackupNotPruned {
			lasts = 31 * time.Minute
		}
		tests = append(tests, alertTest(t, string(c.kind), fires(c.alert), healthy, phase{lasts, c.cause}))
	}
	allVanish := func(c *watchedCluster) { c.vanished = slices.Collect(maps.Keys(c.health)) }
	isolate := func(c *watchedCluster) { c.isolated = "n3" }
	const onlyN3 = `count(ALERTS{alertname="VertebraNodeUnreachable",alertstate="firing"})`
	const silent = `group(absent_over_time(ALERTS{alertstate="firing"}[1h]))`
	tests = append(tests,
		alertTest(t, "all targets vanish", fires("VertebraTargetsMissing"), healthy, phase{3 * time.Minute, allVanish}),
		alertTest(t, "a node that is cut off does not accuse the others", onlyN3, phase{3 * time.Minute, isolate}),
		alertTest(t, "rolling restarts", silent, rollingRestarts()...),
		alertTest(t, "a node is added and removed", silent, additionAndRemoval()...))
	rules := resultOf(filepath.Abs(filepath.Join(deployDir, "alerts.yaml"))).must(t)
	return resultOf(json.Marshal(map[string]any{
		"rule_files": []string{rules}, "evaluation_interval": scrapeInterval.String(), "tests": tests,
	})).must(t)
}

// rollingRestarts restarts each node, then each pod, and then each data centre. No scrape finds the cluster whole.
func rollingRestarts() (phases []phase) {
	const restart = 45 * time.Second
	for _, isPod := range []bool{false, true} {
		for i := range 6 {
			phases = append(phases, phase{restart, func(c *watchedCluster) {
				c.stop(c.nodes[i].ID)
				if isPod {
					c.vanished = []string{c.nodes[i].ID}
				}
			}})
		}
	}
	for i := range 3 {
		phases = append(phases, phase{restart, func(c *watchedCluster) { c.stop(c.nodes[i].ID, c.nodes[i+3].ID) }})
	}
	return phases
}

// additionAndRemoval takes a node through the runbook's steps. It is a target before it starts, and long after it
// stops.
func additionAndRemoval() (phases []phase) {
	for _, step := range []struct {
		state placement.State
		down  bool
	}{
		{placement.Removed, true}, {placement.Joining, false}, {placement.Active, false},
		{placement.Draining, false}, {placement.Draining, true}, {placement.Removed, true},
	} {
		phases = append(phases, phase{6 * time.Minute, func(c *watchedCluster) {
			c.addNode("n7", "leeds", step.state)
			c.node("n7").Down = step.down
		}})
	}
	return phases
}
