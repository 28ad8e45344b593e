package referrals

import (
	"context"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/ordering"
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
	// requestTimeout is the timeout of a request.
	requestTimeout = 5 * time.Second
)

// Config holds the service's dependencies.
type Config struct {
	// Pointers keeps the record locator's pointers to referrals and bookings.
	Pointers service.Pointers
	// Post looks up the owners of mailboxes.
	Post service.Mailboxes
}

// New returns the referrals and bookings service.
func (n Config) New(env *service.Env) service.Module {
	s := &server{env: env, Config: n}
	return service.Module{
		Name:    "referrals",
		Records: s.recordTypes(),
		API: service.API{
			Prefix: prefix, ContentTypes: []string{contentType, "application/json"},
			Capability: capabilities(), PlainStatus: true,
			Proto: service.Bind[vertebrav1.ReferralsServer](s,
				vertebrav1.RegisterReferralsServer, vertebrav1.RegisterReferralsHandlerServer),
		},
		Access:  service.Access{Policy: accessPolicy},
		Errors:  service.ErrorFormat{Codes: fhir.SpineCodes, Translate: translateIssue},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{openQuery: openAt}},
		Hooks: service.Hooks{
			Notify: notifications, NotifyWorkflow: workflow, Seed: seedFixtures,
			Tasks: map[record.Table]service.Task{record.TimeSlots: s.slotDue, record.ReferralTasks: s.runFollowUp},
			Timers: map[record.Table]service.Timer{
				record.Referrals: n.expire, record.ReferralMessages: sweepPart, record.CareContacts: trimContacts,
				record.BookingFences: deleteExpired, record.ReferralRequests: deleteExpired,
			},
		},
	}
}

var (
	stateTable   = txn.Table[state]{ID: record.Referrals}
	contactTable = txn.Table[[]contact]{ID: record.CareContacts}
	taskTable    = txn.Table[followUpTask]{ID: record.ReferralTasks}
)

// accessPolicy is the access policy. Applications may call every operation, which then checks ownership itself.
var accessPolicy = func() (lines access.Policy) {
	for _, name := range []string{
		"SendReferralMessage", "SearchReferrals", "ReadReferral", "SearchAppointments", "ReadAppointment", "CreateAppointment", "UpdateAppointment",
		"SearchSlots", "OfferSlots", "DeleteSlot", "SearchEncounters", "NoteEncounter", "SearchMessageDefinitions",
		"SearchHealthcareServices", "CreateHealthcareService", "ReadHealthcareService", "PutHealthcareService", "DeleteHealthcareService",
		"SearchEndpoints", "CreateEndpoint", "ReadEndpoint", "PutEndpoint", "DeleteEndpoint",
	} {
		line := access.Rule{Operation: name, Application: access.Open, Privileged: access.Open, APIs: []string{apiName}}
		switch name {
		case "ReadReferral", "ReadAppointment", "SearchEncounters":
			line.Worker, line.Patient = access.Open, access.OwnRecord
		case "SearchReferrals", "SearchAppointments", "UpdateAppointment", "SearchSlots", "CreateAppointment":
			line.Patient = access.OwnRecord
		}
		line.Proxy = line.Patient != access.Denied
		lines = append(lines, line)
	}
	return lines
}()

type server struct {
	vertebrav1.UnsafeReferralsServer
	Config
	env *service.Env
}

// call is an authorised request.
type call struct {
	service.Call
	// organisation is an application's ODS code. It is empty for a user, except a worker who uses e-referrals.
	organisation string
	// actsFor lists the organisation and the closed ones whose e-referrals it has taken over. See findPredecessors.
	actsFor []string
	// target is the service that the caller addresses. It is zero for registry operations, and for users unless they book.
	target provider
	// request identifies retries.
	body    []byte
	request record.RequestID
	now     time.Time
	// current reads linearizably, whatever freshness the client has asked for.
	current people.ViewFunc
	// If set, change orders a new record among those for the patient's other numbers.
	change *ordering.Change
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
	// selfBooking marks an operation that patients may use only at a service that lets them book.
	selfBooking bool
}

// serve checks the caller, the headers, the target and the content type, in that order, and then calls the handler.
func (s *server) serve(ctx context.Context, o operation, resp func(context.Context, *call) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	var sent headers
	admit := func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		caller, err := identify()
		switch line := accessPolicy.Rule(o.name); {
		case service.Is[*access.AuthError](err) && header.Get("Authorization") == "":
			return caller, reject(401, "SEND_UNAUTHORIZED", "unknown", "The request has no access token")
		case service.Is[*access.AuthError](err):
			return caller, reject(401, "SEND_UNAUTHORIZED", "security", "The access token is invalid or has expired")
		case err != nil:
			return caller, err
		case !line.Allows(caller) || caller.Roleless || caller.Mode == access.Patient && !caller.IdentityVerified():
			return caller, forbidden("This kind of caller may not use the operation")
		case !line.CoversAPI(caller) && (s.env.Server.Strict() || isApplication(caller)):
			return caller, forbidden("The access token has no scope for " + apiName)
		}
		sent, err = readHeaders(header, caller, !o.register)
		return caller, err
	}
	general := service.Operation{Name: o.name, Writes: o.writes, Body: o.body, NoCorrelationID: true, Admit: admit}
	return s.env.Server.Serve(ctx, general, func(ctx context.Context, admitted service.Call) (fhir.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		admitted.Request().OnBehalfOf(sent.organisation + admitted.Caller().Patient)
		c := &call{Call: admitted, organisation: sent.organisation, body: o.body.GetData(), now: s.env.Now(), current: admitted.Store().View}
		c.request = c.Request().ResourceID(o.id, c.body)
		var err error
		if sent.target != "" {
			c.target, err = c.provider(ctx, sent.target, noService())
		} else if o.selfBooking && c.byPatient() {
			c.target, err = c.selfBookingTarget(ctx)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		if o.body != nil && !isJSON(o.body.GetContentType()) {
			return fhir.Response{}, fhir.SpineCodes.UnsupportedType(contentType)
		}
		return resp(ctx, c)
	})
}

func isApplication(c access.Caller) bool {
	return slices.Contains([]access.Mode{access.Application, access.PrivilegedApplication}, c.Mode)
}

// write runs a deduplicated transaction, which may modify its outcome. respond builds the response from that outcome,
// for both the first request and a retry.
func (c *call) write(ctx context.Context, subject record.Subject, fn func(*txn.Tx, *record.Outcome) error,
	respond func(record.Outcome) fhir.Response) (fhir.Response, error) {
	return c.Write(ctx, subject, c.request, func(tx *txn.Tx) (fhir.Response, error) {
		outcome := record.Outcome{Status: 200, Subject: subject}
		if err := fn(tx, &outcome); err != nil {
			return fhir.Response{}, err
		}
		tx.SetOutcome(c.request, outcome)
		return respond(outcome), nil
	}, func(_ record.Reader, o record.Outcome) (fhir.Response, error) { return respond(o), nil })
}

// deleteExpired is the timer that deletes an expired record.
func deleteExpired(tx *txn.Tx, key record.Key, _ time.Time) error {
	tx.BlindDelete(key)
	return nil
}

func due(at time.Time) []record.Posting { return []record.Posting{record.Due(at)} }
