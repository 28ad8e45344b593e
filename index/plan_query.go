package index

import (
	"bytes"
	"slices"
)

// Plan returns scans for the conjunctions that composite indexes can serve, and the remaining conjunctions, which need
// the engine. If whole is false, composites added later (see Composite.Since) are not yet backfilled and are not used.
//
// If one conjunction needs a wide scan, others that the same scan covers share it. A fuzzy search, for example, makes
// one pass over the patients born on a given day, which is about three times faster than eight short scans plus an
// engine query.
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
		case q.isSievesRun(plans[i].scans):
			plans[i].scans[0].tests = nil // the filters apply to only one conjunction
			return plans[i].scans, nil
		case plans[i].score == 0:
			open = append(open, all)
		case widest < 0 || plans[i].score < plans[widest].score:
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
			if i == widest || plans[i].score == 0 || !slices.EqualFunc(profile.Composites[at].cover(all).scans, wide, sameRun) {
				continue
			}
			plans[i].scans = nil
			for j := range wide {
				wide[j].tests = nil // the filters apply to only one conjunction
			}
		}
	}
	for i := range plans {
		scans = append(scans, plans[i].scans...)
	}
	return scans, open
}

// isSievesRun reports whether scans read just the postings with the value of the query's sieve. Those have every match, so
// the other conjunctions need no plan.
func (q *Query) isSievesRun(scans []Scan) bool {
	if q.Sieve == nil || q.Sieve.Value == "" || len(scans) != 1 {
		return false
	}
	run, value := scans[0], q.Sieve.Value
	return run.Field == q.Sieve.Field && string(run.Low) == value && string(run.High) == value+"\x00"
}

// WithoutEngine returns a copy of q for use when the engine is unavailable. Its plan accepts any applicable composite,
// however wide the scan.
func (q *Query) WithoutEngine() *Query {
	alone, profile := *q, *q.Profile
	profile.Terms, alone.Profile, alone.Narrow = nil, &profile, nil
	return &alone
}

// Alternative returns scans that can replace those from Plan if they rely on a Selective composite, whose value may
// turn out to be a common one. It returns nil if they do not, or if no other composites serve the query.
func (q *Query) Alternative(planned []Scan, whole bool) []Scan {
	isSelective := func(c Composite) bool { return c.Selective }
	isUsed := func(c Composite) bool {
		return c.Selective && slices.ContainsFunc(planned, func(s Scan) bool { return s.Field == c.Number })
	}
	if !slices.ContainsFunc(q.Profile.Composites, isUsed) {
		return nil
	}
	other, profile := *q, *q.Profile
	profile.Composites, other.Profile = slices.DeleteFunc(slices.Clone(profile.Composites), isSelective), &profile
	if scans, open := other.Plan(whole); len(open) == 0 {
		return scans
	}
	return nil
}

// WithoutAdded returns the profile with only its original composites and terms, which every document has.
func (p *Profile) WithoutAdded() *Profile {
	if !slices.ContainsFunc(p.Composites, Composite.isAdded) && !slices.ContainsFunc(p.Terms, TermSpec.isAdded) {
		return p
	}
	before := *p
	before.Composites = slices.DeleteFunc(slices.Clone(p.Composites), Composite.isAdded)
	before.Terms = slices.DeleteFunc(slices.Clone(p.Terms), TermSpec.isAdded)
	return &before
}

func (c Composite) isAdded() bool { return c.Since > 0 }

func (t TermSpec) isAdded() bool { return t.Since > 0 }
