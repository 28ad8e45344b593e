package immunisations

import (
	"bytes"
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// audience is what one caller may see of one person's records.
type audience struct {
	// number is the one of the person's numbers that counts.
	number fhir.Number
	// hidden: the person is very restricted, and none of the records is found.
	hidden bool
	// stranger: the caller is a patient, and another person.
	stranger  bool
	concealed *people.Concealment
}

// visit calls look under each number of the person of n, and returns what the caller may see of what it has read.
func visit(ctx context.Context, in people.ViewFunc, caller access.Caller, n fhir.Number, look func(record.Reader, record.Subject) error) (audience, error) {
	a := audience{stranger: caller.Mode == access.Patient}
	err := in.Each(ctx, n, func(r record.Reader, holder people.Holder) error {
		if string(holder.Number) == caller.Patient {
			a.stranger = false
		}
		if holder.Into == "" {
			a.number, a.concealed = holder.Number, holder.Concealed.From(caller)
			a.hidden = !immunizationRule.Allows(visibility.Read, holder.Security)
		}
		return look(r, record.Subject(holder.Number))
	})
	return a, err
}

// show returns a vaccination, redacted if the patient is restricted.
func (a audience) show(s stored) (*fhir.Value, error) {
	resource, err := s.resource()
	if err == nil {
		immunizationRule.Apply(a.concealed, resource)
	}
	return resource, err
}

// isPractitioner reports whether a performer is the contained Practitioner: validation lets it refer to nothing else within the resource.
func isPractitioner(performer *fhir.Value) bool {
	reference := performer.Get("actor").Get("reference").Str()
	return reference != "" && reference[0] == '#' && performer.Get("actor").Get("type").Str() != "Organization"
}

// readOne reads the record that an alias leads to, for a caller who needs a letter for its type. It
// returns the zero record where there is no current one to be found.
func (s *server) readOne(ctx context.Context, c service.Call, name alias.Name, letter string, read func(record.Reader, record.Subject) (stored, error)) (stored, audience, error) {
	n, err := s.locate(ctx, c, name)
	if err != nil || n == "" {
		return stored{}, audience{}, err
	}
	var found stored
	look := func(r record.Reader, under record.Subject) (err error) {
		if under == record.Subject(n) {
			found, err = read(r, under)
			found.record.Body = bytes.Clone(found.record.Body) // it outlives the view
		}
		return err
	}
	to, err := visit(ctx, c.View, c.Caller(), n, look)
	if err == nil && found.owner != "" { // the patient's shard has the record now, but a stale view may not
		if _, err = s.follow(ctx, c.Store(), found.record.Key); err == nil {
			n = fhir.Number(found.owner)
			to, err = visit(ctx, c.Store().View, c.Caller(), n, look)
		}
	}
	switch {
	case err != nil || to.hidden || !found.current():
		return stored{}, to, err
	case to.stranger:
		return stored{}, to, forbidden()
	case !permissionsOf(c.Caller(), false).allow(letter, found.vaccine):
		return stored{}, to, forbiddenType()
	}
	return found, to, nil
}
