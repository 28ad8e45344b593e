package referrals

import (
	"context"
	"math"
	"net/url"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// maxFoundBytes limits the size of search results without pages, and maxPageCount the records on a page.
const maxFoundBytes, maxPageCount = 16 << 20, 1000

// parsedCost is roughly how many times more memory a parsed resource takes than its JSON.
const parsedCost = 4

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
		case application && c.sidesOf(found) == 0, p.OtherPatient:
			return fhir.Response{}, forbidden("The " + kind + " is another organisation's, or another person's")
		case !application && found.unidentified(): // it has no pointer that could lead a user to it
			return fhir.Response{}, forbidden("Only its two organisations may read a " + kind + " without an NHS number")
		case application && !c.targets(found):
			return fhir.Response{}, notFound(kind + " at the target service")
		case !application && found.EReferral:
			p.Restrictions = p.Restrictions.WithParties(found.parties())
			c.Redact(careRule, p.Holder)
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
		list := paging.List{Name: []string{name, string(n)}, Invalid: badRequest("value", "The parameter _after must come from a next link")}
		query := url.Values{"patient:identifier": {people.NumberSystem + "|" + string(n)}}
		page, err := s.env.Pager.Parse(ctx, list, url.Values(sent), maxPageCount)
		if err != nil {
			return fhir.Response{}, err
		}
		set := searchset{kind: kind, query: query}
		var w *paging.Window[*fhir.Value]
		if page.Position == "" {
			w = paging.NewWindow[*fhir.Value]("", math.MaxInt, maxFoundBytes)
			set.total, err = s.findOfPerson(ctx, c, kind, n, w)
		}
		if err == nil && page.Asked && (w == nil || w.More()) {
			w = paging.NewWindow[*fhir.Value](page.Position, page.Count, paging.PageBytes)
			set.total, err = s.findOfPerson(ctx, c, kind, n, w)
		}
		switch {
		case err != nil || set.total == 0:
		case w.More() && !page.Asked:
			err = unprocessable("too-costly", "What was found is larger than 16 MiB. Read the records by their ids")
		case w.More():
			set.next, err = page.NextQuery(ctx, paging.Cursor{Position: w.Last()})
			fallthrough
		default:
			set.matches = w.Items()
		}
		if err != nil {
			return fhir.Response{}, err
		}
		return s.searchResponse(set), nil
	})
}

// findOfPerson offers a window the patient's records of a kind that the caller may see, newest first, and counts them.
// The window must not be shown if the total is 0.
func (s *server) findOfPerson(ctx context.Context, c *call, kind string, n fhir.Number,
	w *paging.Window[*fhir.Value]) (total int, err error) {
	own := c.Caller().Mode == access.Patient
	p, err := c.readPerson(ctx, c.View, n, func(r record.Reader, _ fhir.Number, states []state) error {
		for _, one := range states {
			if one.Kind != kind || !own && (c.sidesOf(one) == 0 || !c.targets(one)) {
				continue
			}
			total++
			position := paging.NewestFirst(one.Created) + one.ID
			if !w.Wants(position) {
				continue
			}
			resource, err := one.resource(r)
			if err != nil {
				return err
			}
			size := len(resource.JSON())
			if err := s.env.Reserve(ctx, parsedCost*size); err != nil {
				return err
			}
			w.Add(position, size, resource)
		}
		return nil
	})
	switch {
	case err != nil:
		return 0, err
	case p.Invalidated && !p.OtherPatient: // without a redaction, which would turn a former identity's result into 404
		return 0, nil
	case p.OtherPatient:
		return 0, forbidden("Patients may ask for their own referrals and bookings only")
	}
	c.redactFor(p)
	return total, nil
}

// sections declares the service's part of the record search, which shows only what the caller's pointers lead to.
func (s *server) sections() []service.Section {
	read := func(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, found func(service.Text) error) error {
		return people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, holder people.Holder) error {
			states, err := statesOf(r, record.Subject(holder.Number))
			for i := 0; i < len(states) && err == nil; i++ {
				var resource *fhir.Value
				if resource, err = states[i].resource(r); err == nil {
					text := service.TextOf(resource.JSON())
					text.Parties = states[i].parties()
					err = found(text)
				}
			}
			return err
		})
	}
	return []service.Section{{Name: "referrals", Types: []string{referral, appointment}, Operation: "ReadReferral", Read: read}}
}
