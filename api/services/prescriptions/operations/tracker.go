package operations

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// TrackPrescriptions implements vertebrav1.PrescriptionsServer.
func (s *server) TrackPrescriptions(ctx context.Context, r *vertebrav1.TrackPrescriptionsRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "TrackPrescriptions"}, nil, func(ctx context.Context, p *call) (fhir.Response, error) {
		if err := message.Permit(message.Tracking, p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		parameters := service.Parameters(r)
		if message.AsksForRevoked(parameters) {
			return p.trackRevoked(ctx, parameters)
		}
		query, err := message.ParseQuery(parameters)
		if err != nil {
			return fhir.Response{}, err
		}
		var found []*prescriptions.Prescription
		err = p.each(ctx, query.ID, query.Person, func(r record.Reader, one *prescriptions.Prescription) error {
			if !query.Matches(one) {
				return nil
			}
			found = append(found, one)
			return one.DateInstalments(r, dispensedItems)
		})
		if err == nil && len(found) > 0 { // A query names one prescription or one patient.
			err = p.redact(ctx, found[0].Person, people.Parties{})
		}
		if err != nil {
			return fhir.Response{}, err
		}
		id, err := service.NewUUID(p.server.env.Random)
		return respond(message.Tasks(found, id, p.server.env.Now()), err)
	})
}

// FindPrescriptions implements vertebrav1.PrescriptionsServer.
func (s *server) FindPrescriptions(ctx context.Context, r *vertebrav1.FindPrescriptionsRequest) (*httpbody.HttpBody, error) {
	return s.view(ctx, "FindPrescriptions", func(ctx context.Context, p *call) (fhir.Response, error) {
		query, err := message.ParseClinicalQuery(service.Parameters(r))
		if err != nil {
			return fhir.Response{}, err
		}
		var found []message.TrackedPrescription
		now := p.server.env.Now()
		err = p.each(ctx, query.ID, query.Person, func(r record.Reader, one *prescriptions.Prescription) (err error) {
			if query.ID == "" && !message.Recent(one, now) {
				return nil
			}
			shown := message.TrackedPrescription{Prescription: one}
			if n := len(found); n == 0 || found[n-1].Person != one.Person { // the Patient comes from the first order
				shown.Order, err = one.OrderBody(r)
			}
			found = append(found, shown)
			return err
		})
		if err == nil && len(found) > 0 { // all belong to one patient
			err = p.redact(ctx, found[0].Person, people.Parties{})
		}
		return respond(message.RequestGroups(found), err)
	})
}

// ViewPrescription implements vertebrav1.PrescriptionsServer.
func (s *server) ViewPrescription(ctx context.Context, r *vertebrav1.ViewPrescriptionRequest) (*httpbody.HttpBody, error) {
	return s.view(ctx, "ViewPrescription", func(ctx context.Context, p *call) (fhir.Response, error) {
		id, err := message.ParseClinicalID(r.GetId())
		if err != nil {
			return fhir.Response{}, err
		}
		number := 0
		if asked := service.Parameters(r)["issueNumber"]; len(asked) > 0 { // repeated values fail to parse
			if number, err = strconv.Atoi(strings.Join(asked, ",")); err != nil || number < 1 {
				return fhir.Response{}, message.BadIssueNumber()
			}
		}
		var shown message.TrackedPrescription
		err = p.rules().View(ctx, id, "", func(r record.Reader, one *prescriptions.Prescription) (err error) {
			shown.Prescription = one
			if shown.Order, err = one.OrderBody(r); err == nil {
				shown.Notifications, err = one.NotificationBodies(r, number)
			}
			return err
		})
		if err == nil {
			err = p.redact(ctx, shown.Person, people.Parties{Organisation: shown.Prescriber.Organisation})
		}
		if errors.Is(err, prescriptions.NotFound) {
			return fhir.Response{}, message.NotTracked()
		}
		if err != nil {
			return fhir.Response{}, err
		}
		body, found := message.ClinicalView(shown, number)
		if !found {
			return fhir.Response{}, message.NotTracked()
		}
		return respond(body, nil)
	})
}

// view handles a request to the clinical tracker.
func (s *server) view(ctx context.Context, name string, resp func(context.Context, *call) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: name, Admit: admittingBy(viewer)}, nil, func(ctx context.Context, p *call) (fhir.Response, error) {
		if err := message.Permit(message.Viewing, p.Caller()); err != nil {
			return fhir.Response{}, err
		}
		if err := message.CheckViewer(func(name string) (string, bool) { return p.Request().Header(name), true }); err != nil {
			return fhir.Response{}, err
		}
		return resp(ctx, p)
	})
}

// viewer takes the user and role from the token. It ignores NHSD-Session-URID and NHSD-Identity-UUID, which the
// national gateway sets and clients do not.
func viewer(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
	caller, err := identify()
	if err != nil {
		return caller, err
	}
	return message.SelectRole(caller, header)
}

// each calls do for the prescription with the given ID, unless person names another patient. Without an ID, it calls do
// for the prescriptions under all the patient's NHS numbers.
func (p *call) each(ctx context.Context, id prescriptions.ID, person record.Subject, do func(record.Reader, *prescriptions.Prescription) error) error {
	rules := p.rules()
	if id != "" {
		err := rules.View(ctx, id, person, do)
		if errors.Is(err, prescriptions.NotFound) {
			return nil
		}
		return err
	}
	numbers, err := p.server.env.Store.Within(0).Numbers(ctx, fhir.Number(person))
	for i := 0; i < len(numbers) && err == nil; i++ {
		err = rules.ForPatient(ctx, record.Subject(numbers[i]), do)
	}
	return err
}

// sections lets the record search see the current issue of each prescription, as the clinical tracker shows it. Like
// the whole record, it includes deleted prescriptions until they are purged.
func (s *server) sections() []service.Section {
	read := func(ctx context.Context, c service.Call, r record.Reader, n fhir.Number, found func(service.Text) error) error {
		if err := message.Permit(message.Viewing, c.Caller()); err != nil {
			return err
		}
		return people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, holder people.Holder) error {
			for one, err := range prescriptions.Retained(r, record.Subject(holder.Number)) {
				if err != nil {
					return err
				}
				if one.IsWithheld() {
					continue
				}
				one.CatchUp(s.env.Now())
				shown := message.TrackedPrescription{Prescription: one}
				shown.Order, err = one.OrderBody(r)
				if err == nil {
					shown.Notifications, err = one.NotificationBodies(r, 0)
				}
				if err == nil {
					body, _ := message.ClinicalView(shown, 0) // the current issue is always there
					written := prescriptions.OnBritishDay(one.Written).Format(time.RFC3339)
					err = found(service.Text{Type: "RequestGroup", ID: one.ID.String(), Date: written,
						JSON: body, Parties: people.Parties{Organisation: one.Prescriber.Organisation}})
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	return []service.Section{{Name: "prescriptions", Types: []string{"RequestGroup"}, Operation: "ViewPrescription", Read: read}}
}
