package immunisations

import (
	"bytes"
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// show returns a vaccination, redacted if the patient is restricted.
func (s vaccination) show(to people.Patient) (*fhir.Value, error) {
	resource, err := s.resource()
	if err == nil {
		immunizationRule.Apply(to.Redaction.WithParties(s.parties()), resource)
	}
	return resource, err
}

// parties returns the supplier that wrote the vaccination.
func (s vaccination) parties() people.Parties { return people.Parties{Application: s.supplier} }

// isPractitioner reports whether a performer is the contained Practitioner. Validation allows no other local reference.
func isPractitioner(performer *fhir.Value) bool {
	reference := performer.Get("actor").Get("reference").Str()
	return reference != "" && reference[0] == '#' && performer.Get("actor").Get("type").Str() != "Organization"
}

// readOne returns the record that an alias leads to, if the caller has the permission letter for its type. It returns
// the zero record if there is none, or if it is deleted or hidden.
func (s *server) readOne(ctx context.Context, c service.Call, name alias.Name, letter string, read func(record.Reader, record.Subject) (vaccination, error)) (vaccination, people.Patient, error) {
	n, err := s.locate(ctx, c, name)
	if err != nil || n == "" {
		return vaccination{}, people.Patient{}, err
	}
	var found vaccination
	look := func(r record.Reader, holder people.Holder) (err error) {
		if holder.Number == n {
			found, err = read(r, record.Subject(n))
			isSupplier := c.Caller().Application == found.supplier && c.Caller().Patient == ""
			if err == nil && !isSupplier {
				found, err = found.filed(r)
			}
			found.record.Body = bytes.Clone(found.record.Body) // it outlives the view
		}
		return err
	}
	to, err := people.Resolve(ctx, c.View, c.Caller(), n, look)
	if err == nil && found.owner != "" { // the patient's shard has the record now, but a stale view may not
		var under record.Subject
		if under, err = s.follow(ctx, c.Store(), found.record.Key); err == nil {
			n = fhir.Number(under)
			to, err = people.Resolve(ctx, c.Store().View, c.Caller(), n, look)
		}
	}
	switch {
	case err != nil || !immunizationRule.Allows(visibility.Read, to.Security) || !found.current(),
		to.Restrictions.OfFormerIdentity():
		return vaccination{}, to, err
	case to.OtherPatient:
		return vaccination{}, to, forbidden()
	case !permissionsOf(c.Caller(), false).allow(letter, found.vaccine):
		return vaccination{}, to, forbiddenType()
	}
	return found, to, nil
}
