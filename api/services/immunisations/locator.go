package immunisations

import (
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// maxLocatorBytes limits the locator's response. It exceeds the limit of a search, because the client cannot narrow it.
const maxLocatorBytes = 16 << 20

// recordKind lets the locator load vaccinations, and read all the types that the caller may search.
func (s *server) recordKind() service.RecordKind {
	read := func(ctx context.Context, c service.Call) (service.KindReader, error) {
		may := permissionsOf(c.Caller(), false)
		if !may.allowAny("S") {
			return service.KindReader{}, forbidden()
		}
		return service.KindReader{Struck: true, Respond: func(r record.Reader, n fhir.Number) (fhir.Response, error) {
			q := query{person: n, maxBytes: maxLocatorBytes, wants: func(vaccine string) bool { return may.allow("S", vaccine) }}
			response, err := s.searchPerson(ctx, c, people.ViewFunc(c.View).WithView(r, n), q)
			if gjson.GetBytes(response.Body, "total").Int() == 0 {
				response.Status = service.StatusNoRecords
			}
			return response, err
		}}, nil
	}
	load := func(line []byte) (service.LoadSpec, error) {
		resource, err := parse(line)
		number := gjson.GetBytes(line, `contained.#(resourceType=="Patient").identifier.0.value`).Str
		if number == "" {
			number = string(draft{resource: resource}.subject())
		}
		return service.LoadSpec{Subject: record.Subject(number), Do: func(ctx context.Context, c service.Call) (fhir.Response, error) {
			d, err := s.validated(ctx, resource)
			if err != nil {
				return fhir.Response{}, err
			}
			ch := &change{server: s, call: c, person: record.Subject(d.subject()), loads: true}
			if ch.withholds, _, err = s.checkOwner(ctx, d); err != nil {
				return fhir.Response{}, err
			}
			resp, err := ch.put(ctx, d, nil)
			if taken := (duplicate{}); errors.As(err, &taken) && d.person != "" { // it may be under a merged number
				if ch.numbers, err = s.env.Store.Within(0).Numbers(ctx, d.person); err == nil {
					return ch.put(ctx, d, nil)
				}
			}
			return resp, err
		}}, err
	}
	return service.RecordKind{Kind: vertebrav1.Kind_KIND_IMMUNISATIONS, Operation: "SearchImmunizations", Read: read,
		Rule: immunizationRule, Type: "Immunization", Load: load, LoadOperation: "CreateImmunization"}
}
