package referrals

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// CreateHealthcareService implements vertebrav1.ReferralsServer.
func (s *server) CreateHealthcareService(ctx context.Context, r *vertebrav1.ReferralsBodyRequest) (*httpbody.HttpBody, error) {
	return s.putEntry(ctx, "Create", services, "", r.GetBody())
}

// CreateEndpoint implements vertebrav1.ReferralsServer.
func (s *server) CreateEndpoint(ctx context.Context, r *vertebrav1.ReferralsBodyRequest) (*httpbody.HttpBody, error) {
	return s.putEntry(ctx, "Create", endpoints, "", r.GetBody())
}

// PutHealthcareService implements vertebrav1.ReferralsServer.
func (s *server) PutHealthcareService(ctx context.Context, r *vertebrav1.ReferralsPutRequest) (*httpbody.HttpBody, error) {
	return s.putEntry(ctx, "Put", services, r.GetId(), r.GetBody())
}

// PutEndpoint implements vertebrav1.ReferralsServer.
func (s *server) PutEndpoint(ctx context.Context, r *vertebrav1.ReferralsPutRequest) (*httpbody.HttpBody, error) {
	return s.putEntry(ctx, "Put", endpoints, r.GetId(), r.GetBody())
}

// putEntry registers or replaces an entry. For the verb Create the server chooses the id.
//
// Harmless: concurrent registrations can only exceed an organisation's limit slightly.
func (s *server) putEntry(ctx context.Context, verb string, in registryKind, id string, body *httpbody.HttpBody) (*httpbody.HttpBody, error) {
	put := operation{name: verb + in.kind, writes: true, body: service.Body(body), id: id, register: true}
	return s.serve(ctx, put, func(ctx context.Context, c *call) (fhir.Response, error) {
		next, err := in.parse(c.body, c.organisation)
		switch sentID := next.Get("id").Str(); {
		case err != nil:
			return fhir.Response{}, err
		case verb == "Create":
			id = derivedID(string(c.request[:]))
		case !idPattern.MatchString(id):
			return fhir.Response{}, badRequest("value", "An id has at most 64 letters, digits, dots and hyphens")
		case sentID != "" && sentID != id:
			return fhir.Response{}, badContent("invariant", "The id in the body is not that of the path")
		}
		if in == endpoints {
			switch owner, err := s.Post.Owner(ctx, c.current, mailboxOf(next)); {
			case err != nil:
				return fhir.Response{}, err
			case owner == "":
				return fhir.Response{}, badContent("value", "address names no registered mailbox")
			case !strings.EqualFold(owner, c.organisation):
				return fhir.Response{}, forbidden("address names a mailbox of another organisation")
			}
		}
		return c.write(ctx, registrySubject, func(tx *txn.Tx, outcome *record.Outcome) error {
			old, version, err := in.get(tx, id)
			if err != nil {
				return err
			}
			endpoint, _, err := endpoints.get(tx.Untracked(), lastPart(next.Get("endpoint").At(0).Get("reference").Str()))
			switch match := c.Request().Header("If-Match"); {
			case err != nil:
				return err
			case old != nil && in.ownerOf(old) != c.organisation:
				return forbidden("The " + in.kind + " is another organisation's")
			case endpoint != nil && endpoints.ownerOf(endpoint) != c.organisation:
				return forbidden("endpoint names an Endpoint of another organisation")
			case match != "" && match != fhir.ETag(version):
				return conflict("The " + in.kind + " has changed since it was read")
			case old == nil:
				others, err := in.idsOwnedBy(tx.Untracked(), c.organisation, maxEntriesPerOrganisation)
				if err != nil {
					return err
				}
				if len(others) == maxEntriesPerOrganisation {
					return unprocessable("too-costly", fmt.Sprintf("An organisation may register %d of this kind", maxEntriesPerOrganisation))
				}
				if verb == "Put" {
					outcome.Status = 201
				}
			case in == services && identifierIn(old.Get("identifier"), serviceSystem) != identifierIn(next.Get("identifier"), serviceSystem):
				// A conflict with another service's identifier takes precedence. Either error discards the writes.
				if _, err := in.replace(tx, id, next, c.now); err != nil {
					return err
				}
				return badContent("invariant", "The number of a service cannot change: referrals and slots name it")
			}
			written, err := in.replace(tx, id, next, c.now)
			outcome.Version, outcome.Note = written.Version, written.Body
			return err
		}, func(o record.Outcome) fhir.Response {
			return fhir.Response{Status: int(o.Status), Version: o.Version, Body: o.Note, Header: map[string]string{"Location": s.url(in.kind+"/"+id, nil)}}
		})
	})
}

// ReadHealthcareService implements vertebrav1.ReferralsServer.
func (s *server) ReadHealthcareService(ctx context.Context, r *vertebrav1.ReferralsIDRequest) (*httpbody.HttpBody, error) {
	return s.readEntry(ctx, services, r.GetId())
}

// ReadEndpoint implements vertebrav1.ReferralsServer.
func (s *server) ReadEndpoint(ctx context.Context, r *vertebrav1.ReferralsIDRequest) (*httpbody.HttpBody, error) {
	return s.readEntry(ctx, endpoints, r.GetId())
}

func (in registryKind) missing() error {
	return reject(404, "NOT_FOUND", "not-found", "There is no such "+in.kind)
}

func (s *server) readEntry(ctx context.Context, in registryKind, id string) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "Read" + in.kind, register: true}, func(ctx context.Context, c *call) (fhir.Response, error) {
		return c.Read(ctx, registrySubject, func(r record.Reader) (fhir.Response, error) {
			resource, version, err := in.get(r, id)
			switch {
			case err != nil:
				return fhir.Response{}, err
			case resource == nil:
				return fhir.Response{}, in.missing()
			}
			return fhir.Response{Status: 200, Version: version, Body: resource.JSON()}, nil
		})
	})
}

// DeleteHealthcareService implements vertebrav1.ReferralsServer.
func (s *server) DeleteHealthcareService(ctx context.Context, r *vertebrav1.ReferralsIDRequest) (*httpbody.HttpBody, error) {
	return s.deleteEntry(ctx, services, r.GetId())
}

// DeleteEndpoint implements vertebrav1.ReferralsServer.
func (s *server) DeleteEndpoint(ctx context.Context, r *vertebrav1.ReferralsIDRequest) (*httpbody.HttpBody, error) {
	return s.deleteEntry(ctx, endpoints, r.GetId())
}

func (s *server) deleteEntry(ctx context.Context, in registryKind, id string) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "Delete" + in.kind, writes: true, id: id, register: true}, func(ctx context.Context, c *call) (fhir.Response, error) {
		var seen *fhir.Value
		err := c.current(ctx, registrySubject, func(r record.Reader) (err error) {
			seen, _, err = in.get(r, id)
			return err
		})
		own := party{Service: identifierIn(seen.Get("identifier"), serviceSystem), Organisation: c.organisation}
		open := false
		if err == nil && in == services && in.ownerOf(seen) == c.organisation {
			open, err = hasOpenRecords(ctx, s.env.Store, own, c.now)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		return c.write(ctx, registrySubject, func(tx *txn.Tx, _ *record.Outcome) error {
			switch old, _, err := in.get(tx, id); {
			case err != nil:
				return err
			case old == nil || seen == nil:
				return in.missing()
			case in.ownerOf(old) != c.organisation:
				return forbidden("The " + in.kind + " is another organisation's")
			case open:
				return conflict("The service has open referrals or bookings. Set active to false, and delete it when they have ended")
			}
			if in == services {
				note := followUpTask{Deleted: true, Of: own}
				note.schedule(tx, registrySubject, deletionNote(own.Service), c.now.Add(deletionCheckInterval))
			}
			_, err := in.replace(tx, id, nil, c.now)
			return err
		}, func(record.Outcome) fhir.Response { return deleted(in.kind) })
	})
}

// SearchHealthcareServices implements vertebrav1.ReferralsServer.
func (s *server) SearchHealthcareServices(ctx context.Context, r *vertebrav1.SearchHealthcareServicesRequest) (*httpbody.HttpBody, error) {
	return s.searchEntries(ctx, services, service.Parameters(r), "HealthcareService.providedBy", func(r record.Reader, system, value string) (found []*fhir.Value, err error) {
		if normaliseSystem(system) != normaliseSystem(odsSystem) || !odsPattern.MatchString(value) {
			return nil, nil
		}
		ids, err := services.idsOwnedBy(r, strings.ToUpper(value), maxEntriesPerOrganisation)
		for i := 0; err == nil && i < len(ids); i++ {
			var resource *fhir.Value
			resource, _, err = services.get(r, ids[i])
			found = append(found, resource)
		}
		return found, err
	})
}

// SearchEndpoints implements vertebrav1.ReferralsServer.
func (s *server) SearchEndpoints(ctx context.Context, r *vertebrav1.SearchEndpointsRequest) (*httpbody.HttpBody, error) {
	return s.searchEntries(ctx, endpoints, service.Parameters(r), "_has:HealthcareService.Identifier", func(r record.Reader, system, value string) ([]*fhir.Value, error) {
		resource, err := services.find(r, system, value)
		if err == nil {
			resource, err = endpointOf(r, resource)
		}
		return []*fhir.Value{resource}, err
	})
}

// searchEntries finds entries by their identifier, by one other parameter, or by both.
func (s *server) searchEntries(ctx context.Context, in registryKind, p parameters, other string, byOther func(r record.Reader, system, value string) ([]*fhir.Value, error)) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "Search" + in.kind + "s", register: true}, func(ctx context.Context, c *call) (fhir.Response, error) {
		return c.Read(ctx, registrySubject, func(r record.Reader) (fhir.Response, error) {
			own := in.kind + ".identifier"
			set := searchset{kind: in.kind, query: map[string][]string{}}
			var byIdentifier *fhir.Value
			for _, name := range [...]string{own, other} {
				token, err := p.one(name, false)
				switch system, value, _ := params.Token(token); {
				case token == "":
				case system == "" || value == "":
					err = badRequest("value", "The parameter "+name+" must be SYSTEM|VALUE")
				case name == own:
					byIdentifier, err = in.find(r, system, value)
					set.matches, set.query[name] = []*fhir.Value{byIdentifier}, p[name]
				default:
					set.matches, err = byOther(r, system, value)
					set.query[name] = p[name]
				}
				if err != nil {
					return fhir.Response{}, err
				}
			}
			if len(set.query) == 0 {
				return fhir.Response{}, badRequest("required", "The parameter "+own+" or "+other+" is missing")
			}
			var both []*fhir.Value
			for _, match := range set.matches {
				if match != nil && (!set.query.Has(own) || match.Get("id").Str() == byIdentifier.Get("id").Str()) {
					both = append(both, match)
				}
			}
			set.matches = both
			return s.searchResponse(set), nil
		})
	})
}
