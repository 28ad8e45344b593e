package results

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const (
	// workflow is the mailbox workflow in which a requester receives results.
	workflow = "PATHOLOGY_RESULT"
	// eventStored is the type of the event whose body is a result without its report.
	eventStored = "result-stored"
	// reportOperation is the operation that stores a document.
	reportOperation = "ReportResult"
	// maxResults limits the results under one NHS number.
	maxResults = 20_000
)

// Config configures the service to which laboratories send results.
type Config struct {
	// FindSender finds the sender of a legacy result.
	FindSender sender.Lookup
	// Index has the former names of patients.
	Index matching.Index
}

// NewReporting returns the service to which laboratories send results.
func (c Config) NewReporting(env *service.Env) service.Module {
	return service.Module{
		Name: "pathology",
		API: service.API{
			Prefix: "/pathology-laboratory-reporting/FHIR/R4", ContentTypes: rest.ContentTypes(), ContentTypeOptional: true,
			Proto: service.Bind[vertebrav1.PathologyServer](&server{env: env, findSender: c.FindSender, index: c.Index},
				vertebrav1.RegisterPathologyServer, vertebrav1.RegisterPathologyHandlerServer),
		},
		Access: rest.Access(access.Policy{{
			Operation: reportOperation, Application: access.Open, Privileged: access.Open,
			Scopes: []string{"pathology:report"}, APIs: []string{"pathology"},
		}}),
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
		Hooks:  service.Hooks{Steps: []service.StepHandler{receiptStep.Handler(storeReceipt)}},
	}
}

// ReportResult implements vertebrav1.PathologyServer.
func (s *server) ReportResult(ctx context.Context, r *vertebrav1.CreateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: reportOperation, Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		d, err := parseDocument(op.Body.Data)
		if err != nil {
			return none, err
		}
		c.Audit().AddPatient(record.Subject(d.patient))
		check := matching.OwnerCheck{Env: s.env, Index: s.index}
		ownership, err := check.Compare(ctx, d.patient, d.subject())
		if err != nil {
			return none, err
		}
		var warning string
		if !d.isWithdrawal() { // a withdrawal repeats the details of a result that was misfiled
			warning, err = check.Respond(ownership, "The Patient")
			if err != nil {
				return none, err
			}
		}
		if s.env.Sandbox { // it files every result
			ownership = matching.Ownership{}
		}
		lineage, err := sender.LineageOf(ctx, s.env.Store.Within(directory.MaxAge), c.Caller(), s.env.Now())
		if err != nil {
			return none, err
		}
		request := c.Request().ID(op.Body.Data)
		resp, err := ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			u := &upload{document: d, change: ch, lineage: lineage, ownership: ownership, application: c.Caller().Application}
			return s.report(ctx, c, u, request)
		})
		return validate.Warn(resp, warning), err
	})
}

// report stores an upload, and responds with its document.
func (s *server) report(ctx context.Context, c service.Call, u *upload,
	request record.RequestID) (none fhir.Response, err error) {
	p, under, err := u.place(ctx, c.Store().View, c.Caller(), s.findSender)
	if err != nil {
		return none, err
	}
	if p.Invalidated { // no read would ever show the result
		return none, issues.InvalidatedResource()
	}
	newID, err := alias.NewIDInSlot(s.env.Random, aliasKind, "", under)
	if err != nil {
		return none, err
	}
	now := s.env.Now()
	return u.change.Write(ctx, fhir.Number(under), func(tx *txn.Tx) (fhir.Response, error) {
		u.change.Steps = nil
		res, stored, err := u.store(tx, newID, now)
		if err != nil {
			return none, err
		}
		if stored {
			rest.Signal{
				ID: newID.ID, Source: "uk.nhs.pathology-laboratory-reporting", URL: s.documentURL(res.ID),
				Type:      "pathology-laboratory-reporting-test-result-stored-1",
				Filtering: fhir.Object("requestingOrganisationODS", u.requester),
			}.Emit(tx, now)
			outcome := record.Outcome{Status: 200, Version: res.Version, Subject: under, Note: []byte(res.ID)}
			tx.SetOutcome(request, outcome)
			if under != record.Subject(u.patient) && !request.IsZero() {
				u.change.Steps = []ordering.Step{receiptStep.Under(u.patient, receipt{request, res.Number, res.ID, res.Version})}
			}
		}
		// The sender gets its own document back, even if a later report stays current.
		body, err := reportRule.Show(visibility.Read, p.Restrictions.ForParty(), u.stamped(res))
		resp := fhir.Response{Status: 200, Version: res.Version, Body: body}
		if !stored {
			resp = validate.Warn(resp, validate.NotStored("a report that was issued later stays current"))
		}
		return resp, err
	}, func(r record.Reader, o record.Outcome) (fhir.Response, error) {
		res := result{ID: string(o.Note), Number: fhir.Number(o.Subject), Version: o.Version}
		body, err := res.document(r, p.Restrictions.ForParty())
		return fhir.Response{Status: 200, Version: o.Version, Body: body}, err
	})
}

// receipt is the outcome of a request that replaced a result under another number than its own. After an unmerge, a retry
// looks only under its own.
type receipt struct {
	Request record.RequestID `json:"request"`
	Under   fhir.Number      `json:"under"`
	ID      string           `json:"id"`
	Version uint64           `json:"version"`
}

const receiptStep ordering.Kind[receipt] = "results/receipt"

// storeReceipt applies a receiptStep.
func storeReceipt(tx *txn.Tx, r receipt, _ time.Time) error {
	outcome := record.Outcome{Status: 200, Version: r.Version, Subject: record.Subject(r.Under), Note: []byte(r.ID)}
	tx.SetOutcome(r.Request, outcome)
	return nil
}

// notify is the Notify hook. It sends a small document inline if no redaction can apply to it. Any other document is
// read and redacted on delivery.
func notify(r record.Reader, e service.Event) ([]service.Notice, error) {
	var res result
	if e.Type != eventStored || json.Unmarshal(e.Body, &res) != nil {
		return nil, nil
	}
	stored, found, err := r.Get(res.documentKey())
	if err != nil || !found {
		return nil, err
	}
	notice := service.Notice{
		ID: "results/" + e.Position, Organisation: res.Requester, FirstMailbox: true, Workflow: workflow,
		ContentType: "application/fhir+json", LocalID: res.ID, Parts: res.parts(), RedactParts: true,
		Optional: true, // the national way is the signal and a read
	}
	h, err := people.HolderOf(r, res.Number)
	if err == nil && h.Into == "" && h.Restrictions == nil && len(stored.Body) <= service.MaxNoticeBytes {
		notice.Body, notice.Parts.Count = bytes.Clone(stored.Body), 0
	}
	return []service.Notice{notice}, nil
}
