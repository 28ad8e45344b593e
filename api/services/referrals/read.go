package referrals

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// maxFoundBytes limits the size of search results, which have no paging.
const maxFoundBytes = 16 << 20

// ReadReferral implements vertebrav1.ReferralsServer.
func (s *server) ReadReferral(ctx context.Context, r *vertebrav1.ReferralsIDRequest) (*httpbody.HttpBody, error) {
	return s.readByID(ctx, "ReadReferral", referral, r.GetId())
}

// ReadAppointment implements vertebrav1.ReferralsServer.
func (s *server) ReadAppointment(ctx context.Context, r *vertebrav1.ReferralsIDRequest) (*httpbody.HttpBody, error) {
	return s.readByID(ctx, "ReadAppointment", appointment, r.GetId())
}

// readByID serves both organisations, the patient, and any healthcare worker, who learns the ID from a pointer.
func (s *server) readByID(ctx context.Context, name, kind, id string) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: name}, func(ctx context.Context, c *call) (fhir.Response, error) {
		n, err := s.locate(ctx, c, c.View, kind, id)
		if err != nil {
			return fhir.Response{}, err
		}
		look := people.ViewFunc(c.View)
		if !idName(id).InSlotOf(record.Subject(n)) {
			look = c.current // the record has moved to its patient, where a stale view may lack it
		}
		var resource *fhir.Value
		p, err := c.personOf(ctx, look, n, func(r record.Reader, _ fhir.Number, states []state) (err error) {
			if found := (person{states: states}).state(kind, id); found.Version != 0 {
				resource, err = found.resource(r)
			}
			return err
		})
		found, application := p.state(kind, id), isApplication(c.Caller())
		switch {
		case err != nil:
			return fhir.Response{}, err
		case resource == nil || p.Invalidated:
			return fhir.Response{}, notFound(kind)
		case application && !found.involves(c.organisation), p.OtherPatient:
			return fhir.Response{}, forbidden("The " + kind + " is another organisation's, or another person's")
		case !application && found.unidentified(): // it has no pointer that could lead a user to it
			return fhir.Response{}, forbidden("Only its two organisations may read a " + kind + " without an NHS number")
		case application && !found.between(c.target.party):
			return fhir.Response{}, notFound(kind + " at the target service")
		}
		return fhir.Response{Status: 200, Version: found.Version, Body: resource.JSON()}, nil
	})
}

// SearchReferrals implements vertebrav1.ReferralsServer.
func (s *server) SearchReferrals(ctx context.Context, r *vertebrav1.ReferralsOfPersonRequest) (*httpbody.HttpBody, error) {
	return s.searchByPerson(ctx, "SearchReferrals", referral, service.Parameters(r))
}

// SearchAppointments implements vertebrav1.ReferralsServer.
func (s *server) SearchAppointments(ctx context.Context, r *vertebrav1.ReferralsOfPersonRequest) (*httpbody.HttpBody, error) {
	return s.searchByPerson(ctx, "SearchAppointments", appointment, service.Parameters(r))
}

func (s *server) searchByPerson(ctx context.Context, name, kind string, sent parameters) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: name}, func(ctx context.Context, c *call) (fhir.Response, error) {
		n, err := sent.person()
		if err != nil {
			return fhir.Response{}, err
		}
		type match struct {
			state
			resource *fhir.Value
		}
		var matches []match
		own, size := c.Caller().Mode == access.Patient, 0
		p, err := c.personOf(ctx, c.View, n, func(r record.Reader, _ fhir.Number, states []state) error {
			for _, one := range states {
				if one.Kind != kind || size > maxFoundBytes || !own && !(one.involves(c.organisation) && one.between(c.target.party)) {
					continue
				}
				resource, err := one.resource(r)
				if err != nil {
					return err
				}
				matches, size = append(matches, match{one, resource}), size+len(resource.JSON())
			}
			return nil
		})
		switch {
		case err != nil:
			return fhir.Response{}, err
		case p.OtherPatient:
			return fhir.Response{}, forbidden("Patients may ask for their own referrals and bookings only")
		case p.Invalidated:
			matches = nil
		case size > maxFoundBytes:
			return fhir.Response{}, unprocessable("too-costly", "What was found is larger than 16 MiB. Read the records by their ids")
		}
		slices.SortFunc(matches, func(a, b match) int { return cmp.Or(b.Created.Compare(a.Created), strings.Compare(a.ID, b.ID)) })
		set := searchset{kind: kind, query: map[string][]string{"patient:identifier": {people.NumberSystem + "|" + string(n)}}}
		for _, m := range matches {
			set.matches = append(set.matches, m.resource)
		}
		return s.searchResponse(set), nil
	})
}

// sections declares the service's part of the record search, which shows only what the caller's pointers lead to.
func (s *server) sections() []service.Section {
	read := func(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, found func(service.Text) error) error {
		return people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, holder people.Holder) error {
			states, err := statesOf(r, record.Subject(holder.Number))
			for i := 0; i < len(states) && err == nil; i++ {
				var resource *fhir.Value
				if resource, err = states[i].resource(r); err == nil {
					err = found(service.TextOf(resource.JSON()))
				}
			}
			return err
		})
	}
	return []service.Section{{Name: "referrals", Types: []string{referral, appointment}, Operation: "ReadReferral", Read: read, Enabled: s.env.Cluster.Enabled}}
}
