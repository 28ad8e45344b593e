package referrals

import (
	"context"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	prefix      = "/booking-and-referral/FHIR/R4"
	apiName     = "booking-and-referral"
	contentType = "application/fhir+json"
	// answerTime is the timeout of a request.
	answerTime = 5 * time.Second
)

// Node holds the service's dependencies.
type Node struct {
	// Since is the cluster version that introduced the service.
	Since int
	// Pointers keeps the record locator's pointers to referrals and bookings.
	Pointers service.Pointers
	// Post looks up the owners of mailboxes.
	Post service.Post
	// AcceptsUnidentified reports whether every node can handle records without an NHS number.
	AcceptsUnidentified func() bool
}

// New returns the referrals and bookings service.
func (n Node) New(env *service.Env) service.Module {
	s := &server{env: env, Node: n}
	return service.Module{
		Name:  "referrals",
		Since: n.Since,
		API: service.API{
			Prefix: prefix, ContentTypes: []string{contentType, "application/json"},
			Capability: capabilities(), PlainStatus: true,
			Proto: service.Bind[vertebrav1.ReferralsServer](s,
				vertebrav1.RegisterReferralsServer, vertebrav1.RegisterReferralsHandlerServer),
		},
		Access:  service.Access{Policy: table},
		Errors:  service.ErrorFormat{Codes: fhir.SpineWords, Translate: say},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{openQuery: openAt}},
		Hooks: service.Hooks{
			OnMutation: n.endAtDeath, Notify: told, NotifyWorkflow: workflow, Seed: seedFixtures, Sections: s.sections(),
			Tasks: map[record.Table]service.Task{record.TimeSlots: s.slotDue, record.ReferralErrands: s.errandDue},
			Timers: map[record.Table]service.Timer{
				record.Referrals: n.expire, record.ReferralMessages: sweepPart, record.CareContacts: trimContacts,
				record.BookingRefusals: forget, record.ReferralRequests: forget,
			},
		},
	}
}

var (
	stateTable   = txn.Table[state]{ID: record.Referrals}
	contactTable = txn.Table[[]contact]{ID: record.CareContacts}
	taskTable    = txn.Table[errand]{ID: record.ReferralErrands}
)

// table is the access policy. Applications may call every operation, which then checks ownership itself.
var table = func() (lines access.Table) {
	for _, name := range []string{
		"SendReferralMessage", "SearchReferrals", "ReadReferral", "SearchAppointments", "ReadAppointment", "CreateAppointment", "UpdateAppointment",
		"SearchSlots", "OfferSlots", "DeleteSlot", "SearchEncounters", "NoteEncounter", "SearchMessageDefinitions",
		"SearchHealthcareServices", "CreateHealthcareService", "ReadHealthcareService", "PutHealthcareService", "DeleteHealthcareService",
		"SearchEndpoints", "CreateEndpoint", "ReadEndpoint", "PutEndpoint", "DeleteEndpoint",
	} {
		line := access.Line{Operation: name, Application: access.Open, Privileged: access.Open, APIs: []string{apiName}}
		switch name {
		case "ReadReferral", "ReadAppointment":
			line.Worker, line.Patient = access.Open, access.Own
		case "SearchReferrals", "SearchAppointments", "UpdateAppointment":
			line.Patient = access.Own
		}
		lines = append(lines, line)
	}
	return lines
}()

type server struct {
	vertebrav1.UnsafeReferralsServer
	Node
	env *service.Env
}

// call is an authorised request.
type call struct {
	service.Call
	// organisation is an application's ODS code. It is empty for a user.
	organisation string
	// target is the service that an application addresses. It is zero for registry operations and for users.
	target provider
	// request identifies retries.
	body    []byte
	request record.RequestID
	now     time.Time
	// current reads linearizably, whatever freshness the client has asked for.
	current people.ViewFunc
}

// operation describes a request to serve.
type operation struct {
	name   string
	writes bool
	body   *httpbody.HttpBody
	// id is the resource ID in the path.
	id string
	// register marks a registry operation, which needs no target.
	register bool
}

// serve checks the caller, the headers, the target and the content type, in that order, and then calls the handler.
func (s *server) serve(ctx context.Context, o operation, answer func(context.Context, *call) (fhir.Answer, error)) (*httpbody.HttpBody, error) {
	var sent headers
	admit := func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		caller, err := identify()
		switch line := table.Line(o.name); {
		case service.Is[*access.Refusal](err) && header.Get("Authorization") == "":
			return caller, refuse(401, "SEND_UNAUTHORIZED", "unknown", "The request has no access token")
		case service.Is[*access.Refusal](err):
			return caller, refuse(401, "SEND_UNAUTHORIZED", "security", "The access token is invalid or has expired")
		case err != nil:
			return caller, err
		case !line.Admits(caller) || caller.Roleless || caller.Mode == access.Patient && !caller.Proved():
			return caller, forbidden("This kind of caller may not use the operation")
		case !line.Within(caller) && (s.env.Server.Strict() || isApplication(caller)):
			return caller, forbidden("The access token has no scope for " + apiName)
		}
		sent, err = readHeaders(header, caller, !o.register)
		return caller, err
	}
	general := service.Operation{Name: o.name, Writes: o.writes, Body: o.body, NoCorrelationID: true, Admit: admit}
	return s.env.Server.Serve(ctx, general, func(ctx context.Context, admitted service.Call) (fhir.Answer, error) {
		ctx, cancel := context.WithTimeout(ctx, answerTime)
		defer cancel()
		admitted.Request().OnBehalfOf(sent.organisation + admitted.Caller().Patient)
		c := &call{Call: admitted, organisation: sent.organisation, body: o.body.GetData(), now: s.env.Now(), current: admitted.Store().View}
		c.request = c.Request().ResourceID(o.id, c.body)
		if sent.target != "" {
			var err error
			if c.target, err = c.provider(ctx, sent.target, noService()); err != nil {
				return fhir.Answer{}, err
			}
		}
		if o.body != nil && !isJSON(o.body.GetContentType()) {
			return fhir.Answer{}, fhir.SpineWords.UnsupportedType(contentType)
		}
		return answer(ctx, c)
	})
}

func isApplication(c access.Caller) bool {
	return slices.Contains([]access.Mode{access.Application, access.PrivilegedApplication}, c.Mode)
}

// decide runs a deduplicated transaction, which may modify its outcome. respond builds the response from that outcome,
// for both the first request and a retry.
func (c *call) decide(ctx context.Context, subject record.Subject, fn func(*txn.Tx, *record.Outcome) error,
	respond func(record.Outcome) fhir.Answer) (fhir.Answer, error) {
	return c.Write(ctx, subject, c.request, func(tx *txn.Tx) (fhir.Answer, error) {
		outcome := record.Outcome{Status: 200, Subject: subject}
		if err := fn(tx, &outcome); err != nil {
			return fhir.Answer{}, err
		}
		tx.SetOutcome(c.request, outcome)
		return respond(outcome), nil
	}, func(_ record.Reader, o record.Outcome) (fhir.Answer, error) { return respond(o), nil })
}

// forget is the timer that deletes an expired record.
func forget(tx *txn.Tx, key record.Key, _ time.Time) error {
	tx.BlindDelete(key)
	return nil
}

func due(at time.Time) []record.Posting { return []record.Posting{record.Due(at)} }
