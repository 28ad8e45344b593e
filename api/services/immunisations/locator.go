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
			if err := ch.findNumbers(ctx, d); err != nil {
				return fhir.Response{}, err
			}
			return ch.put(ctx, d, nil)
		}}, err
	}
	return service.RecordKind{Kind: vertebrav1.Kind_KIND_IMMUNISATIONS, Operation: "SearchImmunizations", Read: read,
		Rule: immunizationRule, Type: "Immunization", Load: load, LoadOperation: "CreateImmunization"}
}

// findNumbers sets the NHS numbers under which a loaded line may have its record. It rejects the line if a client has
// deleted the record under another of them.
func (ch *change) findNumbers(ctx context.Context, d draft) error {
	if d.person == "" {
		return nil
	}
	return ch.env.Store.Within(0).Each(ctx, d.person, func(r record.Reader, holder people.Holder) error {
		ch.numbers = append(ch.numbers, holder.Number)
		if holder.Number == d.person {
			return nil // the transaction checks this one
		}
		old, err := loadByIdentifier(r, record.Subject(holder.Number), identifierOf(d.resource).name())
		if err != nil {
			return err
		}
		if old.deleted {
			return undoesClientsChange()
		}
		return nil
	})
}

// undoesClientsChange returns the error for a line that is older than its record. The loader prints its text in full.
func undoesClientsChange() error {
	return newIssue(422, "business-rule", "Invalid value - the line would undo a change by a clinical system")
}
