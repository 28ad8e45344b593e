package operations

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

const (
	patientsPrefix = "/prescriptions-for-patients"
	// maxOwnPrescriptions limits a patient's list.
	maxOwnPrescriptions = 25
)

// NewForPatients returns the service in which patients and their proxies follow their prescriptions.
func NewForPatients(env *service.Env) service.Module {
	rule := access.Rule{
		Operation: "ListOwnPrescriptions", Patient: access.OwnRecord, Proxy: true, APIs: []string{"prescriptions-for-patients"},
	}
	allow := func(_ string, c access.Caller) error {
		if !rule.Allows(c) || !c.IdentityVerified() {
			return fhir.SpineCodes.Forbidden("Only a patient or their proxy may use this service")
		}
		return nil
	}
	return service.Module{
		Name: "patientprescriptions",
		API: service.API{
			Prefix: patientsPrefix, Paths: []service.Path{patientsPath(patientsPrefix), patientsPath(patientsPrefix + "-v2")},
			Proto: service.Bind[vertebrav1.PatientPrescriptionsServer](&patientServer{env: env},
				vertebrav1.RegisterPatientPrescriptionsServer, vertebrav1.RegisterPatientPrescriptionsHandlerServer),
		},
		Access: service.Access{Policy: access.Policy{rule}, Allow: allow},
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
	}
}

func patientsPath(prefix string) service.Path {
	return service.Path{
		Prefix: prefix, ContentType: "application/fhir+json",
		Methods: func(path string) ([]string, bool) {
			if path != "/Bundle" {
				return nil, false
			}
			return []string{"GET"}, true
		},
		Translate: func(issue *fhir.Issue, own bool) *fhir.Issue {
			switch {
			case own || issue.Coding.System == fhir.SpineCodes.System:
				return issue
			case issue.Status == 403:
				return fhir.SpineCodes.Forbidden(issue.Diagnostics)
			}
			return fhir.SpineCodes.Translate(issue, false)
		},
	}
}

type patientServer struct {
	vertebrav1.UnsafePatientPrescriptionsServer
	env *service.Env
}

// ListOwnPrescriptions implements vertebrav1.PatientPrescriptionsServer.
func (s *patientServer) ListOwnPrescriptions(ctx context.Context, _ *vertebrav1.ListOwnPrescriptionsRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ListOwnPrescriptions"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		n, ok := fhir.ParseNumber(c.Caller().Patient)
		if !ok {
			return fhir.Response{}, fhir.SpineCodes.InvalidNumber()
		}
		var views []message.PatientView
		hinted := prefetch.With(ctx, prescriptions.OrdersHint())
		patient, err := people.Resolve(hinted, c.View, c.Caller(), n, func(r record.Reader, h people.Holder) (err error) {
			views, err = addNewest(views, r, record.Subject(h.Number), s.env.Now())
			return err
		})
		if err != nil {
			return fhir.Response{}, err
		}
		c.Redact(message.PrescriptionRule(), patient.Holder)
		for i := range views {
			v := &views[i]
			if patient.Redaction != nil {
				v.Pharmacy = "" // it would tell anyone who has the patient's phone where they go
			} else if v.Pharmacy != "" {
				if v.Listed, _, err = directory.Lookup(ctx, s.env.Store.Within(directory.MaxAge), v.Pharmacy); err != nil {
					return fhir.Response{}, err
				}
			}
		}
		id, err := service.NewUUID(s.env.Random)
		return fhir.Response{Status: 200, Body: message.PatientBundle(views, patient.Number, id, s.env.Now())}, err
	})
}

// addNewest adds the prescriptions under one NHS number to a list, and keeps the newest maxOwnPrescriptions in order.
// It reads the documents of only those that remain.
func addNewest(views []message.PatientView, r record.Reader, patient record.Subject,
	now time.Time) ([]message.PatientView, error) {
	for p, err := range prescriptions.All(r, patient) {
		if err != nil {
			return nil, err
		}
		p.CatchUp(now)
		if message.ShownToPatient(p) && !p.IsWithheld() {
			at, _ := slices.BinarySearchFunc(views, p, func(v message.PatientView, p *prescriptions.Prescription) int {
				return cmp.Or(p.Written.Compare(v.Written), p.Changes[0].At.Compare(v.Changes[0].At))
			})
			views = slices.Insert(views, at, message.PatientView{Prescription: p})
			views = views[:min(len(views), maxOwnPrescriptions)]
		}
	}
	for i := range views {
		if v := &views[i]; v.Person == patient {
			holder, err := v.HolderOf(r, v.IssueNumber())
			if err == nil {
				v.Order, err = v.OrderBody(r)
			}
			for k := 0; k < len(v.Items) && err == nil; k++ {
				v.Updates[k], err = prescriptions.UpdateInEffect(r, v.Prescription, k, now)
			}
			if err != nil {
				return nil, err
			}
			v.Pharmacy, v.Owner = cmp.Or(holder.Organisation, v.Nominated), bytes.Clone(holder.Owner)
		}
	}
	return views, nil
}
