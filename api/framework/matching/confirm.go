package matching

import (
	"cmp"
	"context"
	"slices"

	"vertebra/api/framework/people"
)

// Doubt names a condition that a match fails. The values are stored and appear in responses.
type Doubt string

// The doubts that Confirm reports.
const (
	// DoubtSex means that the sex contradicts the record's gender.
	DoubtSex Doubt = "sex"
	// DoubtFurtherNames means that each side has a given name that the other lacks.
	DoubtFurtherNames Doubt = "further-given-names"
	// DoubtNumber means that the NHS number is not the person's.
	DoubtNumber Doubt = "nhs-number"
	// DoubtGivenName and DoubtFamilyName mean that the name is missing or differs too much.
	DoubtGivenName  Doubt = "given-name"
	DoubtFamilyName Doubt = "family-name"
	// DoubtOtherPerson means that the details describe another person exactly.
	DoubtOtherPerson Doubt = "other-person"
	// DoubtPostcode means that there is no NHS number, and the postcode is unknown or is not the person's.
	DoubtPostcode Doubt = "postcode"
	// DoubtRestricted means that there is no NHS number, and the person's postcode may not be compared.
	DoubtRestricted Doubt = "restricted"
)

// Confirm returns the reasons to doubt that the details describe the person. It returns none if the match is safe
// enough to record a death.
func (m Matcher) Confirm(ctx context.Context, d Details, person Candidate) ([]Doubt, error) {
	c, other, err := m.examine(ctx, d, person)
	doubts := c.deathDoubts(person.Security != people.Unrestricted)
	if other {
		doubts = append(doubts, DoubtOtherPerson)
	}
	return doubts, err
}

// IsCertain reports whether a match needed no fuzzy search, and no detail contradicts it.
func (m Matcher) IsCertain(ctx context.Context, d Details, result Result) (bool, error) {
	if result.Outcome != Matched || result.Step == Algorithmic {
		return false, nil
	}
	c, other, err := m.examine(ctx, d, result.Person)
	return err == nil && c.isCertain() && !other, err
}

// examine compares the details with the person. If they have an NHS number and differ from the person's own in any way,
// it also reports whether they describe another person exactly: a twin, a parent or a namesake whose number was confused
// with this one.
func (m Matcher) examine(ctx context.Context, d Details, person Candidate) (c Comparison, fitsAnother bool, err error) {
	look := m.Store.Within(m.Age)
	identity, err := m.identity(ctx, look, person)
	if err != nil || d.Number == "" {
		return Compare(d, identity), false, err
	}
	owner, _, err := m.read(ctx, look, d.Number, nil)
	if err != nil {
		return c, false, err
	}
	d.Number = cmp.Or(owner.Number, d.Number)
	c = Compare(d, identity)
	nameDiffers := func(p Probe) bool { return Compare(p.details(), identity).nameDiffers() }
	loose := c.isLoose() || len(d.Names) > 1 && slices.ContainsFunc(d.exactProbes(), nameDiffers)
	if !loose && (c.postcode == equal || knownPostcode(d.Postcode) == "") {
		return c, false, nil
	}
	d.Number = person.Number
	others, tooMany, err := m.exactOthers(ctx, d, !loose || c.postcode == equal)
	// If only the postcode differs, the evidence is a namesake who lives there. A restricted namesake is found whatever
	// the postcode, and so proves nothing.
	counts := func(other rival) bool { return loose || other.Security == people.Unrestricted }
	return c, tooMany || slices.ContainsFunc(others, counts), err
}
