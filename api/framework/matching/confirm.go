package matching

import (
	"context"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

// Doubt names a condition that a match fails. The values are stored and appear in responses.
type Doubt string

// The doubts that Confirm reports.
const (
	// DoubtSex means that the sex contradicts the record's gender.
	DoubtSex Doubt = "sex"
	// DoubtFurtherNames means that both sides have further given names and none of them agrees.
	DoubtFurtherNames Doubt = "further-given-names"
	// DoubtNumber means that the NHS number is not the person's.
	DoubtNumber Doubt = "nhs-number"
	// DoubtGivenName and DoubtFamilyName mean that the name is missing or differs too much.
	DoubtGivenName  Doubt = "given-name"
	DoubtFamilyName Doubt = "family-name"
	// DoubtOtherPerson means that the details describe another person exactly.
	DoubtOtherPerson Doubt = "other-person"
	// DoubtPostcode means that there is no NHS number, and the postcode is missing or is not the person's.
	DoubtPostcode Doubt = "postcode"
	// DoubtRestricted means that there is no NHS number, and the person's postcode may not be compared.
	DoubtRestricted Doubt = "restricted"
)

// Confirm returns the reasons to doubt that the details describe the person. It returns none if the match is safe
// enough to record a death.
func (m Matcher) Confirm(ctx context.Context, d Details, person Candidate) ([]Doubt, error) {
	look := m.Store.Within(m.Age)
	identity, err := m.identity(ctx, look, person)
	if err != nil {
		return nil, err
	}
	var doubts []Doubt
	add := func(doubt Doubt, applies bool) {
		if applies {
			doubts = append(doubts, doubt)
		}
	}
	c, restricted := m.compare(d, identity), person.Security != people.Unrestricted
	add(DoubtSex, c.genderConflict)
	add(DoubtFurtherNames, c.furtherConflict)
	if d.Number == "" {
		add(DoubtGivenName, c.firstGiven != equal) // twins often have names that sound alike
		add(DoubtFamilyName, !c.hasFamily)
		add(DoubtPostcode, !restricted && !c.postcode)
		add(DoubtRestricted, restricted)
		return doubts, nil
	}
	owner, _, err := m.read(ctx, look, d.Number, nil)
	if err != nil {
		return nil, err
	}
	other, err := m.fitsAnother(ctx, d, person.Number, identity, c)
	add(DoubtNumber, owner.Number != person.Number)
	add(DoubtGivenName, c.firstGiven == different)
	add(DoubtFamilyName, c.family == different && !c.postcode)
	add(DoubtOtherPerson, other)
	return doubts, err
}

// fitsAnother reports whether details that differ from the person's own describe another person exactly. That person
// may be a twin, a parent or a namesake whose number was confused with this one.
func (m Matcher) fitsAnother(ctx context.Context, d Details, n fhir.Number, identity Identity, c comparison) (bool, error) {
	if _, full := fhir.ParseDay(d.Birth); !full {
		return false, nil
	}
	probes := slices.DeleteFunc(d.probes(), func(p Probe) bool { return p.Family == "" || p.Given == "" })
	differs := d.Birth != identity.Birth ||
		slices.ContainsFunc(probes, func(p Probe) bool { return m.compare(p.details(), identity).nameDiffers() })
	if !differs && (c.postcode || compact(d.Postcode) == "") {
		return false, nil
	}
	if differs && !c.postcode {
		// The postcode may be that of a care home which neither record has, so it rules out no one.
		for i := range probes {
			probes[i].Postcode = ""
		}
	}
	found, tooMany, err := m.best(ctx, Alphanumeric, probes, 1, func(_ people.ViewFunc, other Candidate, _ Probe) (bool, error) {
		// If only the postcode differs, the evidence is a namesake who lives there. A restricted namesake is found
		// whatever the postcode, and so proves nothing.
		return other.Number == n || !differs && other.Security != people.Unrestricted, nil
	})
	return len(found) > 0 || tooMany, err
}
