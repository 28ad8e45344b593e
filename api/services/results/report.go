package results

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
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
	// maxResults limits the results under one NHS number.
	maxResults = 5000
)

// Config configures the two services of this package.
type Config struct {
	// Since is the cluster version that introduced them.
	Since int
}

// NewReporting returns the service to which laboratories send results.
func (c Config) NewReporting(env *service.Env) service.Module {
	return service.Module{
		Name: "pathology", Since: c.Since,
		API: service.API{
			Prefix: "/pathology-laboratory-reporting/FHIR/R4", ContentTypes: rest.ContentTypes(), ContentTypeOptional: true,
			Proto: service.Bind[vertebrav1.PathologyServer](&server{env: env},
				vertebrav1.RegisterPathologyServer, vertebrav1.RegisterPathologyHandlerServer),
		},
		Access: rest.Access(access.Policy{{
			Operation: "ReportResult", Application: access.Open, Privileged: access.Open,
			Scopes: []string{"pathology:report"}, APIs: []string{"pathology"},
		}}),
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
	}
}

// ReportResult implements vertebrav1.PathologyServer.
func (s *server) ReportResult(ctx context.Context, r *vertebrav1.CreateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReportResult", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		d, err := parseDocument(op.Body.Data)
		if err != nil {
			return none, err
		}
		p, under, err := d.place(ctx, c)
		if err != nil {
			return none, err
		}
		newID, err := alias.NewIDInSlot(s.env.Random, aliasKind, "", under)
		if err != nil {
			return none, err
		}
		request, now := c.Request().ID(op.Body.Data), s.env.Now()
		return c.Write(ctx, under, request, func(tx *txn.Tx) (fhir.Response, error) {
			res, body, err := d.store(tx, newID, now)
			if err != nil {
				return none, err
			}
			rest.Signal{
				ID: newID.ID, Source: "uk.nhs.pathology-laboratory-reporting", URL: s.documentURL(res.ID),
				Type:      "pathology-laboratory-reporting-test-result-stored-1",
				Filtering: fhir.Object("requestingOrganisationODS", d.requester),
			}.Emit(tx, now)
			tx.SetOutcome(request, record.Outcome{Status: 200, Version: res.Version, Subject: under, Note: []byte(res.ID)})
			body, err = reportRule.Show(visibility.Read, p.Restrictions, body)
			return fhir.Response{Status: 200, Version: res.Version, Body: body}, err
		}, func(r record.Reader, o record.Outcome) (fhir.Response, error) {
			res := result{ID: string(o.Note), Number: fhir.Number(o.Subject), Version: o.Version}
			body, err := res.document(r, p.Restrictions)
			return fhir.Response{Status: 200, Version: o.Version, Body: body}, err
		})
	})
}

// place returns the patient, and the NHS number under which to store the document: the one that has the result which it
// replaces, or else the surviving number. The number need not be known, because a result must not be lost.
func (d document) place(ctx context.Context, c service.Call) (p people.Patient, under record.Subject, err error) {
	p, err = people.Resolve(ctx, c.Store().View, c.Caller(), d.patient, func(r record.Reader, h people.Holder) error {
		key, _ := d.identifierKey(h.Number)
		_, found, err := r.Get(key)
		if found && under == "" {
			under = key.Subject
		}
		return err
	})
	return p, cmp.Or(under, record.Subject(p.Number)), err
}

// store writes the document as the next version of the result with its identifier, or as a new result with newID, and
// sends it to the requester. It returns the document as stored.
func (d document) store(tx *txn.Tx, newID alias.Name, now time.Time) (result, []byte, error) {
	res, err := d.findOrAdd(tx, newID, now)
	if err != nil {
		return res, nil, err
	}
	res.Version, res.Last = res.Version+1, now
	res.describe(d)
	results.Put(tx, results.Key(tx.Subject(), res.ID), res)
	bundle := d.bundle.Clone()
	rest.Stamp(bundle, res.ID, res.Version, now)
	body := bundle.JSON()
	tx.BlindWrite(record.Write{Key: res.documentKey(), Version: 1, Body: body})
	event, err := json.Marshal(result{ID: res.ID, Number: res.Number, Version: res.Version, Requester: res.Requester})
	tx.Emit(record.Event{Type: eventStored, Subject: tx.Subject(), Body: event})
	return res, body, err
}

// findOrAdd returns the result that the document replaces. If there is none, it registers a new one with version 0.
func (d document) findOrAdd(tx *txn.Tx, newID alias.Name, now time.Time) (res result, err error) {
	n := fhir.Number(tx.Subject())
	if key, identified := d.identifierKey(n); identified {
		link, found, err := tx.Get(key)
		if found {
			res, _, err = results.Get(tx, results.Key(tx.Subject(), string(link.Body)))
		}
		if found || err != nil {
			return res, err
		}
		tx.Put(record.Write{Key: key, Body: []byte(newID.ID)})
	}
	if count := tx.Put(record.Write{Key: results.Key(tx.Subject(), "")}); count > maxResults {
		return res, rest.TooMany(maxResults, "results for a patient")
	}
	return result{ID: newID.ID, Number: n, First: now}, alias.Add(tx, newID, tx.Subject())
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
	}
	h, err := people.HolderOf(r, res.Number)
	if err == nil && h.Into == "" && h.Restrictions == nil && len(stored.Body) <= service.MaxNoticeBytes {
		notice.Body, notice.Parts.Count = bytes.Clone(stored.Body), 0
	}
	return []service.Notice{notice}, nil
}
