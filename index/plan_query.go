package index

import (
	"bytes"
	"slices"
)

// Plan divides the query: scans that hold every document for which one of the conjunctions holds
// that posting lists serve, and the conjunctions that are left for the engine. whole says that all
// documents have the postings of all composites, also of those that were added (Composite.Since).
//
// Where one conjunction needs a wide scan, the others whose documents are all in it need none of their
// own. A fuzzy search so walks once through those who were born on a day; eight short scans and the
// engine's segments took three times as long.
func (q *Query) Plan(whole bool) (scans []Scan, open [][]Criterion) {
	profile := q.Profile
	if !whole {
		profile = profile.WithoutAdded()
	}
	plans := make([]plan, len(q.Any))
	widest := -1
	for i, all := range q.Any {
		plans[i] = profile.plan(all)
		switch {
		case plans[i].narrowed == 0:
			open = append(open, all)
		case widest < 0 || plans[i].narrowed < plans[widest].narrowed:
			widest = i
		}
	}
	if widest >= 0 && len(plans[widest].scans) > 0 {
		wide := plans[widest].scans
		at := slices.IndexFunc(profile.Composites, func(c Composite) bool { return c.Number == wide[0].Field })
		sameRun := func(a, b Scan) bool {
			return a.Field == b.Field && bytes.Equal(a.Low, b.Low) && bytes.Equal(a.High, b.High)
		}
		for i, all := range q.Any {
			if i == widest || plans[i].narrowed == 0 || !slices.EqualFunc(profile.Composites[at].cover(all).scans, wide, sameRun) {
				continue
			}
			plans[i].scans = nil
			for j := range wide {
				wide[j].tests = nil // they are of one conjunction alone
			}
		}
	}
	for i := range plans {
		scans = append(scans, plans[i].scans...)
	}
	return scans, open
}

// WithoutEngine returns the query for a node whose engine cannot be asked: its plan takes any posting list that serves, however
// long.
func (q *Query) WithoutEngine() *Query {
	alone, profile := *q, *q.Profile
	profile.Terms, alone.Profile, alone.Narrow = nil, &profile, nil
	return &alone
}

// WithoutAdded returns the profile as it was before composites and terms were added to it: by it alone
// every document is found.
func (p *Profile) WithoutAdded() *Profile {
	if !slices.ContainsFunc(p.Composites, Composite.isAdded) && !slices.ContainsFunc(p.Terms, Term.isAdded) {
		return p
	}
	before := *p
	before.Composites = slices.DeleteFunc(slices.Clone(p.Composites), Composite.isAdded)
	before.Terms = slices.DeleteFunc(slices.Clone(p.Terms), Term.isAdded)
	return &before
}

func (c Composite) isAdded() bool { return c.Since > 0 }

func (t Term) isAdded() bool { return t.Since > 0 }
