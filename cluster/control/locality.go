package control

import (
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/leasepolicy"
)

// locality returns the measurements by which the planner places leaders.
func (g *Control) locality() *placement.Locality {
	if g.config.SpreadLeaders {
		return &placement.Locality{Spread: true}
	}
	report := &placement.Locality{RoundTrips: g.Monitor.links.Distances(), Writes: map[string]float64{}}
	report.DeclinesLeases = g.Host.ReadLeases.Declines() || g.Table.ClockFault() != shard.NoClockFault
	report.LeaseRange = leasepolicy.MaxRoundTrip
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
