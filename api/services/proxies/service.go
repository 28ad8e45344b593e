package proxies

import (
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	prefix = "/validated-relationships/FHIR/R4"
	// grantScope lets an application grant and change the roles of any patient.
	grantScope = "proxies:grant"
)

// New returns the proxy roles service.
func New(env *service.Env) service.Module {
	s := &server{env: env}
	return service.Module{
		Name:    "proxies",
		Records: recordTypes(),
		API: service.API{
			Prefix: prefix, ContentTypes: []string{"application/fhir+json", "application/json-patch+json", service.PlainJSON},
			Proto: service.Bind[vertebrav1.ProxiesServer](s,
				vertebrav1.RegisterProxiesServer, vertebrav1.RegisterProxiesHandlerServer),
		},
		Access: service.Access{Policy: policy, Allow: allow, ProxyInForce: s.inForce},
		Errors: service.ErrorFormat{Codes: errorCodes, Translate: translate},
		Storage: service.Storage{
			Queries: map[string]index.QueryMaker{patientsQuery: patientsOf},
			Backfills: []service.Backfill{
				{Name: "childhood-roles", Table: record.ProxyRoles, Update: backfillChildhood},
			},
		},
		Hooks: service.Hooks{Tasks: map[record.Table]service.Task{record.ProxyRoles: s.due}},
	}
}

type server struct {
	vertebrav1.UnsafeProxiesServer
	env *service.Env
}

// roleVisibility applies to requests for access and to roles. The rule for the type Consent is that of opt-outs.
var roleVisibility = visibility.Rule{Type: "QuestionnaireResponse", Unrestricted: visibility.Read}

// Visibility returns the visibility rule of requests for access.
func Visibility() []visibility.Rule { return []visibility.Rule{roleVisibility} }

// policy is the access policy. The verdict Conditional stands for the callers who may grant the patient's roles.
var policy = func() access.Policy {
	rule := func(operation string, staff, patient access.Verdict) access.Rule {
		return access.Rule{Operation: operation, Worker: staff, Application: staff, Privileged: staff, Patient: patient,
			APIs: []string{"validated-relationships"}}
	}
	return access.Policy{
		rule("CreateProxyRole", access.Conditional, access.Denied),
		rule("PatchProxyRole", access.Conditional, access.OwnRecord),
		rule("SearchProxyRoles", access.Open, access.OwnRecord),
		rule("ReadProxyRole", access.Open, access.Denied),
		rule("RequestProxyAccess", access.Denied, access.OwnRecord),
		rule("ReadProxyRequest", access.Conditional, access.OwnRecord),
	}
}()

// allow makes the checks of a caller that do not depend on the patient.
func allow(operation string, c access.Caller) error {
	switch rule := policy.Rule(operation); {
	case !rule.Allows(c) || c.Mode == access.Patient && !c.IdentityVerified():
		return forbidden("This kind of caller may not use the operation")
	case rule.Verdict(c.Mode) == access.Conditional && c.Mode != access.HealthcareWorker && !hasGrantScope(c):
		return forbidden("The application needs the scope " + grantScope)
	}
	return nil
}

// mayGrant reports whether the caller may grant and change a patient's roles.
func mayGrant(c access.Caller, patient person, now time.Time) bool {
	if c.Mode == access.HealthcareWorker {
		practice := people.CurrentPractice(patient.body, now)
		return practice != "" && strings.EqualFold(c.Organisation, practice)
	}
	return hasGrantScope(c)
}

func hasGrantScope(c access.Caller) bool {
	return c.Mode != access.Patient && slices.Contains(c.Scopes, grantScope)
}

// inForce implements service.Access.ProxyInForce.
func (s *server) inForce(ctx context.Context, view people.ViewFunc, c access.Caller) (bool, error) {
	patientNumber, validPatient := fhir.ParseNumber(c.Patient)
	proxyNumber, validProxy := fhir.ParseNumber(c.Proxy)
	if !validPatient || !validProxy {
		return false, nil
	}
	patient, proxy, err := loadPair(ctx, view, patientNumber, proxyNumber)
	if err != nil {
		return false, err
	}
	now := s.env.Now()
	return slices.ContainsFunc(patient.roles, func(r role) bool { return r.inForce(patient, proxy, now) }), nil
}
