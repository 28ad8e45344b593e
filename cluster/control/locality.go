package control

import (
	"vertebra/cluster/placement"
	"vertebra/cluster/shard/leasepolicy"
	"vertebra/cluster/versions"
)

// locality returns the measurements by which the planner places leaders, or nil before versions.Release5. Until then a
// node of an earlier release may become the planner, and the two rules would undo each other's transfers.
func (g *Control) locality() *placement.Locality {
	if g.Directory.Load().Version < versions.Release5 {
		return nil
	}
	if g.config.SpreadLeaders {
		return &placement.Locality{Spread: true}
	}
	report := &placement.Locality{RoundTrips: g.Monitor.links.Distances(), Writes: map[string]float64{}}
	if g.Directory.Load().Version >= versions.Release6 { // a planner of release 0.5 would move the leaders back
		report.DeclinesLeases = g.Host.ReadLeases.Declines()
		report.LeaseRange = leasepolicy.MaxRoundTrip
	}
	now := g.Host.Clock.Base.Now()
	for _, s := range g.Table.Shards() {
		if r := s.Local(); r != nil {
			for centre, writes := range r.AsLeader.Origins.Shares(now) {
				report.Writes[centre] += writes
			}
		}
	}
	return report
}
