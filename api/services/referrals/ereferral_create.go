package referrals

import (
	"context"
	"io"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/referrals/dos"
	"vertebra/storage/record"
)

// CreateEReferral implements vertebrav1.EReferralsServer.
func (s *ersServer) CreateEReferral(ctx context.Context,
	r *vertebrav1.EReferralsBodyRequest) (*httpbody.HttpBody, error) {
	create := operation{name: "CreateEReferral", writes: true, body: service.Body(r.GetBody())}
	return s.serve(ctx, create, func(ctx context.Context, c ersCall) (fhir.Response, error) {
		n, chosen, err := parseNewReferral(c.body)
		if err != nil {
			return fhir.Response{}, err
		}
		t := &transition{kind: referral, event: referralRequest, reason: "new", status: "active", step: step{replaces: true}}
		t.next = state{
			Kind: referral, Number: string(n), Created: c.now, Sender: party{Organisation: c.organisation},
			EReferral: true, Choice: chosen,
		}
		if t.person, err = c.readPerson(ctx, c.current, n, nil); err != nil {
			return fhir.Response{}, err
		} else if t.person.Invalidated { // not even a retry may show its records
			return fhir.Response{}, t.person.checkReferable()
		}
		w := ersWrite{ersCall: c, subject: record.Subject(n), respond: func(e episode) fhir.Response {
			resp := s.viewFor(c, t.person).response(e)
			resp.Status, resp.Header = 201, map[string]string{"Location": s.url(e.reference())}
			return resp
		}}
		if err := s.planReferral(ctx, c, t); err != nil {
			return w.replayOr(ctx, err)
		}
		var seed [32]byte
		if _, err := io.ReadFull(s.env.Random, seed[:]); err != nil {
			return fhir.Response{}, err
		}
		return w.commit(ctx, func(tx *txn.Tx) (e episode, err error) {
			if t.next.Choice.UBRN, err = addUBRN(tx, seed); err == nil {
				e.Referral, _, err = s.bars.apply(tx, c.call, t)
			}
			e.shortlist = t.content
			return e, err
		})
	})
}

// planReferral checks the referrer, the patient and the shortlist of a new e-referral, and completes its transition.
func (s *ersServer) planReferral(ctx context.Context, c ersCall, t *transition) error {
	if o, _, err := directory.Lookup(ctx, c.current, c.organisation); err != nil {
		return err
	} else if o.Inactive(c.now) {
		return ersForbidden("An organisation that has closed cannot refer")
	}
	if err := t.person.checkReferable(); err != nil {
		return err
	}
	t.content = fhir.Object()
	for i, entry := range t.next.Choice.Shortlist {
		p, err := c.availableService(ctx, entry.Service)
		if err != nil {
			return err
		}
		t.next.Choice.Shortlist[i].Organisation = p.Organisation
		t.content.Set(nameKey(p.Service), fhir.NewString(fhir.Truncate(p.resource.Get("name").Str())))
	}
	return s.bars.assignIDs(&t.next)
}

// nameKey returns the field of an e-referral's content that holds the name of a shortlisted service.
func nameKey(number string) string { return "name/" + number }

func (p person) checkReferable() error {
	if p.checkAlive() != nil {
		return brokenRule("PATIENT_ERROR", "The patient is unknown, has an invalidated NHS number or has died")
	}
	return nil
}

// availableService returns a service that can be shortlisted and booked.
func (c ersCall) availableService(ctx context.Context, number string) (provider, error) {
	p, err := c.provider(ctx, number, serviceUnavailable(number, "is unknown"))
	if err != nil {
		return p, err
	}
	o, _, err := directory.Lookup(ctx, c.current, p.Organisation)
	switch {
	case err != nil:
	case !dos.TakesEReferrals(p.resource):
		err = serviceUnavailable(number, "does not accept e-referrals")
	case !p.open():
		err = serviceUnavailable(number, "is not active, or has no active endpoint")
	case o.Inactive(c.now):
		err = serviceUnavailable(number, "belongs to an organisation that has closed")
	}
	return p, err
}

func serviceUnavailable(number, problem string) error {
	return brokenRule("SERVICE_UNAVAILABLE", "The service "+number+" "+problem)
}
