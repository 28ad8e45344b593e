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
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

func (p *call) cancel(ctx context.Context, b *message.Bundle) (fhir.Response, error) {
	cancel, err := message.ParseCancel(b)
	if err != nil {
		return fhir.Response{}, err
	}
	p.logSenderMismatch(ctx, cancel.By)
	result, err := p.rules().Cancel(ctx, &cancel, p.request())
	if err == nil { // the response repeats the Patient of the request
		err = p.redact(ctx, cancel.Person, people.Parties{Reader: true})
	}
	switch {
	case errors.Is(err, prescriptions.OtherPerson):
		return fhir.Response{}, message.WrongPatient()
	case errors.Is(err, prescriptions.NotFound):
		return fhir.Response{}, message.NothingToCancel()
	case err != nil:
		return p.reject(err)
	}
	return message.CancelResponse(cancel, result, p.server.env.Now())
}

// logSenderMismatch logs, without personal data, that a message's sender differs from the token. That is not an error, because
// systems send messages on behalf of their users.
func (p *call) logSenderMismatch(ctx context.Context, by prescriptions.Actor) {
	differ := func(stated, known string) bool {
		return stated != "" && known != "" && !strings.EqualFold(stated, known)
	}
	role := by.Role != "" && len(p.Caller().RoleIDs) > 0 && !slices.Contains(p.Caller().RoleIDs, by.Role)
	user, organisation := differ(by.User, p.Caller().User), differ(by.Organisation, p.Caller().Organisation)
	if user || role || organisation {
		p.server.env.Log.LogAttrs(ctx, slog.LevelDebug, "message sender differs from the token", slog.String("operation", p.operation),
			slog.Bool("user", user), slog.Bool("role", role), slog.Bool("organisation", organisation))
	}
}

// ReleasePrescriptions implements vertebrav1.PrescriptionsServer.
func (s *server) ReleasePrescriptions(ctx context.Context, r *vertebrav1.ReleasePrescriptionsRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ReleasePrescriptions", Writes: true}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		parameters, unreadable := message.ReadRelease(p.body)
		use := message.Collecting
		if unreadable == nil && parameters.Named() && !strings.HasPrefix(p.Request().Path(), dispensingPrefix) {
			use = message.Dispensing
		}
		if err := message.Permit(use, p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		if strings.HasSuffix(p.Request().Path(), "-unattended") {
			if err := parameters.CheckUnattended(p.Caller()); err != nil {
				return fhir.Response{}, err
			}
		}
		if unreadable != nil {
			return fhir.Response{}, unreadable
		}
		release, err := message.ParseRelease(parameters, p.Caller().Mode == access.HealthcareWorker)
		if err != nil {
			return fhir.Response{}, err
		}
		p.logSenderMismatch(ctx, release.By)
		return p.release(ctx, &release)
	})
}

// release releases one prescription, or the nominated ones. The response ID derives from the message ID, so that a
// retry gets the same response. A nominated release prefers the request ID, because some systems poll with a constant
// message ID.
func (p *call) release(ctx context.Context, r *prescriptions.Release) (fhir.Response, error) {
	var err error
	request := p.request()
	switch {
	case r.Message != "" && (r.ID != "" || request.IsZero()):
		r.Response = message.NameUUID("release", r.By.Organisation, string(r.Message))
	case !request.IsZero():
		r.Response = message.NameUUID("release", hex.EncodeToString(request[:]))
	default:
		if r.Response, err = service.NewUUID(p.server.env.Random); err != nil {
			return fhir.Response{}, err
		}
	}
	r.SignatureFails = func(one *prescriptions.Prescription, order []byte) bool {
		if p.server.signatures.IsRevoked(order, one.Arrived()) {
			return true
		}
		// A pharmacy cannot verify the signature of a redacted order, so the node verifies it instead.
		return p.redactionFor(one, r.By.Organisation) != nil && !p.server.signatures.IsValid(order)
	}
	var results []prescriptions.Result
	if r.ID != "" {
		var one prescriptions.Result
		one, err = p.rules().Release(ctx, r, request)
		// A new request with the message ID of a finished release starts the next release. Its ID derives from the
		// previous one, so that a client can recover a lost response even with a new request ID.
		for errors.Is(err, prescriptions.ReleaseEnded) && !request.IsZero() {
			r.Response = message.NameUUID("release", r.Response)
			one, err = p.rules().Release(ctx, r, service.RequestFor(request, record.Subject(r.Response)))
		}
		results = []prescriptions.Result{one}
	} else {
		results, err = p.rules().ReleaseNominated(ctx, r)
	}
	if err != nil {
		return p.reject(err)
	}
	if err := p.redactOrders(results); err != nil {
		return fhir.Response{}, err
	}
	return respond(message.ReleaseResponse(r.Response, results), nil)
}

// UpdateStatus implements vertebrav1.PrescriptionsServer.
func (s *server) UpdateStatus(ctx context.Context, r *vertebrav1.UpdateStatusRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "UpdateStatus", Writes: true}, r.GetBody(), func(ctx context.Context, p *call) (fhir.Response, error) {
		return p.report(ctx)
	})
}

// report handles a transaction Bundle of status updates.
func (p *call) report(ctx context.Context) (fhir.Response, error) {
	if err := message.Permit(message.Reporting, p.Caller()); err != nil {
		return fhir.Response{}, err
	}
	entries, err := message.ParseUpdates(p.body)
	if err != nil {
		return fhir.Response{}, err
	}
	// The entries may span shards, so try them all before storing any. Only a concurrent duplicate can still be
	// rejected.
	failed := slices.ContainsFunc(entries, func(e message.UpdateEntry) bool { return e.Err != nil })
	if !failed {
		if err := p.rejectInvalidated(ctx, entries); err != nil {
			return fhir.Response{}, err
		}
	}
	if !failed && len(entries) > 1 {
		if failed, err = p.update(ctx, p.rules().DryRun(), entries); err != nil {
			return fhir.Response{}, err
		}
	}
	if !failed {
		if _, err := p.update(ctx, p.rules(), entries); err != nil {
			return fhir.Response{}, err
		}
		for i := range entries {
			entries[i].Done = entries[i].Err == nil
		}
	}
	return message.UpdateResponse(entries, p.server.env.Now()), nil
}

// rejectInvalidated returns an error if an entry names an invalidated number, under which no patient would see it.
func (p *call) rejectInvalidated(ctx context.Context, entries []message.UpdateEntry) error {
	checked := map[record.Subject]bool{}
	for _, entry := range entries {
		person := entry.Update.Person
		if checked[person] {
			continue
		}
		checked[person] = true
		if err := service.RejectInvalidated(ctx, p.store, fhir.Number(person), issues.InvalidatedResource()); err != nil {
			return err
		}
	}
	return nil
}

// update applies each entry, and reports whether any was rejected.
func (p *call) update(ctx context.Context, rules prescriptions.Service, entries []message.UpdateEntry) (refused bool, err error) {
	for i := range entries {
		request := p.request()
		if !request.IsZero() { // each entry stores its own outcome
			request = p.Request().PartID(i, p.body)
		}
		_, err := rules.Update(ctx, &entries[i].Update, request)
		if err != nil && !message.IsRejection(err) {
			return false, err
		}
		entries[i].Err = err
		refused = refused || err != nil
	}
	return refused, nil
}
