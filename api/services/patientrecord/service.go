package patientrecord

import (
	"context"
	"slices"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

const prefix = "/patient-record/FHIR/R4"

var errorCodes = fhir.SpineCodes

// Config holds what the service needs from the others.
type Config struct {
	// Records lists the record types of the other services, in the order of the response and starting with the Patient.
	Records service.Catalogue
	// TokenPath is the path of the token endpoint.
	TokenPath string
}

// Part is a service's part of the record, with the access rule of its Operation.
type Part struct {
	service.RecordPart
	AccessRule access.Rule
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{Config: c, env: env, keys: keyStore{env}, policy: c.Records.Visibility()}
	for _, t := range c.Records {
		if t.Part.Read != nil {
			s.parts = append(s.parts, Part{t.Part, t.Policy.Rule(t.Part.Operation)})
			s.types = append(s.types, t.Part.Types...)
		}
	}
	policy := accessPolicy()
	return service.Module{
		Name:    "patientrecord",
		Records: recordTypes(),
		API: service.API{
			Prefix: prefix, ContentTypes: []string{"application/fhir+json", service.PlainJSON},
			Proto: service.Bind[vertebrav1.PatientRecordServer](s,
				vertebrav1.RegisterPatientRecordServer, vertebrav1.RegisterPatientRecordHandlerServer),
			Capability: capability.Details{Definitions: map[string]string{
				"Patient/{nhs_number}/$everything": "http://hl7.org/fhir/OperationDefinition/Patient-everything",
				"Patient/{nhs_number}/$summary":    "http://hl7.org/fhir/uv/ips/OperationDefinition/summary",
			}},
		},
		Access: service.Access{Policy: policy, Allow: func(operation string, caller access.Caller) error {
			if !policy.Rule(operation).Allows(caller) || caller.Mode == access.Patient && !caller.IdentityVerified() {
				return errorCodes.Forbidden("Only a verified patient, a proxy or a healthcare worker may read a record")
			}
			return nil
		}},
		Errors: service.ErrorFormat{Codes: errorCodes},
		Hooks:  service.Hooks{Admin: s.keys.adminCalls()},
	}
}

func accessPolicy() access.Policy {
	policy := access.Policy{
		{Operation: "ReadCardKeys", NoTokenReason: "any verifier of a certificate needs the public keys"},
		{Operation: "ReadCardConfiguration", NoTokenReason: "it tells a client where to get a token"},
	}
	for _, name := range []string{
		"ReadEverything", "ReadEverythingByBody", "ReadPatientSummary", "ReadPatientSummaryByBody", "IssueHealthCards",
	} {
		policy = append(policy, access.Rule{
			Operation: name, Worker: access.Open, Patient: access.OwnRecord, Proxy: true, APIs: []string{"patient-record"},
		})
	}
	return policy
}

type server struct {
	vertebrav1.UnsafePatientRecordServer
	Config
	env  *service.Env
	keys keyStore
	// types lists the resource types of all parts.
	types  []string
	parts  []Part
	policy visibility.Policy
}

// baseURL returns the service's URL, which is also the issuer of its certificates.
func (s *server) baseURL() string { return s.env.Server.BaseURL() + prefix }

// ReadEverything implements vertebrav1.PatientRecordServer.
func (s *server) ReadEverything(ctx context.Context, r *vertebrav1.ReadEverythingRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, "ReadEverything", r.GetNhsNumber(), service.Parameters(r), nil, s.everything)
}

// ReadEverythingByBody implements vertebrav1.PatientRecordServer.
func (s *server) ReadEverythingByBody(ctx context.Context, r *postRequest) (*httpbody.HttpBody, error) {
	return s.servePost(ctx, "ReadEverythingByBody", r, s.everything)
}

// ReadPatientSummary implements vertebrav1.PatientRecordServer.
func (s *server) ReadPatientSummary(ctx context.Context,
	r *vertebrav1.ReadPatientSummaryRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, "ReadPatientSummary", r.GetNhsNumber(), service.Parameters(r), nil, s.summary)
}

// ReadPatientSummaryByBody implements vertebrav1.PatientRecordServer.
func (s *server) ReadPatientSummaryByBody(ctx context.Context, r *postRequest) (*httpbody.HttpBody, error) {
	return s.servePost(ctx, "ReadPatientSummaryByBody", r, s.summary)
}

// IssueHealthCards implements vertebrav1.PatientRecordServer.
func (s *server) IssueHealthCards(ctx context.Context, r *postRequest) (*httpbody.HttpBody, error) {
	return s.servePost(ctx, "IssueHealthCards", r, s.issueCards)
}

// ReadCardKeys implements vertebrav1.PatientRecordServer.
func (s *server) ReadCardKeys(ctx context.Context, _ *vertebrav1.CardDiscoveryRequest) (*httpbody.HttpBody, error) {
	return s.servePublic(ctx, "ReadCardKeys", func(ctx context.Context) (any, error) {
		ring, err := s.keys.load(ctx)
		return ring.published(), err
	})
}

// ReadCardConfiguration implements vertebrav1.PatientRecordServer.
func (s *server) ReadCardConfiguration(ctx context.Context,
	_ *vertebrav1.CardDiscoveryRequest) (*httpbody.HttpBody, error) {
	return s.servePublic(ctx, "ReadCardConfiguration", func(context.Context) (any, error) {
		endpoint := s.env.Server.BaseURL() + s.TokenPath
		return map[string]any{"token_endpoint": endpoint, "capabilities": []string{"health-cards"}}, nil
	})
}

type (
	postRequest = vertebrav1.PatientOperationRequest
	// handler is an operation on one patient.
	handler func(context.Context, service.Call, fhir.Number, parameters) (fhir.Response, error)
)

func (s *server) servePost(ctx context.Context, name string, r *postRequest, h handler) (*httpbody.HttpBody, error) {
	inURL := service.Parameters(&postRequest{Further: r.GetFurther()})
	return s.serve(ctx, name, r.GetNhsNumber(), inURL, r.GetBody(), h)
}

// serve authorises the caller, and calls h with the parameters of both the URL and the body, which is optional.
func (s *server) serve(ctx context.Context, name, number string, sent parameters, body *httpbody.HttpBody,
	h handler) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: name, Dated: true}
	if len(body.GetData()) > 0 {
		op.Body = body
	}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		n, valid := fhir.ReadNumber(number)
		if !valid {
			issue := errorCodes.InvalidNumber()
			issue.Type = "invalid"
			return fhir.Response{}, issue
		}
		if slices.Equal(sent["nhsNumber"], []string{number}) { // it comes from the path
			delete(sent, "nhsNumber")
		}
		if err := sent.addBody(body.GetData()); err != nil {
			return fhir.Response{}, err
		}
		return h(ctx, c, n, sent)
	})
}

// servePublic serves a JSON document to any client, including a web page from another origin.
func (s *server) servePublic(ctx context.Context, name string,
	document func(context.Context) (any, error)) (*httpbody.HttpBody, error) {
	anonymous := func(access.Headers, func() (access.Caller, error)) (access.Caller, error) {
		return access.Caller{}, nil
	}
	op := service.Operation{Name: name, Admit: anonymous}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, _ service.Call) (fhir.Response, error) {
		value, err := document(ctx)
		if err != nil {
			return fhir.Response{}, err
		}
		response, err := service.JSONResponse(200, value)
		response.Header = map[string]string{"Access-Control-Allow-Origin": "*"}
		return response, err
	})
}
