package invitations

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// New returns the service for invitation preferences.
func New(env *service.Env) service.Module {
	rule := func(operation string) access.Rule {
		return access.Rule{Operation: operation, APIs: []string{"invitation-preferences"},
			Worker: access.Open, Patient: access.OwnRecord, Proxy: true}
	}
	return service.Module{
		Name:    "invitations",
		Records: recordTypes(),
		API: service.API{
			Prefix: "/invitation-preferences/FHIR/R4", ContentTypes: rest.ContentTypes(),
			Proto: service.Bind[vertebrav1.InvitationPreferencesServer](&server{env: env},
				vertebrav1.RegisterInvitationPreferencesServer, vertebrav1.RegisterInvitationPreferencesHandlerServer),
		},
		Access: rest.Access(access.Policy{rule("ReadInvitationPreferences"), rule("UpdateInvitationPreferences")}),
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
		Hooks:  service.Hooks{Steps: []service.StepHandler{guardStep.Handler(advanceGuard)}},
	}
}

type server struct {
	vertebrav1.UnsafeInvitationPreferencesServer
	env *service.Env
}

// load returns the patient with the NHS number in a path, and the preferences under all their numbers. ch is nil
// for a read.
func load(ctx context.Context, view people.ViewFunc, ch *ordering.Change, caller access.Caller,
	path string) (people.Patient, byNumber, error) {
	n, ok := fhir.ParseNumber(path)
	if !ok {
		return people.Patient{}, nil, rest.Invalid("The ID in the URL must be a valid NHS number")
	}
	all := byNumber{}
	patient, err := rest.Resolve(ctx, view, caller, n, ch.Visit(all.add))
	return patient, all, err
}

// ReadInvitationPreferences implements vertebrav1.InvitationPreferencesServer.
func (s *server) ReadInvitationPreferences(ctx context.Context,
	r *vertebrav1.ReadInvitationPreferencesRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadInvitationPreferences"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		patient, all, err := load(ctx, c.View, nil, c.Caller(), r.GetNhsNumber())
		if err != nil {
			return fhir.Response{}, err
		}
		return all.combined(patient.Number).response(patient.Number), nil
	})
}

// UpdateInvitationPreferences implements vertebrav1.InvitationPreferencesServer.
func (s *server) UpdateInvitationPreferences(ctx context.Context,
	r *vertebrav1.UpdateInvitationPreferencesRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "UpdateInvitationPreferences", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		request := c.Request().ResourceID(r.GetNhsNumber(), op.Body.Data)
		return ordering.Run(ctx, s.env, c, request, func(ch *ordering.Change) (fhir.Response, error) {
			return s.update(ctx, c, ch, r.GetNhsNumber(), op.Body.Data, request)
		})
	})
}

// update replaces the preferences of the patient with the NHS number in a path.
func (s *server) update(ctx context.Context, c service.Call, ch *ordering.Change, path string, body []byte,
	request record.RequestID) (none fhir.Response, err error) {
	patient, all, err := load(ctx, c.Store().View, ch, c.Caller(), path)
	next, named, badBody := parse(body)
	version, badVersion := rest.IfMatch(c.Request())
	if err = cmp.Or(err, badBody, badVersion); err != nil {
		return none, err
	}
	if _, same := all[named]; named != "" && !same {
		return none, rest.Invalid("Consent.patient is not the patient in the URL")
	}
	under, _ := fhir.ParseNumber(path) // load has checked it
	next.Changed = s.env.Now()
	next.Replaces = map[fhir.Number]uint64{}
	for n, old := range all {
		if n != under {
			next.Replaces[n] = old.Version
		}
	}
	if under != patient.Number {
		ch.Steps = []ordering.Step{guardStep.Under(patient.Number, struct{}{})}
	}
	key := keyOf(under)
	return ch.Write(ctx, under, func(tx *txn.Tx) (fhir.Response, error) {
		if all.combined(patient.Number).Version != version || tx.Version(key) != all[under].Version {
			return none, rest.Stale()
		}
		next.Version = tx.FirstVersion()
		if last := max(version, all[under].Version); last > 0 {
			next.Version = tx.NextVersion(key, last)
		}
		table.BlindPut(tx, key, next.Version, next)
		tx.SetOutcome(request, record.Outcome{Status: 200, Version: next.Version, Subject: key.Subject})
		if under != patient.Number {
			return next.response(patient.Number), nil
		}
		return next.response(patient.Number), rest.RequireUnchanged(tx, patient.Holder)
	}, func(r record.Reader, o record.Outcome) (fhir.Response, error) {
		body, err := rest.Version(r, key, o.Version)
		if err != nil {
			return none, err
		}
		stored, err := table.Value(record.Record{Key: key, Body: body})
		return stored.response(patient.Number), err
	})
}

const guardStep ordering.Kind[struct{}] = "invitations/guard"

// advanceGuard applies a guardStep. See guardKey.
func advanceGuard(tx *txn.Tx, _ struct{}, _ time.Time) error {
	tx.Put(record.Write{Key: guardKey(fhir.Number(tx.Subject()))})
	return nil
}

var errMerged = errors.New("invitations: the preferences under merged numbers have not been read, or have changed")

// maxDecisions limits how often Decide starts again because of updates under merged numbers.
const maxDecisions = 8

// Decide runs a transaction on the patient with the surviving number n, and passes it the patient's preference for a
// category. The transaction conflicts with a concurrent refusal. It reads other shards only for a merged patient.
func Decide(ctx context.Context, store service.Store, n fhir.Number, category fhir.Coding,
	invite func(tx *txn.Tx, declined bool, channel string) error) error {
	all, resolved, guard := byNumber{}, false, uint64(0)
	decide := func(tx *txn.Tx) error {
		merged, err := people.MergeListOf(tx, n)
		if err == nil && len(merged.Numbers) > 0 {
			if now := tx.Version(guardKey(n)); !resolved || now != guard {
				guard = now
				return errMerged
			}
		}
		if err = cmp.Or(err, all.add(tx, people.Holder{Number: n})); err != nil {
			return err
		}
		p := all.combined(n)
		return invite(tx, p.declines(category), p.Channel)
	}
	for range maxDecisions {
		if err := store.Update(ctx, record.Subject(n), decide); !errors.Is(err, errMerged) {
			return err
		}
		all, resolved = byNumber{}, true
		if err := store.Within(0).Each(ctx, n, all.add); err != nil {
			return err
		}
	}
	return alias.ErrContended
}
