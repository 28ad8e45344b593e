package immunisations

import (
	"context"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// maxHeldBytes limits the locator's response. It exceeds the limit of a search, because the client cannot narrow it.
const maxHeldBytes = 16 << 20

// recordKind lets the locator load vaccinations, and read all the types that the caller may search.
func (s *server) recordKind() service.Held {
	read := func(ctx context.Context, c service.Call) (service.Reading, error) {
		may := permissionsOf(c.Caller(), false)
		if len(may) == 0 {
			return service.Reading{}, forbidden()
		}
		return service.Reading{Answer: func(r record.Reader, n fhir.Number) (fhir.Answer, error) {
			q := query{person: n, maxBytes: maxHeldBytes, wants: func(vaccine string) bool { return may.allow("S", vaccine) }}
			answer, err := s.searchPerson(ctx, c, people.ViewFunc(c.View).Having(r, n), q)
			if gjson.GetBytes(answer.Body, "total").Int() == 0 {
				answer.Status = service.NothingHeld
			}
			return answer, err
		}}, s.available()
	}
	load := func(line []byte) (service.Loading, error) {
		resource, err := parse(line)
		number := gjson.GetBytes(line, `contained.#(resourceType=="Patient").identifier.0.value`).Str
		if number == "" {
			number = string(draft{resource: resource}.subject())
		}
		return service.Loading{Subject: record.Subject(number), Do: func(ctx context.Context, c service.Call) (fhir.Answer, error) {
			d, err := s.validated(ctx, resource)
			if err == nil {
				err = s.checkUpgraded(d)
			}
			if err != nil {
				return fhir.Answer{}, err
			}
			ch := &change{server: s, call: c, person: record.Subject(d.subject())}
			return ch.put(ctx, d, nil)
		}}, err
	}
	return service.Held{Kind: vertebrav1.Kind_KIND_IMMUNISATIONS, Operation: "SearchImmunizations", Read: read,
		Rule: immunizationRule, Type: "Immunization", Load: load}
}
