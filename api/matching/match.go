package matching

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/people"
	"vertebra/api/service"
	"vertebra/index"
	"vertebra/storage/record"
)

// Outcome is how a match ended. The words are stored and answered.
type Outcome string

// The outcomes.
const (
	Matched Outcome = "matched"
	// Several: more than one person fits about equally well.
	Several Outcome = "several"
	None    Outcome = "none"
	// TooLittle: the details were not enough for any step.
	TooLittle Outcome = "too-little"
)

// Step is a step of matching, by the indicator that the national batch trace has for it.
type Step int

// The steps, in their order.
const (
	CrossCheck   Step = 1
	Alphanumeric Step = 3
	Algorithmic  Step = 4
)

const (
	// leastScore and leastLead are what the algorithmic step asks of its best candidate, in ten-thousandths. Scores have four
	// decimals, and 0.95 - 0.85 is less than 0.10 in floating point.
	leastScore, leastLead = 8500, 1000
	// maxCandidates bounds what one search may find. More are Several.
	maxCandidates = 1000
)

// Result is the answer of a match.
type Result struct {
	Outcome Outcome
	// Step is the one that found the person, or else the last that was tried; 0 for none.
	Step Step
	// Person is set where the outcome is Matched.
	Person Candidate
	// Number is what has become of the NHS number in the details.
	Number people.State
}

// Candidate is a person that details may mean.
type Candidate struct {
	// Number is the retained one.
	Number fhir.Number
	// Security is the strictest of the numbers that led to the person.
	Security people.Security
	// Patient is the stored resource, whole: the caller conceals what Security asks for.
	Patient []byte
	// Fit has the score 1 and nothing else, unless the algorithmic step found the person.
	Fit
}

// Matcher matches on a cluster.
type Matcher struct {
	Cluster service.Cluster
	Index   Index
	// Age is how old its reads may be; 0 is linearizable.
	Age time.Duration
}

// Match returns the person that the details mean, or why there is none.
func (m Matcher) Match(ctx context.Context, d Details) (Result, error) {
	result, err := m.crossCheck(ctx, d)
	if err != nil || result.Outcome == Matched {
		return result, err
	}
	probes := d.fuzzyProbes()
	if len(probes) == 0 {
		return result, nil
	}
	whole := slices.DeleteFunc(slices.Clone(probes), func(p Probe) bool { return p.Family == "" || p.Given == "" || p.Gender == "" })
	if len(whole) > 0 {
		found, tooMany, err := m.best(ctx, Alphanumeric, whole, 2)
		if len(found) == 1 && found[0].Security != people.Unrestricted && whole[0].Postcode != "" {
			// The postcode has ruled out namesakes and said nothing of this person, who must be the only one without it.
			for i := range whole {
				whole[i].Postcode = ""
			}
			found, tooMany, err = m.best(ctx, Alphanumeric, whole, 2)
		}
		if err != nil {
			return Result{}, err
		}
		if len(found) == 1 && !tooMany {
			return Result{Matched, Alphanumeric, found[0], result.Number}, nil
		}
	}
	found, tooMany, err := m.best(ctx, Algorithmic, probes, 2)
	var first, second float64
	if len(found) > 0 {
		first = math.Round(found[0].Score * 10000)
	}
	if len(found) > 1 {
		second = math.Round(found[1].Score * 10000)
	}
	result.Step = Algorithmic
	switch {
	case err != nil:
		return Result{}, err
	case tooMany, first >= leastScore && first-second < leastLead:
		result.Outcome = Several
	case first >= leastScore:
		result.Outcome, result.Person = Matched, found[0]
	default:
		result.Outcome = None
	}
	return result, nil
}

// Candidates returns the best people of the algorithmic step, best first and however poor. It ignores the NHS number. There
// are none where the step cannot be tried, or finds too many.
func (m Matcher) Candidates(ctx context.Context, d Details, most int) ([]Candidate, error) {
	found, _, err := m.best(ctx, Algorithmic, d.fuzzyProbes(), most)
	return found, err
}

// Score returns the person that a number stands for, with the score that the algorithmic step gives the person's own record. The
// candidate has no number where there is no such person.
func (m Matcher) Score(ctx context.Context, n fhir.Number, d Details) (Candidate, error) {
	c, _, err := m.read(ctx, m.Cluster.Within(m.Age), n, d.fuzzyProbes())
	return c, err
}

// crossCheck is the first step. Its result is also that of a match which can try no other.
func (m Matcher) crossCheck(ctx context.Context, d Details) (Result, error) {
	if d.Number == "" {
		return Result{Outcome: TooLittle}, nil
	}
	person, state, err := m.read(ctx, m.Cluster.Within(m.Age), d.Number, nil)
	if err != nil || person.Number == "" || d.Birth == "" {
		return Result{Outcome: TooLittle, Number: state}, err
	}
	born := fhir.MemberText(person.Patient, "birthDate")
	if born != d.Birth && nearly(born, d.Birth) {
		// Read again, since comparing names costs more than the read and few need it.
		if person, state, err = m.read(ctx, m.Cluster.Within(m.Age), d.Number, d.probes()); err != nil {
			return Result{}, err
		}
		born = fhir.MemberText(person.Patient, "birthDate")
	}
	if born == d.Birth || nearly(born, d.Birth) && person.SoundsAlike {
		person.Fit = Fit{Score: 1}
		return Result{Matched, CrossCheck, person, state}, nil
	}
	return Result{Outcome: None, Step: CrossCheck, Number: state}, nil
}

// best searches for each probe and returns the best people, each once and best first.
func (m Matcher) best(ctx context.Context, step Step, probes []Probe, most int) (best []Candidate, tooMany bool, err error) {
	type hit struct {
		index.Match
		look people.Shards
	}
	query, compared := m.Index.Fuzzy, probes
	if step == Alphanumeric {
		query, compared = m.Index.Exact, nil
	}
	var hits []hit
	for _, p := range probes {
		found, err := m.Cluster.SearchWithin(ctx, m.Age, query(p, maxCandidates))
		if err != nil || found.TooMany {
			return nil, found.TooMany, err
		}
		for _, match := range found.Matches {
			hits = append(hits, hit{match, found.Look})
		}
	}
	slices.SortFunc(hits, func(a, b hit) int { return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Of, b.Of)) })
	for _, h := range hits {
		if len(best) >= most && best[most-1].Score >= h.Score {
			break
		}
		known := func(n fhir.Number) bool {
			return slices.ContainsFunc(best, func(c Candidate) bool { return c.Number == n })
		}
		if known(fhir.Number(h.Of)) {
			continue
		}
		c, _, err := m.read(ctx, h.look, fhir.Number(h.Of), compared)
		if err != nil {
			return nil, false, err
		}
		// A hit may come from a superseded record that is not restricted, and was compared by its postcode. A restricted person's
		// score is that of the own record alone.
		if step == Alphanumeric || c.Security == people.Unrestricted {
			c.Score = h.Score
		}
		if c.Number != "" && c.Score > 0 && !known(c.Number) {
			best = append(best, c)
			slices.SortStableFunc(best, func(a, b Candidate) int { return cmp.Compare(b.Score, a.Score) })
		}
	}
	return best[:min(len(best), most)], false, nil
}

// read follows a number to the retained record and compares the probes with it. The candidate has no number where the number
// stands for no person. state is that of the number itself, or Invalidated where it leads to such a record or in a circle.
func (m Matcher) read(ctx context.Context, look people.Shards, n fhir.Number, probes []Probe) (c Candidate, state people.State, err error) {
	for range people.MaxHops {
		moved := false
		err := look(ctx, record.Subject(n), func(r record.Reader) error {
			rec, found, err := r.Get(people.Key(n))
			if err != nil || !found {
				return err
			}
			standing, err := people.StandingOf(rec)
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
			alike := false
			for _, p := range probes {
				fit, err := m.Index.Compare(r, rec, p)
				if err != nil {
					return err
				}
				if alike = alike || fit.SoundsAlike; fit.Score > c.Score {
					c.Fit = fit
				}
			}
			c.SoundsAlike = alike
			return nil
		})
		if err != nil || !moved {
			return c, state, err
		}
	}
	return Candidate{}, people.Invalidated, nil
}
