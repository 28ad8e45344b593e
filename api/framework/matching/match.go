package matching

import (
	"cmp"
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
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
	// If set, Doubted is the one person who would have matched but for Doubt.
	Doubted Candidate
	Doubt   Doubt
}

// Candidate is a possible match.
type Candidate struct {
	// Number is the surviving NHS number.
	Number fhir.Number
	// Security is the strictest of the numbers that led to the person.
	Security people.Security
	// Patient is the whole stored resource. The caller must redact it according to Security.
	Patient []byte
	// Demographics is read from Patient, and is not redacted either.
	Demographics people.Demographics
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
	return m.matchUpTo(ctx, d, Algorithmic)
}

// MatchExactly is like Match without the algorithmic step, whose result is never certain.
func (m Matcher) MatchExactly(ctx context.Context, d Details) (Result, error) {
	return m.matchUpTo(ctx, d, Alphanumeric)
}

func (m Matcher) matchUpTo(ctx context.Context, d Details, last Step) (Result, error) {
	checked, owner, err := m.crossCheck(ctx, d)
	if err != nil || checked.Outcome == Matched || checked.Outcome == Several {
		return checked, err
	}
	probes := d.fuzzyProbes()
	if len(probes) == 0 {
		return checked, nil
	}
	d.Number = cmp.Or(owner, d.Number)
	person, err := m.alphanumeric(ctx, d, probes)
	if err != nil {
		return Result{}, err
	}
	if person.Number != "" {
		return Result{Outcome: Matched, Step: Alphanumeric, Person: person, Number: checked.Number}, nil
	}
	if last == Alphanumeric {
		return Result{Outcome: None, Step: Alphanumeric, Number: checked.Number}, nil
	}
	result, err := m.algorithmic(ctx, d, probes)
	result.Number = checked.Number
	return result, err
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
	d.Number = person.Number
	c, err := m.compareLazily(ctx, look, d, person)
	if err == nil && c.allowsNumber() {
		person.Fit = Fit{Score: 1}
		result.Outcome, result.Person = Matched, person
	}
	return result, err
}

// Candidates returns the best people of the algorithmic step, best first and however poor. It ignores the NHS number. There
// are none where the step cannot be tried, or finds too many.
func (m Matcher) Candidates(ctx context.Context, d Details, most int) ([]Candidate, error) {
	var best []Candidate
	wanted := func(score float64) bool { return len(best) < most || score > best[most-1].Score }
	_, err := m.search(ctx, Algorithmic, d.fuzzyProbes(), wanted, func(_ people.ViewFunc, c Candidate) error {
		best = append(best, c)
		slices.SortStableFunc(best, func(a, b Candidate) int { return cmp.Compare(b.Score, a.Score) })
		return nil
	})
	return best[:min(len(best), most)], err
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
	result = Result{Outcome: None, Step: CrossCheck, Number: state}
	d.Number = person.Number
	c, err := m.compareLazily(ctx, look, d, person)
	if err != nil {
		return result, person.Number, err
	}
	person.Fit = Fit{Score: 1}
	if !c.confirmsNumber() {
		confirmed, err := confirmsTemporary(ctx, look, d)
		if confirmed {
			result.Outcome, result.Person = Matched, person
		}
		return result, person.Number, err
	}
	var others []rival
	if c.isLoose() {
		others, _, err = m.exactOthers(ctx, d, c.postcode == equal)
	}
	switch other, chosen := choose(others); {
	case len(others) == 0:
		result.Outcome, result.Person = Matched, person
	case chosen && other.postcode == equal && other.gender == equal:
		result.Outcome, result.Step, result.Person = Matched, Alphanumeric, other.Candidate
	default: // the other person may be a mere namesake
		result.Outcome, result.Doubted, result.Doubt = Several, person, DoubtOtherPerson
	}
	return result, person.Number, err
}

// alphanumeric is the second step. The candidate has no number if it finds no single person.
func (m Matcher) alphanumeric(ctx context.Context, d Details, probes []Probe) (Candidate, error) {
	probes = slices.DeleteFunc(slices.Clone(probes), Probe.lacksName)
	if len(probes) == 0 || probes[0].Gender == "" {
		return Candidate{}, nil
	}
	found, err := m.rivals(ctx, Alphanumeric, d, probes)
	best, chosen := choose(found.rivals)
	if chosen && best.Security != people.Unrestricted && probes[0].Postcode != "" {
		// The postcode ruled out namesakes but was ignored for this restricted person, so search again without it.
		d.Postcode = ""
		found, err = m.rivals(ctx, Alphanumeric, d, d.exactProbes())
		again, alone := choose(found.rivals)
		chosen = alone && again.Number == best.Number
	}
	if err != nil || !chosen || best.linkDoubt() != "" {
		return Candidate{}, err
	}
	return best.Candidate, nil
}

// algorithmic is the third step.
func (m Matcher) algorithmic(ctx context.Context, d Details, probes []Probe) (Result, error) {
	found, err := m.rivals(ctx, Algorithmic, d, probes)
	if len(found.rivals) == 0 && len(found.otherNames) == 1 {
		found.rivals = found.otherNames // to report the doubt
	}
	result := Result{Outcome: None, Step: Algorithmic}
	switch best, chosen := choose(found.rivals); {
	case err != nil:
		return Result{}, err
	case found.tooMany, len(found.rivals) > 0 && (!chosen || points(best.Score) < minScore):
		result.Outcome = Several
	case chosen && best.linkDoubt() == "":
		result.Outcome, result.Person = Matched, best.Candidate
	case chosen:
		result.Doubted, result.Doubt = best.Candidate, best.linkDoubt()
	}
	return result, nil
}
