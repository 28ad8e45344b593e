package summaries

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// New returns the summary care record service.
func New(env *service.Env) service.Module {
	kind := recordKind(env)
	return service.Module{
		Name:    "summaries",
		Records: recordTypes(kind),
		API: service.API{
			Prefix: basePath,
			Proto: service.Bind[vertebrav1.SummariesServer](&server{env: env},
				vertebrav1.RegisterSummariesServer, vertebrav1.RegisterSummariesHandlerServer),
		},
		Access: service.Access{Policy: policy},
		Hooks:  service.Hooks{Steps: []service.StepHandler{permissionStep.Handler(sharePermission)}},
		Storage: service.Storage{Backfills: []service.Backfill{
			{Name: "late-summaries", Table: record.SummaryStates, Update: repairBackfill},
		}},
		Errors: service.ErrorFormat{
			Translate: func(issue *fhir.Issue, unknown bool) error { return Translate(issue, unknown) },
			Unrouted: func(method, _ string, allowed []string, identify func() (access.Caller, error)) error {
				return Unrouted(method, allowed, identify)
			},
		},
	}
}

type server struct {
	vertebrav1.UnsafeSummariesServer
	env *service.Env
}

// FindSummary implements vertebrav1.SummariesServer.
func (s *server) FindSummary(ctx context.Context, r *vertebrav1.FindSummaryRequest) (*httpbody.HttpBody, error) {
	find := service.Operation{Name: "FindSummary", Admit: Admit("FindSummary", nil)}
	return s.env.Server.Serve(ctx, find, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		number, err := ParseFind(service.Parameters(r))
		if err != nil {
			return fhir.Response{}, err
		}
		responseID, err := service.NewUUID(s.env.Random)
		if err != nil {
			return fhir.Response{}, err
		}
		ctx = prefetch.With(ctx, findHint)
		return newest(ctx, s.env, c, c.View, number, func(_ record.Reader, found Latest) (fhir.Response, error) {
			return Find(found, number, responseID, s.env.Server.BaseURL()), nil
		})
	})
}

// GetSummary implements vertebrav1.SummariesServer.
func (s *server) GetSummary(ctx context.Context, r *vertebrav1.GetSummaryRequest) (*httpbody.HttpBody, error) {
	get := service.Operation{Name: "GetSummary", Admit: Admit("GetSummary", nil)}
	return s.env.Server.Serve(ctx, get, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		selection, err := ParseGet(service.Parameters(r))
		if err != nil {
			return fhir.Response{}, err
		}
		responseID, err := service.NewUUID(s.env.Random)
		if err != nil {
			return fhir.Response{}, err
		}
		ctx = prefetch.With(ctx, getHint)
		return newest(ctx, s.env, c, c.View, selection.Number, func(r record.Reader, found Latest) (fhir.Response, error) {
			return Get(r, found, selection, responseID)
		})
	})
}

// newest returns the response that rule builds for the newest summary under any of the patient's NHS numbers. It fails
// if permission is withheld under any of them. The response is redacted.
func newest(ctx context.Context, env *service.Env, c service.Call, in people.ViewFunc, n fhir.Number,
	rule func(record.Reader, Latest) (fhir.Response, error)) (fhir.Response, error) {
	var resp fhir.Response
	var newest Latest
	var hidden *people.Redaction
	err := in.Search(ctx, n, func(r record.Reader, of people.Holder) error {
		hidden = cmp.Or(of.Restrictions, hidden)
		found, err := ReadLatest(r, of.Number)
		if err != nil || !found.Newer(newest) {
			return err
		}
		newest = found
		resp, err = rule(r, found)
		return err
	})
	if err != nil {
		return fhir.Response{}, err
	}
	if hidden.OfFormerIdentity() { // the identity has changed during the search
		c.Redact(summaryRule, people.Holder{Restrictions: hidden}) // the server withholds the whole response
	}
	hidden = hidden.For(c.Caller())
	if hidden != nil {
		hidden, err = directory.NameCarers(ctx, env.Store.Within(directory.NamesAge), hidden)
	}
	if err != nil {
		return fhir.Response{}, err
	}
	resp.Body, err = summaryRule.Show(visibility.Read, hidden.WithParties(newest.parties()), resp.Body)
	return resp, err
}

// UploadSummary implements vertebrav1.SummariesServer.
func (s *server) UploadSummary(ctx context.Context, r *vertebrav1.UploadSummaryRequest) (*httpbody.HttpBody, error) {
	body := service.Body(r.GetBody())
	return s.env.Server.Serve(ctx, service.Operation{Name: "UploadSummary", Writes: true, Body: body, Admit: Admit("UploadSummary", body)}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		upload, err := ParseUpload(body.GetData())
		if err != nil {
			return fhir.Response{}, err
		}
		upload.uploader = sender.Of(c.Caller())
		if err := service.RejectInvalidated(ctx, s.env.Store, upload.number, uploadNumberUnknown()); err != nil {
			return fhir.Response{}, err
		}
		request := c.Request().ID(body.GetData())
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			var others OtherNumbers
			// The transaction reports a denial in the right order.
			others.denial = ch.Each(prefetch.With(ctx, othersHint), upload.number, func(r record.Reader, of people.Holder) error {
				if of.Number == upload.number {
					return nil // checked in the transaction
				}
				return others.Add(r, of.Number)
			})
			return ch.Write(prefetch.With(ctx, upload.hint()), upload.number, func(tx *txn.Tx) (fhir.Response, error) {
				return Store(tx, upload, others, request)
			}, Replay)
		})
	})
}

// SetPermission implements vertebrav1.SummariesServer. A No under any of the patient's NHS numbers applies to all, so
// it is written once and depends on no other number, whereas Ask and Yes are written under every number.
func (s *server) SetPermission(ctx context.Context, r *vertebrav1.SetPermissionRequest) (*httpbody.HttpBody, error) {
	body := service.Body(r.GetBody())
	return s.env.Server.Serve(ctx, service.Operation{Name: "SetPermission", Writes: true, Admit: Admit("SetPermission", body)}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		change, err := ParsePermission(body.GetData())
		if err == nil {
			err = CheckRole(c.Caller(), c.Request().Header("NHSD-Session-URID"))
		}
		if err != nil {
			return fhir.Response{}, err
		}
		if err := service.RejectInvalidated(ctx, s.env.Store, change.number, permissionNumberUnknown()); err != nil {
			return fhir.Response{}, err
		}
		ctx, request := prefetch.With(ctx, writeHint), c.Request().ID(body.GetData())
		set := func(tx *txn.Tx) (fhir.Response, error) { return SetPermission(tx, change, request) }
		if change.to == No {
			return c.Write(ctx, change.Subject(), request, set, Replay)
		}
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			err := ch.Each(ctx, change.number, func(r record.Reader, of people.Holder) error {
				if of.Number == change.number || !of.Known {
					return nil
				}
				_, version, err := states.Get(r, stateKey(of.Number))
				ch.Steps = append(ch.Steps, permissionStep.Under(of.Number, sharedPermission{change.to, change.number, version}))
				return err
			})
			if err != nil {
				return fhir.Response{}, err
			}
			return ch.Write(ctx, change.number, set, Replay)
		})
	})
}

// RaiseAlert implements vertebrav1.SummariesServer.
func (s *server) RaiseAlert(ctx context.Context, r *vertebrav1.RaiseAlertRequest) (*httpbody.HttpBody, error) {
	body := service.Body(r.GetBody())
	return s.env.Server.Serve(ctx, service.Operation{Name: "RaiseAlert", Writes: true, Body: body, Admit: Admit("RaiseAlert", body)}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		alert, err := ParseAlert(body.GetData(), c.Request().Header("NHSD-ASID")) // the calling system, set by the gateway
		if err != nil {
			return fhir.Response{}, err
		}
		request := c.Request().ID(body.GetData())
		return c.Write(prefetch.With(ctx, writeHint), alert.Subject(), request, func(tx *txn.Tx) (fhir.Response, error) {
			return RaiseAlert(tx, alert, request)
		}, Replay)
	})
}

// recordKind lets the locator read and load summaries.
func recordKind(env *service.Env) service.RecordKind {
	return service.RecordKind{
		Kind: vertebrav1.Kind_KIND_SUMMARY, Operation: "GetSummary", Type: "Bundle", Rule: summaryRule, Hint: getHint,
		LoadOperation: "UploadSummary",
		Read: func(ctx context.Context, c service.Call) (service.KindReader, error) {
			return service.KindReader{Struck: true, Respond: func(r record.Reader, n fhir.Number) (resp fhir.Response, err error) {
				if err = Allow("GetSummary", c.Caller()); err == nil {
					resp, err = newest(ctx, env, c, people.ViewFunc(c.View).WithView(r, n), n, func(r record.Reader, found Latest) (fhir.Response, error) {
						return LocatorResponse(r, found, n)
					})
				}
				var refusal *fhir.Issue
				if errors.As(err, &refusal) {
					return DeniedResponse(refusal), nil
				}
				return resp, err
			}}, nil
		},
		Load: func(resource []byte) (service.LoadSpec, error) {
			upload, err := ParseUpload(resource)
			return service.LoadSpec{Subject: upload.Subject(), Rule: func(tx *txn.Tx) (fhir.Response, error) { return Load(tx, upload) }}, err
		},
	}
}
