package simulation

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/faultpoint"
	"vertebra/cluster/versions"
)

// plan is the complete input of a run. It is derived from a seed and the options before anything runs, and can be
// saved. Faults can therefore be removed from it without changing the others.
type plan struct {
	// Seed also determines the clients' behaviour and the network's delays.
	Seed   uint64
	Shape  shape
	Faults []fault
}

// shape configures a cluster and its clients.
type shape struct {
	Nodes, Shards, Voters int
	// Centres is the number of data centres, and Distance the one-way delay between two.
	Centres  int
	Distance time.Duration
	// ShortLogs compacts logs after 192 entries, so that a node that was down needs a snapshot.
	ShortLogs bool
	// Rest multiplies the clients' pauses between operations.
	Rest int
	// Backups gives the cluster an archive, and adds restores and recoveries after the run.
	Backups bool `json:",omitempty"`
	// ArchiveLatency is the longest delay of a request to a healthy archive.
	ArchiveLatency time.Duration `json:",omitempty"`
	// If set, AuditSpeedup moves audit entries to the archive, and divides the waits before that.
	AuditSpeedup int `json:",omitempty"`
	// Declines makes the nodes decline read leases at times.
	Declines bool `json:",omitempty"`
	// Virtual gives the machines hypervisors. Each can read its host's clock, unless WithoutHostClock has its number.
	Virtual          bool  `json:",omitempty"`
	WithoutHostClock []int `json:",omitempty"`
	// WithClockServers lists the machines that read NTP servers instead.
	WithClockServers []int `json:",omitempty"`
	// Reverts adds the check that no access is audited twice.
	Reverts bool `json:",omitempty"`
	settings
}

// electionTimeouts are the possible settings; 0 is the default.
var electionTimeouts = []time.Duration{0, time.Second, 2 * time.Second}

func (s shape) centreOf(number int) string { return fmt.Sprint("dc", 1+(number-1)%s.Centres) }

// fault is one step of a schedule.
type fault struct {
	Kind string
	// After is the delay since the previous fault began. A fault also waits until its machine is free of other faults,
	// and for the conditions of its kind's [reach].
	After, Lasts time.Duration
	// Machine is the number of the target, or 0 for the current leader of Shard.
	Machine, Shard int
	// Rush speeds up the clients when the fault begins and ends.
	Rush bool
	// If set, Point is where the operation that this fault starts is disrupted.
	Point faultpoint.Point `json:",omitempty"`
	// Seed determines the details.
	Seed uint64
}

// planOptions holds the flags that decide, together with the seed, which plan is drawn.
type planOptions struct {
	// lasts is how long faults occur. If set, calm is the longest time between two storms of faults.
	lasts, calm time.Duration
	// With storms there is hardly a quiet time between faults, and clients hurry at one fault in four. That finds more
	// with the same CPU, and simulates less time.
	storms, splits, backups, audit, pauses, reverts bool
}

// optionsFromFlags returns the options of the command line, with the given duration and storms.
func optionsFromFlags(lasts time.Duration, storms bool) planOptions {
	return planOptions{
		lasts: lasts, calm: *quiet, storms: storms, splits: *splits, backups: *backsUp, audit: *archivesAudit,
		pauses: *pauses, reverts: *reverts,
	}
}

// drawPlan returns the plan of a seed under the options of the command line.
func drawPlan(seed uint64, lasts time.Duration, storms bool) plan {
	return optionsFromFlags(lasts, storms).draw(seed)
}

// draw returns the plan of a seed. Half of the seeds leave out most kinds of faults, because a defect that needs three
// faults of one kind in a row is rarely met when all kinds are mixed.
func (o planOptions) draw(seed uint64) plan {
	d := newRand(seed, "shape")
	s := shape{
		Nodes: oneOf(d, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 4, 5, 5, 5, 6+d.IntN(4)), Shards: oneOf(d, 1, 1, 2, 2, 2, 3, 4), Voters: 3,
		Centres: oneOf(d, 1, 3, 3), Distance: oneOf(d, 0, 0, 3*time.Millisecond, 12*time.Millisecond),
		ShortLogs: d.IntN(3) == 0, Rest: oneOf(d, 2, 4, 6),
		settings: settings{ElectionTimeout: oneOf(d, electionTimeouts...)},
	}
	s.drawLeases(d)
	s.Declines = seed%4 == 3
	if s.Nodes >= 5 && d.IntN(3) == 0 {
		s.Voters = 5
	}
	if d.IntN(5) == 0 {
		s.Knows = oneOf(d, versions.Oldest) // the draw keeps the plans of recorded seeds
	}
	if o.storms {
		s.Rest = 2
	}
	p := plan{Seed: seed, Shape: s}

	d = newRand(seed, "faults")
	few, calm, rushes := d.IntN(2) == 0, oneOf(d, 4*time.Minute, 10*time.Minute, 15*time.Minute), 0.07
	calm = cmp.Or(o.calm, calm)
	if o.storms {
		calm, rushes = 10*time.Second, 0.25
	}
	var kinds []faultKind
	for len(kinds) == 0 {
		for _, k := range drawnKinds() {
			if (!few || d.IntN(5) == 0) && (k.fits == nil || k.fits(s)) {
				kinds = append(kinds, slices.Repeat([]faultKind{k}, k.weight)...)
			}
		}
	}
	for at := time.Duration(0); at < o.lasts; {
		k, after := oneOf(d, kinds...), upTo(d, oneOf(d, time.Second, 8*time.Second))
		if at > 0 && d.IntN(5) == 0 { // faults come in storms, of five on average
			after = min(upTo(d, calm), o.lasts-at)
		}
		f := fault{
			Kind: k.name, After: after.Round(time.Millisecond), Lasts: upTo(d, k.longest).Round(time.Millisecond),
			Machine: oneOf(d, 0, 1+d.IntN(s.Nodes)), Shard: d.IntN(s.Shards + 1), Rush: d.Float64() < rushes, Seed: d.Uint64(),
		}
		p.Faults, at = append(p.Faults, f), at+f.After+f.Lasts/2 // approximate, because faults wait for each other
		if k.reach != overlapping {
			at += 10 * time.Second
		}
	}
	if s.Knows != 0 { // the upgrade is over by the middle of the run
		for number := 1; number <= s.Nodes; number++ {
			upgrade := fault{Kind: upgraded, After: upTo(d, 10*time.Second).Round(time.Millisecond), Machine: number}
			p.Faults = slices.Insert(p.Faults, d.IntN(len(p.Faults)/2+1), upgrade)
		}
	}
	d = newRand(seed, shardSplit)
	for i := len(p.Faults) - 1; i >= 0 && o.splits; i-- {
		next := &p.Faults[i]
		if d.IntN(3) == 0 {
			split := fault{Kind: shardSplit, After: next.After, Machine: 1 + d.IntN(s.Nodes), Seed: d.Uint64()}
			next.After = upTo(d, 400*time.Millisecond).Round(time.Millisecond)
			p.Faults = slices.Insert(p.Faults, i, split)
		}
	}
	d = newRand(seed, shardMerge)
	for i := len(p.Faults) - 1; i >= 0 && o.splits; i-- {
		if next := &p.Faults[i]; next.Kind != shardSplit && (i == 0 || p.Faults[i-1].Kind != shardSplit) && d.IntN(2) == 0 {
			merge := fault{Kind: shardMerge, After: next.After, Machine: 1 + d.IntN(s.Nodes), Seed: d.Uint64()}
			next.After = upTo(d, 400*time.Millisecond).Round(time.Millisecond)
			p.Faults = slices.Insert(p.Faults, i, merge)
		}
	}
	if o.backups {
		p.Shape.Backups, p.Faults = true, withBackups(seed, s, p.Faults)
		p.Shape.ArchiveLatency = oneOf(newRand(seed, "archive"), 0, 20*time.Millisecond, 100*time.Millisecond)
	}
	if o.lasts >= lastingFrom {
		p.Faults = append(p.Faults, drawLastingFault(seed, "lasting", lastingFaults(), s))
	}
	addPoints(p)
	p.addDirtyLinks()
	if o.pauses {
		p.addPauses()
	}
	if o.reverts {
		p.addReverts()
	}
	if o.audit {
		p.addAuditArchive()
	}
	if o.lasts >= lastingFrom {
		p.Faults = append(p.Faults, drawLastingFault(seed, "sickness", sicknesses(), s))
	}
	if o.splits {
		p.Faults = append(p.Faults, drawLastingFault(seed, missedMerge, []faultKind{{name: missedMerge}}, s))
	}
	return p
}

// shardNumbers returns an upper bound on the shard ids of a run.
func (p plan) shardNumbers() int {
	numbers := p.Shape.Shards + 1 // ids are never reused
	for _, f := range p.Faults {
		if f.Kind == shardSplit {
			numbers += 2 // a request whose outcome is unknown is repeated, and may split another shard
		}
	}
	return numbers
}

// A seed always gives the same plan, and the seeds together cover every cluster size and kind of fault.
func TestSeedsGivePlans(t *testing.T) {
	nodes, kinds := map[int]bool{}, map[string]bool{}
	for seed := range uint64(300) {
		options := planOptions{lasts: 10 * time.Minute}.forNewSeed(seed)
		p := options.draw(seed)
		if again := options.draw(seed); !reflect.DeepEqual(p, again) {
			t.Fatalf("seed %d gives %+v, and then %+v", seed, p, again)
		}
		nodes[p.Shape.Nodes] = true
		for _, f := range p.Faults {
			kinds[f.Kind] = true
		}
	}
	for count := 3; count <= 9; count++ {
		if !nodes[count] {
			t.Errorf("no cluster has %d nodes", count)
		}
	}
	for _, k := range faultKinds() {
		if !kinds[k.name] && (k.weight > 0 || k.name == upgraded || strings.HasPrefix(k.name, "lasting")) {
			t.Errorf("no plan has the fault %q", k.name)
		}
	}
}
