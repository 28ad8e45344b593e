package people

import "strconv"

const (
	// MarkSystem is the identifier system of a mark. The server rejects the load of a marked patient if the stored record
	// lacks the same mark, in the transaction that would replace it.
	MarkSystem = "urn:vertebra:own-id"
	// IsolatedPractice is the practice of all isolated patients.
	IsolatedPractice = "BENCH"
)

// Marked returns a generator whose patients have a mark: an identifier that names the seed and the density.
func (g *Generator) Marked() *Generator {
	changed := *g
	changed.mark = "bench-" + strconv.FormatUint(g.seed, 10)
	if g.national {
		changed.mark += "-national"
	}
	return &changed
}

// Mark returns the value of the patients' mark, or "" if they have none.
func (g *Generator) Mark() string { return g.mark }

// Isolated returns a generator of marked patients for a cluster that holds other data. Their NHS numbers start with
// 900 and ascend, away from those that a node allocates. They belong to [IsolatedPractice], so that they appear in no
// other practice's lists or subscriptions.
func (g *Generator) Isolated() *Generator {
	changed := g.Marked()
	changed.isolated = true
	return changed
}
