package invitations

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Config configures the service.
type Config struct {
	// Since is the cluster version that introduced the service.
	Since int
}

// New returns the service for invitation preferences.
func (c Config) New(env *service.Env) service.Module {
	rule := func(operation string) access.Rule {
		return access.Rule{Operation: operation, APIs: []string{"invitation-preferences"},
			Worker: access.Open, Patient: access.OwnRecord, Proxy: true}
	}
	return service.Module{
		Name: "invitations", Since: c.Since,
		Records: recordTypes(),
		API: service.API{
			Prefix: "/invitation-preferences/FHIR/R4", ContentTypes: rest.ContentTypes(),
			Proto: service.Bind[vertebrav1.InvitationPreferencesServer](&server{env: env},
				vertebrav1.RegisterInvitationPreferencesServer, vertebrav1.RegisterInvitationPreferencesHandlerServer),
		},
		Access: rest.Access(access.Policy{rule("ReadInvitationPreferences"), rule("UpdateInvitationPreferences")}),
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes},
	}
}

type server struct {
	vertebrav1.UnsafeInvitationPreferencesServer
	env *service.Env
}

// load returns the patient with the NHS number in a path, and the preferences under all their numbers.
func load(ctx context.Context, view people.ViewFunc, caller access.Caller, path string) (people.Patient, byNumber, error) {
	n, ok := fhir.ParseNumber(path)
	if !ok {
		return people.Patient{}, nil, rest.Invalid("The ID in the URL must be a valid NHS number")
	}
	all := byNumber{}
	patient, err := rest.Resolve(ctx, view, caller, n, all.add)
	return patient, all, err
}

// ReadInvitationPreferences implements vertebrav1.InvitationPreferencesServer.
func (s *server) ReadInvitationPreferences(ctx context.Context,
	r *vertebrav1.ReadInvitationPreferencesRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadInvitationPreferences"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		patient, all, err := load(ctx, c.View, c.Caller(), r.GetNhsNumber())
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
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		patient, all, err := load(ctx, c.Store().View, c.Caller(), r.GetNhsNumber())
		next, named, badBody := parse(op.Body.Data)
		version, badVersion := rest.IfMatch(c.Request())
		if err = cmp.Or(err, badBody, badVersion); err != nil {
			return none, err
		}
		if _, same := all[named]; named != "" && !same {
			return none, rest.Invalid("Consent.patient is not the patient in the URL")
		}
		next.Version, next.Changed, next.Replaces = version+1, s.env.Now(), map[fhir.Number]uint64{}
		for n, old := range all {
			if n != patient.Number {
				next.Replaces[n] = old.Version
			}
		}
		key, request := keyOf(patient.Number), c.Request().ResourceID(r.GetNhsNumber(), op.Body.Data)
		return c.Write(ctx, key.Subject, request, func(tx *txn.Tx) (fhir.Response, error) {
			if tx.Version(key) != version {
				return none, rest.Stale()
			}
			tx.SetOutcome(request, record.Outcome{Status: 200, Version: table.Put(tx, key, next), Subject: key.Subject})
			return next.response(patient.Number), rest.RequireUnchanged(tx, patient.Holder)
		}, func(r record.Reader, o record.Outcome) (fhir.Response, error) {
			body, err := rest.Version(r, key, o.Version)
			if err != nil {
				return none, err
			}
			stored, err := table.Value(record.Record{Key: key, Body: body})
			return stored.response(patient.Number), err
		})
	})
}

var errMerged = errors.New("invitations: the preferences under merged numbers have not been read")

// Decide runs a transaction on the patient with the surviving number n, and passes it the patient's preference for a
// category. The transaction conflicts with a concurrent refusal. It reads other shards only for a merged patient.
func Decide(ctx context.Context, store service.Store, n fhir.Number, category fhir.Coding,
	invite func(tx *txn.Tx, declined bool, channel string) error) error {
	all, resolved := byNumber{}, false
	decide := func(tx *txn.Tx) error {
		merged, err := people.MergeListOf(tx, n)
		if err == nil && len(merged.Numbers) > 0 && !resolved {
			return errMerged
		}
		if err = cmp.Or(err, all.add(tx, people.Holder{Number: n})); err != nil {
			return err
		}
		p := all.combined(n)
		return invite(tx, p.declines(category), p.Channel)
	}
	if err := store.Update(ctx, record.Subject(n), decide); !errors.Is(err, errMerged) {
		return err
	}
	if err := store.Within(0).Each(ctx, n, all.add); err != nil {
		return err
	}
	resolved = true
	return store.Update(ctx, record.Subject(n), decide)
}
