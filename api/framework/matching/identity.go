package matching

import (
	"context"
	"errors"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Identity holds the current and former details of a person, against which a client's details are compared.
type Identity struct {
	Number   fhir.Number
	Families []string
	// Givens has the given names of each of the person's names, separated by spaces.
	Givens    []string
	Postcodes []string
	// Restricted means that no postcode may be compared.
	Restricted bool
	// Gender is the current FHIR code, and Birth a FHIR date.
	Gender, Birth string
	// Births has the current and former birth dates. Only [IsOwner] compares them.
	Births     []string
	BirthOrder int
	Mother     fhir.Number
}

// Add adds the names and the birth date of one version of the person.
func (i *Identity) Add(d Details) {
	for _, name := range d.names() {
		i.Families = append(i.Families, name.Family)
		i.Givens = append(i.Givens, strings.TrimSpace(name.Given+" "+name.Further))
	}
	i.Births = append(i.Births, d.Birth)
}

// identity returns the identity of a person who has only these details.
func (d Details) identity() Identity {
	i := Identity{Number: d.Number, Postcodes: []string{d.Postcode}, Gender: d.Gender, Birth: d.Birth}
	i.Add(d)
	return i
}

// StoredDetails returns the details of a stored patient, without the NHS number.
func StoredDetails(p people.Demographics) Details {
	return Details{Names: []Name{NewName(p.Family, p.Given)}, Gender: p.Gender, Birth: p.Birth, Postcode: p.Postcode}
}

// usualIdentity returns the identity with only the usual name and the home address.
func (c Candidate) usualIdentity() Identity {
	p := &c.Demographics
	return Identity{
		Number: c.Number, Families: []string{p.Family}, Givens: []string{strings.Join(p.Given, " ")},
		Postcodes: []string{p.Postcode}, Restricted: c.Security != people.Unrestricted, Gender: p.Gender, Birth: p.Birth,
	}
}

// bareIdentity returns the identity without names and postcodes.
func (c Candidate) bareIdentity() Identity {
	return Identity{
		Number: c.Number, Restricted: c.Security != people.Unrestricted,
		Gender: c.Demographics.Gender, Birth: c.Demographics.Birth, BirthOrder: people.FieldsOf(c.Patient).BirthOrder(),
	}
}

// addRecord adds the current and former names and postcodes under one NHS number to an identity.
func (m Matcher) addRecord(r record.Reader, n fhir.Number, to *Identity) error {
	patient, found, err := r.Get(people.Key(n))
	if err != nil || !found {
		return err
	}
	return m.Index.AddIdentity(r, patient, to)
}

// identity returns a candidate's current and former details, including those under superseded NHS numbers.
func (m Matcher) identity(ctx context.Context, look people.ViewFunc, c Candidate) (Identity, error) {
	identity := c.bareIdentity()
	err := look.Each(ctx, c.Number, func(r record.Reader, of people.Holder) error {
		return m.addRecord(r, of.Number, &identity)
	})
	if errors.Is(err, people.ErrCircle) { // too many merged numbers; the candidate's own record was read first
		err = nil
	}
	return identity, err
}

// CompareRecord compares the details with a candidate's own record. Like the result of [Matcher.Score], the comparison
// changes only when that record does.
func (m Matcher) CompareRecord(ctx context.Context, d Details, person Candidate) (Comparison, error) {
	identity := person.bareIdentity()
	err := m.Store.Within(m.Age)(ctx, record.Subject(person.Number), func(r record.Reader) error {
		return m.addRecord(r, person.Number, &identity)
	})
	return Compare(d, identity), err
}

// compareLazily compares the details with a candidate's whole identity. It reads nothing if the usual name and the home
// address already make a match, as they nearly always do.
func (m Matcher) compareLazily(ctx context.Context, look people.ViewFunc, d Details, person Candidate) (Comparison, error) {
	c := Compare(d, person.usualIdentity())
	enough := !c.family.differs() && (c.number == equal || !c.postcode.differs()) ||
		c.family.agrees() && c.number != equal && c.postcode == equal
	if enough && !c.firstGiven.differs() && !c.further.differs() {
		return c, nil
	}
	identity, err := m.identity(ctx, look, person)
	return Compare(d, identity), err
}
