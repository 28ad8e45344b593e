package outcome

// Waits counts the reads and searches that servers completed, and those that waited for another data centre.
type Waits struct {
	Reads  int64 `json:"reads,omitempty"`
	Waited int64 `json:"waited_reads,omitempty"`
}

// Plus returns the sum of two counts.
func (w Waits) Plus(other Waits) Waits { return Waits{w.Reads + other.Reads, w.Waited + other.Waited} }

// Share returns the fraction of the reads that waited, or nil if no read was counted. Nodes of release 0.4 count none.
func (w Waits) Share() *float64 {
	if w.Reads == 0 {
		return nil
	}
	// A scrape does not read both counters at the same instant.
	return new(min(float64(w.Waited)/float64(w.Reads), 1))
}

// Waits returns the counts of all phases: in total, and by the servers' data centre.
func (r Run) Waits() (total Waits, byCentre map[string]Waits) {
	byCentre = map[string]Waits{}
	for _, p := range r.Phases {
		for _, s := range p.Servers {
			if s.Reads > 0 {
				total = total.Plus(s.Waits)
				byCentre[s.DataCentre] = byCentre[s.DataCentre].Plus(s.Waits)
			}
		}
	}
	return total, byCentre
}
