package matching

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/index"
	"vertebra/storage/record"
)

// Outcome is how a match ended. The values are stored and appear in responses.
type Outcome string

// The outcomes.
const (
	Matched Outcome = "matched"
	// Several means that more than one person fits about equally well.
	Several Outcome = "several"
	None    Outcome = "none"
	// Insufficient means that the details were insufficient for any step.
	Insufficient Outcome = "too-little"
)

// Step identifies a matching step by its indicator in the national batch trace.
type Step int

// The steps, in their order.
const (
	CrossCheck   Step = 1
	Alphanumeric Step = 3
	Algorithmic  Step = 4
)

const (
	// minScore and minLead are the thresholds for the best candidate of the algorithmic step, in ten-thousandths. Scores have four
	// decimals, and 0.95 - 0.85 is less than 0.10 in floating point.
	minScore, minLead = 8500, 1000
	// maxCandidates bounds the results of one search. With more, the outcome is Several.
	maxCandidates = 1000
)

// Result is the result of a match.
type Result struct {
	Outcome Outcome
	// Step is the one that found the person, or else the last that was tried; 0 for none.
	Step Step
	// Person is set where the outcome is Matched.
	Person Candidate
	// Number is the state of the NHS number in the details.
	Number people.State
}

// Candidate is a possible match.
type Candidate struct {
	// Number is the surviving NHS number.
	Number fhir.Number
	// Security is the strictest of the numbers that led to the person.
	Security people.Security
	// Patient is the whole stored resource. The caller must redact it according to Security.
	Patient []byte
	// Fit has the score 1 and nothing else, unless the algorithmic step found the person.
	Fit
}

// Matcher matches details against the patients in a cluster.
type Matcher struct {
	Store service.Store
	Index Index
	// Age is the maximum staleness of reads. Zero makes them linearizable.
	Age time.Duration

	// If set, except is a person whom searches leave out.
	except fhir.Number
}

// Match returns the person that the details describe, or the reason why there is none.
func (m Matcher) Match(ctx context.Context, d Details) (Result, error) {
	result, owner, err := m.crossCheck(ctx, d)
	if err != nil || result.Outcome == Matched {
		return result, err
	}
	probes := d.fuzzyProbes()
	if len(probes) == 0 {
		return result, nil
	}
	whole := slices.DeleteFunc(slices.Clone(probes), func(p Probe) bool { return p.Family == "" || p.Given == "" || p.Gender == "" })
	if len(whole) > 0 {
		found, tooMany, err := m.best(ctx, Alphanumeric, whole, 2, nil)
		if len(found) == 1 && found[0].Security != people.Unrestricted && whole[0].Postcode != "" {
			// The postcode ruled out namesakes but was ignored for this restricted person, so search again without it.
			for i := range whole {
				whole[i].Postcode = ""
			}
			found, tooMany, err = m.best(ctx, Alphanumeric, whole, 2, nil)
		}
		if err != nil {
			return Result{}, err
		}
		if len(found) == 1 && !tooMany {
			return Result{Matched, Alphanumeric, found[0], result.Number}, nil
		}
	}
	found, tooMany, err := m.best(ctx, Algorithmic, probes, 2, func(look people.ViewFunc, c Candidate, p Probe) (bool, error) {
		return m.livesElsewhere(ctx, look, c, p, d.Number != "" && c.Number != owner)
	})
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
	case tooMany, first >= minScore && first-second < minLead:
		result.Outcome = Several
	case first >= minScore:
		result.Outcome, result.Person = Matched, found[0]
	default:
		result.Outcome = None
	}
	return result, nil
}

// livesElsewhere reports whether the algorithmic step must leave out a candidate: the probe has a postcode that is not
// the candidate's, and a name or the NHS number differs too. The alphanumeric step needs no such rule, because it
// requires the postcode.
func (m Matcher) livesElsewhere(ctx context.Context, look people.ViewFunc, c Candidate, p Probe, otherNumber bool) (bool, error) {
	if p.Postcode == "" || c.Security != people.Unrestricted || c.Postcode == 1 {
		return false, nil
	}
	identity, err := m.identity(ctx, look, c)
	compared := m.compare(p.details(), identity)
	return !compared.postcode && (otherNumber || compared.nameDiffers()), err
}

// MatchNumber matches details that have an NHS number but no birth date. It finds the number's owner, unless the given
// name or the gender contradicts that person's record.
func (m Matcher) MatchNumber(ctx context.Context, d Details) (Result, error) {
	look := m.Store.Within(m.Age)
	person, state, err := m.read(ctx, look, d.Number, nil)
	result := Result{Outcome: None, Step: CrossCheck, Number: state}
	if err != nil || person.Number == "" {
		return result, err
	}
	identity, err := m.identity(ctx, look, person)
	if c := m.compare(d, identity); err == nil && !c.givenConflict() && !c.genderConflict {
		person.Fit = Fit{Score: 1}
		result.Outcome, result.Person = Matched, person
	}
	return result, err
}

// Candidates returns the best people of the algorithmic step, best first and however poor. It ignores the NHS number. There
// are none where the step cannot be tried, or finds too many.
func (m Matcher) Candidates(ctx context.Context, d Details, most int) ([]Candidate, error) {
	found, _, err := m.best(ctx, Algorithmic, d.fuzzyProbes(), most, nil)
	return found, err
}

// OtherCandidates is like Candidates, but leaves out the person with the surviving number n, whose record it does not read.
func (m Matcher) OtherCandidates(ctx context.Context, n fhir.Number, d Details, most int) ([]Candidate, error) {
	m.except = n
	return m.Candidates(ctx, d, most)
}

// Score returns the person that a number stands for, with the score that the algorithmic step gives the person's own record. The
// candidate has no number where there is no such person.
func (m Matcher) Score(ctx context.Context, n fhir.Number, d Details) (Candidate, error) {
	c, _, err := m.read(ctx, m.Store.Within(m.Age), n, d.fuzzyProbes())
	return c, err
}

// crossCheck is the first step. Its result stands if no other step can be tried. owner is the surviving number of the
// person who has the NHS number in the details, whether or not that person matches.
func (m Matcher) crossCheck(ctx context.Context, d Details) (result Result, owner fhir.Number, err error) {
	if d.Number == "" {
		return Result{Outcome: Insufficient}, "", nil
	}
	look := m.Store.Within(m.Age)
	person, state, err := m.read(ctx, look, d.Number, nil)
	if err != nil || person.Number == "" || d.Birth == "" {
		return Result{Outcome: Insufficient, Number: state}, person.Number, err
	}
	born := fhir.StringField(person.Patient, "birthDate")
	agrees := born == d.Birth && hasUsualGivenName(d, person.Patient)
	if !agrees && (born == d.Birth || datesNearlyEqual(born, d.Birth)) {
		identity, err := m.identity(ctx, look, person)
		if err != nil {
			return Result{}, "", err
		}
		c := m.compare(d, identity)
		agrees = !c.givenConflict() && (born == d.Birth || !c.genderConflict && max(c.family, c.firstGiven) >= soundsAlike)
	}
	if !agrees {
		return Result{Outcome: None, Step: CrossCheck, Number: state}, person.Number, nil
	}
	person.Fit = Fit{Score: 1}
	return Result{Matched, CrossCheck, person, state}, person.Number, nil
}

// hasUsualGivenName reports whether the details have no given name, or the first given name of the Patient's usual
// name. That is true of nearly all details, and is much cheaper to check than the person's whole identity.
func hasUsualGivenName(d Details, patient []byte) bool {
	names := d.names()
	if !slices.ContainsFunc(names, func(n Name) bool { return n.Given != "" }) {
		return true
	}
	usual := compact(gjson.GetBytes(patient, `name.#(use=="usual").given.0`).Str)
	return usual != "" && usual == compact(names[0].Given)
}

// identity returns a candidate's current and former details, including those under superseded NHS numbers.
func (m Matcher) identity(ctx context.Context, look people.ViewFunc, c Candidate) (Identity, error) {
	identity := Identity{Gender: fhir.StringField(c.Patient, "gender"), Birth: fhir.StringField(c.Patient, "birthDate")}
	err := look.Each(ctx, c.Number, func(r record.Reader, of people.Holder) error {
		patient, found, err := r.Get(people.Key(of.Number))
		if err != nil || !found {
			return err
		}
		return m.Index.AddIdentity(r, patient, &identity)
	})
	if c.Security != people.Unrestricted {
		identity.Postcodes = nil
	}
	if errors.Is(err, people.ErrCircle) { // too many merged numbers; the candidate's own record was read first
		err = nil
	}
	return identity, err
}

func (m Matcher) compare(d Details, person Identity) comparison {
	return comparer(m.Index.SoundsAlike).compare(d, person)
}

// exclusion reports whether a candidate that a probe has found is to be left out.
type exclusion func(look people.ViewFunc, c Candidate, p Probe) (bool, error)

// best searches for each probe and returns the best people, each once and best first. If exclude is set, the people
// that it rejects are left out before the best are chosen.
func (m Matcher) best(ctx context.Context, step Step, probes []Probe, most int, exclude exclusion) (best []Candidate, tooMany bool, err error) {
	type hit struct {
		index.Match
		look  people.ViewFunc
		probe Probe
	}
	query, compared := m.Index.Fuzzy, probes
	if step == Alphanumeric {
		query, compared = m.Index.Exact, nil
	}
	var hits []hit
	for _, p := range probes {
		found, err := m.Store.SearchWithin(ctx, m.Age, query(p, maxCandidates))
		if err != nil || found.TooMany {
			return nil, found.TooMany, err
		}
		for _, match := range found.Matches {
			hits = append(hits, hit{match, found.View, p})
		}
	}
	slices.SortFunc(hits, func(a, b hit) int { return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(a.Subject, b.Subject)) })
	for _, h := range hits {
		if len(best) >= most && best[most-1].Score >= h.Score {
			break
		}
		known := func(n fhir.Number) bool {
			return n == m.except || slices.ContainsFunc(best, func(c Candidate) bool { return c.Number == n })
		}
		if known(fhir.Number(h.Subject)) {
			continue
		}
		c, _, err := m.read(ctx, h.look, fhir.Number(h.Subject), compared)
		if err != nil {
			return nil, false, err
		}
		// A hit may come from a superseded record that is not restricted, and was compared by its postcode. A restricted person's
		// score is that of the own record alone.
		if step == Alphanumeric || c.Security == people.Unrestricted {
			c.Score = h.Score
		}
		skip := c.Number == "" || c.Score == 0 || known(c.Number)
		if !skip && exclude != nil {
			if skip, err = exclude(h.look, c, h.probe); err != nil {
				return nil, false, err
			}
		}
		if !skip {
			best = append(best, c)
			slices.SortStableFunc(best, func(a, b Candidate) int { return cmp.Compare(b.Score, a.Score) })
		}
	}
	return best[:min(len(best), most)], false, nil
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
