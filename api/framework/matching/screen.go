package matching

// Screen finds similar patients among a fixed list in memory, at a fraction of the cost of a search for each.
type Screen interface {
	// Mark sets marked[self] and marked[other] for every other patient for whom [Index.Compare] gives the probe at
	// least minScore.
	Mark(self int, p Probe, minScore float64, marked []bool)
}

// MarkSimilar calls s.Mark for each probe that [Matcher.Score] derives from the details.
func (d Details) MarkSimilar(s Screen, self int, minScore float64, marked []bool) {
	for _, p := range d.fuzzyProbes() {
		s.Mark(self, p, minScore, marked)
	}
}
