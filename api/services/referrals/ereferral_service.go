package referrals

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	ersPrefix   = "/referrals/FHIR/STU3"
	ersName     = "e-referrals"
	maxERSBytes = 64 << 10
)

// NewEReferrals returns the e-Referral Service. The module of [Config.New] declares its records.
func (n Config) NewEReferrals(env *service.Env) service.Module {
	s := &ersServer{bars: &server{env: env, Config: n}, env: env}
	return service.Module{
		Name: ersName,
		API: service.API{
			Prefix: ersPrefix, ContentTypes: []string{contentType, "application/json"},
			Proto: service.Bind[vertebrav1.EReferralsServer](s,
				vertebrav1.RegisterEReferralsServer, vertebrav1.RegisterEReferralsHandlerServer),
		},
		Access:  service.Access{Policy: ersPolicy},
		Errors:  service.ErrorFormat{Codes: ersCodes, Translate: translateERSIssue, Meta: ersErrorMeta},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{worklistQuery: makeWorklistQuery}},
	}
}

// ersSides lists the sides that may use each operation. The sender is the referrer, and the receiver the provider.
var ersSides = map[string]side{
	"SearchServicesForPatient": sender,
	"CreateEReferral":          sender,
	"ReadEReferral":            sender | receiver | patient,
	"ReadEReferralVersion":     sender | receiver | patient,
	"SearchEReferralSlots":     sender | patient,
	"BookEReferral":            sender | patient,
	"FetchWorklist":            sender | receiver,
	"AcceptEReferral":          receiver,
	"RejectEReferral":          receiver,
	"CancelEReferral":          sender | receiver | patient,
}

var ersPolicy = func() (policy access.Policy) {
	for _, method := range vertebrav1.EReferrals_ServiceDesc.Methods {
		rule := access.Rule{Operation: method.MethodName, Worker: access.Open, APIs: []string{ersName}}
		if ersSides[rule.Operation]&patient != 0 {
			rule.Patient, rule.Proxy = access.OwnRecord, rule.Operation != "CancelEReferral"
		}
		policy = append(policy, rule)
	}
	return policy
}()

type ersServer struct {
	vertebrav1.UnsafeEReferralsServer
	bars *server
	env  *service.Env
}

// ersCall is an authorised request to the e-Referral Service.
type ersCall struct {
	*call
	// as is the one side for which the caller acts.
	as side
}

// serve checks the caller, the headers, and the type and size of the body, and then calls the handler.
func (s *ersServer) serve(ctx context.Context, o operation,
	handle func(context.Context, ersCall) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	var as side
	admit := func(header access.Headers, identify func() (access.Caller, error)) (access.Caller, error) {
		caller, err := identify()
		if denied, ok := errors.AsType[*access.AuthError](err); ok {
			err = ersCodes.Unauthorised(denied.Reason)
		} else if err == nil {
			as, err = ersSide(o.name, caller, header)
		}
		return caller, err
	}
	general := service.Operation{Name: o.name, Writes: o.writes, Body: o.body, Admit: admit}
	return s.env.Server.Serve(ctx, general, func(ctx context.Context, admitted service.Call) (fhir.Response, error) {
		c := &call{Call: admitted, body: o.body.GetData(), now: s.env.Now(), current: admitted.Store().View}
		if as != patient {
			c.organisation = strings.ToUpper(c.Caller().Organisation)
		}
		switch {
		case o.body != nil && !isJSON(o.body.GetContentType()):
			return fhir.Response{}, ersCodes.UnsupportedType(contentType)
		case len(c.body) > maxERSBytes:
			return fhir.Response{}, ersError(413, "too-long", "INAPPROPRIATE_VALUE", "A request may have 64 KiB")
		case !o.writes:
			return handle(ctx, ersCall{c, as})
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		c.Request().OnBehalfOf(c.organisation + c.Caller().Patient + c.Caller().Proxy)
		if c.request = c.Request().ResourceID(o.id, c.body); c.request.IsZero() { // holds and messages need an ID
			if _, err := io.ReadFull(s.env.Random, c.request[:]); err != nil {
				return fhir.Response{}, err
			}
		}
		resp, err := handle(ctx, ersCall{c, as})
		if issue, ok := errors.AsType[*fhir.Issue](err); ok {
			err = translateERSIssue(issue, false)
		}
		return resp, err
	})
}

// ersSide checks a caller and their headers, and returns the side for which they act.
func ersSide(operation string, caller access.Caller, header access.Headers) (as side, err error) {
	const organisationHeader, functionHeader = "NHSD-End-User-Organisation-ODS", "NHSD-eRS-Business-Function"
	organisation, function := header.Get(organisationHeader), strings.ToUpper(header.Get(functionHeader))
	switch id := header.Get("X-Request-ID"); {
	case !ersPolicy.Rule(operation).Allows(caller) || caller.Roleless,
		caller.Mode == access.Patient && !caller.IdentityVerified():
		return 0, ersForbidden("This kind of caller may not use the operation")
	case id != "" && !fhir.IsUUID(id):
		return 0, ersError(400, "value", "INVALID_VALUE", "The header X-Request-ID must be a UUID")
	case caller.Mode == access.Patient:
		return patient, nil
	case !odsPattern.MatchString(organisation) || !strings.EqualFold(organisation, caller.Organisation):
		return 0, ersForbidden("The header " + organisationHeader + " must name the organisation of the access token")
	case strings.HasPrefix(function, "REFERRING_"):
		as = sender
	case strings.HasPrefix(function, "SERVICE_PROVIDER_"):
		as = receiver
	}
	if as&ersSides[operation] == 0 {
		return 0, ersForbidden("The header " + functionHeader +
			" must start with REFERRING_ for a referrer's operation, or SERVICE_PROVIDER_ for a provider's")
	}
	return as, nil
}

// findPredecessors sets c.actsFor to the caller's organisation and the closed ones of which it is the only open
// successor.
func (c *call) findPredecessors(ctx context.Context) error {
	if c.organisation == "" || c.actsFor != nil {
		return nil
	}
	return c.current(ctx, directory.Subject, func(r record.Reader) error {
		codes, err := directory.WithPredecessors(r, c.organisation, c.now)
		view := func(_ context.Context, _ record.Subject, fn func(record.Reader) error) error { return fn(r) }
		c.actsFor = []string{c.organisation}
		for i := 1; i < len(codes) && err == nil; i++ {
			var successor string
			if successor, err = directory.Recipient(ctx, view, codes[i], c.now); successor == c.organisation {
				c.actsFor = append(c.actsFor, codes[i])
			}
		}
		return err
	})
}

// ersCodes is the code system of the e-Referral Service's errors.
var ersCodes = fhir.ErrorCodes{System: ersCodeSystem + "APIErrorCode-1"}

func ersError(status int, kind, code, text string) *fhir.Issue {
	return ersCodes.Coded(status, kind, code, displayOf(code), text)
}

func ersErrorMeta(time.Time) *fhir.Value { return ersMeta("OperationOutcome", 0) }

func ersForbidden(text string) error     { return ersError(403, "forbidden", "FORBIDDEN", text) }
func brokenRule(code, text string) error { return ersError(422, "business-rule", code, text) }
func invalidState(text string) error     { return brokenRule("INVALID_REQUEST_STATE", text) }

func fieldError(kind, code, field, problem string) *fhir.Issue {
	issue := ersError(422, kind, code, field+" "+problem)
	issue.Expression = []string{field}
	return issue
}

func missingValue(field string) error {
	return fieldError("required", "MISSING_VALUE", field, "is missing")
}
func invalidValue(field, problem string) error {
	return fieldError("value", "INVALID_VALUE", field, problem)
}

func inappropriateValue(field, problem string) *fhir.Issue {
	return fieldError("business-rule", "INAPPROPRIATE_VALUE", field, problem)
}

// ersStatusCodes holds the codes of errors that have none of their own, by HTTP status.
var ersStatusCodes = map[int]string{
	401: "UNAUTHORISED", 404: "NOT_FOUND", 405: "METHOD_NOT_ALLOWED", 409: "CONFLICT", 412: "PRECONDITION_FAILED",
	413: "INAPPROPRIATE_VALUE", 415: "UNSUPPORTED_MEDIA_TYPE",
}

// translateERSIssue translates an error of the server, or of the rules that all referrals share, to ersCodes.
func translateERSIssue(issue *fhir.Issue, unknown bool) error {
	switch {
	case issue.Coding.System == ersCodes.System:
		return issue
	case issue.Status == 403:
		return ersForbidden(issue.Diagnostics)
	case issue.Status == 422 && issue.Type == "too-costly":
		return brokenRule("INAPPROPRIATE_VALUE", issue.Diagnostics)
	}
	translated := ersCodes.Translate(issue, unknown)
	if translated.Coding.Code != "" {
		return translated
	}
	// The national schema requires a code in every error.
	code := cmp.Or(ersStatusCodes[translated.Status], "INVALID_VALUE")
	return ersError(translated.Status, translated.Type, code, translated.Diagnostics)
}
