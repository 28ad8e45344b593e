package operations

import (
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

func (p *prescribing) cancel(ctx context.Context, b *message.Bundle) (fhir.Answer, error) {
	cancel, err := message.ParseCancel(b)
	if err != nil {
		return fhir.Answer{}, err
	}
	p.compare(ctx, cancel.By)
	result, err := p.rules().Cancel(ctx, &cancel, p.request())
	if err == nil { // the answer is the request turned round, and may be to another who has it again
		err = p.concealing(ctx, cancel.Person)
	}
	switch {
	case errors.Is(err, prescriptions.OtherPerson):
		return fhir.Answer{}, message.NotOfPerson()
	case errors.Is(err, prescriptions.NotFound):
		return fhir.Answer{}, message.NothingToCancel()
	case err != nil:
		return p.refused(err)
	}
	return message.Cancelled(cancel, result, p.on.env.Now())
}

// compare logs where a message says that another sends it than the token does. It is not
// refused (contract 2.1): systems send for their users. What they are called is in the
// prescription's log, not in this.
func (p *prescribing) compare(ctx context.Context, by prescriptions.Actor) {
	differ := func(said, known string) bool { return said != "" && known != "" && !strings.EqualFold(said, known) }
	role := by.Role != "" && len(p.Caller().RoleIDs) > 0 && !slices.Contains(p.Caller().RoleIDs, by.Role)
	user, organisation := differ(by.User, p.Caller().User), differ(by.Organisation, p.Caller().Organisation)
	if user || role || organisation {
		p.on.env.Log.LogAttrs(ctx, slog.LevelDebug, "message of another than the token's", slog.String("operation", p.operation),
			slog.Bool("user", user), slog.Bool("role", role), slog.Bool("organisation", organisation))
	}
}

// ReleasePrescriptions implements vertebrav1.PrescriptionsServer.
func (s *server) ReleasePrescriptions(ctx context.Context, r *vertebrav1.ReleasePrescriptionsRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ReleasePrescriptions", Writes: true}, r.GetBody(), func(ctx context.Context, p *prescribing) (fhir.Answer, error) {
		parameters, unreadable := message.ReadRelease(p.body)
		use := message.Collecting
		if unreadable == nil && parameters.Named() && !strings.HasPrefix(p.Request().Path(), dispensingPrefix) {
			use = message.Dispensing
		}
		if err := message.Permit(use, p.Caller()); err != nil {
			return fhir.Answer{}, err
		}
		if unreadable != nil {
			return fhir.Answer{}, unreadable
		}
		release, err := message.ParseRelease(parameters, p.Caller().Mode == access.HealthcareWorker)
		if err != nil {
			return fhir.Answer{}, err
		}
		p.compare(ctx, release.By)
		return p.release(ctx, &release)
	})
}

// release gives out what was asked for. The answer's id comes of the message's, so that
// the same message has the same answer. Who asks for all that is ready asks for something else each
// time, and some systems do so under one message id: there the request's says which is a retry.
func (p *prescribing) release(ctx context.Context, r *prescriptions.Release) (fhir.Answer, error) {
	var err error
	request := p.request()
	switch {
	case r.Message != "" && (r.ID != "" || request.IsZero()):
		r.Response = message.NameUUID("release", r.By.Organisation, string(r.Message))
	case !request.IsZero():
		r.Response = message.NameUUID("release", hex.EncodeToString(request[:]))
	default:
		if r.Response, err = service.NewUUID(p.on.env.Random); err != nil {
			return fhir.Answer{}, err
		}
	}
	// The pharmacy that gets an order without what is concealed cannot find out that it is not what the prescriber signed. So
	// the node does, and such an order fails as one does whose signature failed when it came.
	r.Altered = func(one *prescriptions.Prescription, order []byte) bool {
		return p.concealedIn(one, r.By.Organisation) != nil && !p.on.signatures.Hold(order)
	}
	var results []prescriptions.Result
	if r.ID != "" {
		var one prescriptions.Result
		one, err = p.rules().Release(ctx, r, request)
		// Another request under the id of releases that are over is for the next. That has its name from the one
		// before, and not from the request, so that who asks for a lost answer under a new one gets it.
		for errors.Is(err, prescriptions.ReleaseEnded) && !request.IsZero() {
			r.Response = message.NameUUID("release", r.Response)
			one, err = p.rules().Release(ctx, r, service.RequestFor(request, record.Subject(r.Response)))
		}
		results = []prescriptions.Result{one}
	} else {
		results, err = p.rules().ReleaseNominated(ctx, r)
	}
	if err != nil {
		return p.refused(err)
	}
	if err := p.disclosedOrders(results); err != nil {
		return fhir.Answer{}, err
	}
	return spoken(message.Released(r.Response, results), nil)
}

// UpdateStatus implements vertebrav1.PrescriptionsServer.
func (s *server) UpdateStatus(ctx context.Context, r *vertebrav1.UpdateStatusRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "UpdateStatus", Writes: true}, r.GetBody(), func(ctx context.Context, p *prescribing) (fhir.Answer, error) {
		return p.report(ctx)
	})
}

// report notes all that a pharmacy's app says, or nothing: the message is a transaction.
func (p *prescribing) report(ctx context.Context) (fhir.Answer, error) {
	if err := message.Permit(message.Reporting, p.Caller()); err != nil {
		return fhir.Answer{}, err
	}
	entries, err := message.ParseUpdates(p.body)
	if err != nil {
		return fhir.Answer{}, err
	}
	// The entries may be of people in several shards. So it is found out first whether each
	// would be taken; what still can come between is the same entry in another message.
	failed := slices.ContainsFunc(entries, func(e message.UpdateEntry) bool { return e.Err != nil })
	if !failed && len(entries) > 1 {
		if failed, err = p.update(ctx, p.rules().Trial(), entries); err != nil {
			return fhir.Answer{}, err
		}
	}
	if !failed {
		if _, err := p.update(ctx, p.rules(), entries); err != nil {
			return fhir.Answer{}, err
		}
		for i := range entries {
			entries[i].Done = entries[i].Err == nil
		}
	}
	return message.Updated(entries, p.on.env.Now()), nil
}

// update has the rules take each entry, and reports whether one was refused.
func (p *prescribing) update(ctx context.Context, rules prescriptions.Service, entries []message.UpdateEntry) (refused bool, err error) {
	for i := range entries {
		request := p.request()
		if !request.IsZero() { // of each entry, since each is remembered by itself
			request = p.Request().PartID(i, p.body)
		}
		_, err := rules.Update(ctx, &entries[i].Update, request)
		if err != nil && !message.IsRefusal(err) {
			return false, err
		}
		entries[i].Err = err
		refused = refused || err != nil
	}
	return refused, nil
}
