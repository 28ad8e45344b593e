package matching

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/index"
	"vertebra/storage/record"
)

// rival is a person whom a step may choose.
type rival struct {
	Candidate
	Comparison
}

// shortlist is the result of a step's searches.
type shortlist struct {
	// rivals has the best person, if that score reaches minScore, and everyone who is less than minLead behind.
	rivals []rival
	// otherNames has the people who reach minScore, but whose further given names conflict.
	otherNames []rival
	tooMany    bool
}

// points returns a score in ten-thousandths.
func points(score float64) int { return int(math.Round(score * 10000)) }

// maxRivals bounds the people between whom further given names choose.
const maxRivals = 20

// rivals runs a step's searches, and compares the best people with the details.
func (m Matcher) rivals(ctx context.Context, step Step, d Details, probes []Probe) (list shortlist, err error) {
	top := 0
	inReach := func(score float64) bool { return top >= minScore && top-points(score) < minLead }
	wanted := func(score float64) bool {
		return len(list.rivals) <= maxRivals && (inReach(score) || top < minScore && points(score) >= minScore)
	}
	list.tooMany, err = m.search(ctx, step, probes, wanted, func(look people.ViewFunc, person Candidate) error {
		c, err := m.compareLazily(ctx, look, d, person)
		switch {
		case err != nil, c.isExcluded():
		case c.linkDoubt() != DoubtFurtherNames:
			list.rivals = append(list.rivals, rival{person, c})
			top = max(top, points(person.Score))
		case points(person.Score) >= minScore:
			list.otherNames = append(list.otherNames, rival{person, c})
		}
		return err
	})
	if err != nil || len(list.rivals) > maxRivals {
		return shortlist{tooMany: true}, err
	}
	list.rivals = slices.DeleteFunc(list.rivals, func(r rival) bool { return !inReach(r.Score) })
	return list, nil
}

// choose returns the rival who outranks all the others, if there is one.
func choose(rivals []rival) (rival, bool) {
	for _, r := range rivals {
		stands := func(other rival) bool { return other.Number != r.Number && !r.outranks(other.Comparison) }
		if !slices.ContainsFunc(rivals, stands) {
			return r, true
		}
	}
	return rival{}, false
}

// exactOthers returns the people, apart from the one with the surviving number d.Number, whom the names, gender and
// birth date describe exactly. Unless atPostcode is set they may live anywhere, because the postcode may be that of a
// care home which no record has.
func (m Matcher) exactOthers(ctx context.Context, d Details, atPostcode bool) (others []rival, tooMany bool, err error) {
	m.except = d.Number
	searched := d
	if !atPostcode {
		searched.Postcode = ""
	}
	all := func(float64) bool { return true }
	tooMany, err = m.search(ctx, Alphanumeric, searched.exactProbes(), all, func(look people.ViewFunc, other Candidate) error {
		c, err := m.compareLazily(ctx, look, d, other)
		if c.further != conflict && c.givenDistance == exact {
			others = append(others, rival{other, c})
		}
		return err
	})
	return others, tooMany, err
}

// search searches for each probe, and visits each person once, best hit first, until a score is not wanted.
func (m Matcher) search(ctx context.Context, step Step, probes []Probe, wanted func(score float64) bool,
	visit func(people.ViewFunc, Candidate) error) (tooMany bool, err error) {
	type hit struct {
		index.Match
		look people.ViewFunc
	}
	query, compared := m.Index.Fuzzy, probes
	if step == Alphanumeric {
		query, compared = m.Index.Exact, nil
	}
	var hits []hit
	for _, p := range probes {
		found, err := m.Store.SearchWithin(ctx, m.Age, query(p, maxCandidates))
		if err != nil || found.TooMany {
			return found.TooMany, err
		}
		for _, match := range found.Matches {
			hits = append(hits, hit{match, found.View})
		}
	}
	slices.SortFunc(hits, func(a, b hit) int { return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Subject, b.Subject)) })
	seen := map[fhir.Number]bool{m.except: true}
	for _, h := range hits {
		if !wanted(h.Score) {
			break
		}
		if seen[fhir.Number(h.Subject)] {
			continue
		}
		c, _, err := m.read(ctx, h.look, fhir.Number(h.Subject), compared)
		if err != nil {
			return false, err
		}
		// A hit may come from a superseded record that is not restricted, and was compared by its postcode. A restricted
		// person's score is that of the own record alone.
		if step == Alphanumeric || c.Security == people.Unrestricted {
			c.Score = h.Score
		}
		if c.Number == "" || c.Score == 0 || seen[c.Number] {
			continue
		}
		seen[c.Number] = true
		temporary, err := m.isTemporaryHit(ctx, h.look, c, probes)
		if err != nil {
			return false, err
		}
		if temporary {
			continue
		}
		if err := visit(h.look, c); err != nil {
			return false, err
		}
	}
	return false, nil
}

// read resolves n to the surviving record and scores it against the probes. The candidate's number is empty if there is
// no such patient. state is the state of n, or Invalidated if n leads to an invalidated record or a cycle.
func (m Matcher) read(ctx context.Context, look people.ViewFunc, n fhir.Number, probes []Probe) (c Candidate, state people.State, err error) {
	for range people.MaxHops {
		moved := false
		err := look(ctx, record.Subject(n), func(r record.Reader) error {
			rec, found, err := r.Get(people.Key(n))
			if err != nil || !found {
				return err
			}
			standing, err := people.AccessStatusOf(rec)
			if err != nil {
				return err
			}
			c.Security = c.Security.Stricter(standing.Security)
			if standing.Status.State != people.Live {
				state = standing.Status.State
				n, moved = people.SupersededBy(rec)
				return nil
			}
			c.Number, c.Patient = n, bytes.Clone(rec.Body)
			c.Demographics = people.DemographicsOf(c.Patient)
			for _, p := range probes {
				fit, err := m.Index.Compare(r, rec, p)
				if err != nil {
					return err
				}
				if fit.Score > c.Score {
					c.Fit = fit
				}
			}
			return nil
		})
		if err != nil || !moved {
			return c, state, err
		}
	}
	return Candidate{}, people.Invalidated, nil
}
