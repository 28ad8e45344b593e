package immunisations

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"mime"
	"net/url"
	"slices"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// SearchImmunizations implements vertebrav1.ImmunisationsServer.
func (s *server) SearchImmunizations(ctx context.Context, r *vertebrav1.SearchImmunizationsRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "SearchImmunizations"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		return s.search(ctx, c, service.Parameters(r))
	})
}

// SearchImmunizationsByForm implements vertebrav1.ImmunisationsServer.
func (s *server) SearchImmunizationsByForm(ctx context.Context, r *vertebrav1.SearchImmunizationsByFormRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "SearchImmunizationsByForm"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		const form = "application/x-www-form-urlencoded"
		body := r.GetBody().GetData()
		if kind, _, _ := mime.ParseMediaType(r.GetBody().GetContentType()); len(body) > 0 && kind != form {
			return fhir.Response{}, fhir.SpineCodes.UnsupportedType(form)
		}
		if len(body) > maxBytes {
			return fhir.Response{}, newIssue(413, "too-long", "The search parameters are longer than 64 KiB")
		}
		sent, err := url.ParseQuery(string(body))
		if err != nil {
			return fhir.Response{}, invalid("The body is not valid " + form)
		}
		for _, p := range r.GetFurther() {
			sent.Add(p.GetName(), p.GetValue())
		}
		return s.search(ctx, c, sent)
	})
}

func (s *server) search(ctx context.Context, c service.Call, sent url.Values) (fhir.Response, error) {
	if n, ok := fhir.ReadNumber(strings.TrimPrefix(sent.Get("patient.identifier"), people.NumberSystem+"|")); ok {
		c.Audit().AddPatient(record.Subject(n)) // a rejected search is audited too
	}
	types, err := s.types(ctx, typesAge)
	if err != nil {
		return fhir.Response{}, err
	}
	q, err := parseQuery(sent, permissionsOf(c.Caller(), false), types)
	switch {
	case err != nil:
		return fhir.Response{}, err
	case q.person != "":
		return s.searchPages(ctx, c, q, sent)
	}
	name := q.identifier.name()
	found, to, err := s.readOne(ctx, c, name, "S", func(r record.Reader, person record.Subject) (vaccination, error) {
		return loadByIdentifier(r, person, name)
	})
	if err != nil {
		return fhir.Response{}, err
	}
	if !found.current() {
		return s.searchset(q, to, nil)
	}
	return s.searchset(q, to, []vaccination{found})
}

const tooManyText = "Search returned too many results. Please narrow down the search"

func tooMany() error {
	return newIssue(400, "invalid", tooManyText).WithLimit(maxSearchBytes, "bytes in a response; send _count for pages")
}

func isTooMany(err error) bool {
	issue, ok := errors.AsType[*fhir.Issue](err)
	return ok && issue.Diagnostics == tooManyText
}

// searchPerson searches the records under all of a patient's NHS numbers.
func (s *server) searchPerson(ctx context.Context, c service.Call, in people.ViewFunc, q query) (fhir.Response, error) {
	var found []vaccination
	size := 0
	// Entries omit the contained resources, so the stored size may exceed the response limit.
	full := func() bool { return size > 2*q.maxBytes }
	to, err := people.Resolve(ctx, in, c.Caller(), q.person, func(r record.Reader, holder people.Holder) error {
		for rec, err := range r.Scan(record.Subject(holder.Number), record.Immunisations) {
			if err != nil || full() {
				return err
			}
			one, err := decodeFiled(r, rec)
			if err != nil {
				return err
			}
			if !q.matches(one) {
				continue
			}
			one.record.Body = bytes.Clone(one.record.Body) // it outlives the view
			found, size = append(found, one), size+len(one.record.Body)
		}
		return nil
	})
	switch {
	case err != nil:
		return fhir.Response{}, err
	case to.OtherPatient:
		return fhir.Response{}, forbidden()
	case !immunizationRule.Allows(visibility.Read, to.Security), to.Restrictions.OfFormerIdentity():
		found = nil
	case full():
		return fhir.Response{}, tooMany()
	}
	slices.SortFunc(found, func(a, b vaccination) int {
		return cmp.Or(b.occurred().Compare(a.occurred()), strings.Compare(a.id(), b.id()))
	})
	return s.searchset(q, to, found)
}

// searchset returns the Bundle of a search: the records, then their Patient, then the warnings.
func (s *server) searchset(q query, to people.Patient, found []vaccination) (fhir.Response, error) {
	// Derive the UUIDs from the first record, so that the same search gets the same response.
	var origin []byte
	if len(found) > 0 {
		origin = []byte(found[0].id())
	}
	patientURL := uuid.NewSHA1(uuid.NameSpaceURL, origin).URN()
	number := fhir.Object("system", people.NumberSystem, "value", string(to.Number))

	bundle := fhir.Bundle{Total: max(q.total, len(found)), KeepEmptyEntry: true}
	for _, one := range found {
		resource, err := one.show(to)
		if err != nil {
			return fhir.Response{}, err
		}
		patient := fhir.Object("reference", patientURL, "type", "Patient")
		if subject := one.record.Key.Subject; !isPlaceholder(subject) {
			patient.Set("identifier", fhir.Object("system", people.NumberSystem, "value", string(subject)))
		} else if hasNumberSystem(resource) {
			patient.Set("identifier", fhir.Object("system", people.NumberSystem))
		}
		resource.Delete("contained")
		resource.Set("patient", patient)
		performers := resource.Get("performer")
		performers.Items = slices.DeleteFunc(performers.Items, isPractitioner)
		if first := resource.Get("identifier").At(0); first != nil && first.Get("use") == nil {
			first.Set("use", fhir.NewString("official"))
		}
		if q.brief {
			resource = fhir.Object("resourceType", "Immunization", "id", one.id(), "meta", fhir.Object("versionId", resource.Get("meta").Get("versionId")))
		}
		bundle.Entries = append(bundle.Entries, fhir.Entry{FullURL: s.url(one.id()), Value: resource, Mode: "match"})
	}
	if len(found) > 0 && q.person != "" {
		patient := fhir.Object("resourceType", "Patient", "id", string(to.Number), "identifier", fhir.Array(number))
		bundle.Entries = append(bundle.Entries, fhir.Entry{FullURL: patientURL, Value: patient, Mode: "include"})
	}
	for _, warning := range q.warnings {
		id := uuid.NewSHA1(uuid.NameSpaceURL, append(origin, warning.Type...)).String()
		bundle.Entries = append(bundle.Entries, fhir.Entry{Resource: outcome{warning, id}.JSON(), Mode: "outcome"})
	}
	if q.self != "" {
		bundle.Links = []fhir.Link{{Relation: "self", URL: s.env.Server.BaseURL() + prefix + "/Immunization?" + q.self}}
	}
	bundle.Links = append(bundle.Links, q.next...)
	body := bundle.JSON()
	if len(body) > q.maxBytes {
		return fhir.Response{}, tooMany()
	}
	return fhir.Response{Status: 200, Body: body}, nil
}

// hasNumberSystem reports whether the contained Patient has an identifier with the system of NHS numbers.
func hasNumberSystem(resource *fhir.Value) bool {
	return slices.ContainsFunc(resource.Get("contained").List(), func(contained *fhir.Value) bool {
		return contained.Get("identifier").At(0).Get("system").Str() == people.NumberSystem
	})
}
