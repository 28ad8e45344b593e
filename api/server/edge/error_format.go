package edge

import (
	"errors"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
)

// pathOf returns the HTTP path of a gRPC method, or "".
func pathOf(method string) string {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	described, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		return ""
	}
	rule, _ := proto.GetExtension(described.Options(), annotations.E_Http).(*annotations.HttpRule)
	return rule.GetGet() + rule.GetPut() + rule.GetPost() + rule.GetDelete() + rule.GetPatch() // at most one is set
}

// formatFailure converts a failure to the format of the service that the request addressed.
func (e *Edge) formatFailure(f *Failure, x *Exchange) {
	path := x.path
	if _, native := x.carrier.(metadataCarrier); native {
		path = pathOf(x.path)
	}
	s, _ := e.services.At(path)
	if s == nil {
		return
	}
	if s.path.Translate != nil {
		f.ContentType, f.Issue = s.path.ContentType, s.path.Translate(f.Issue, errors.As(f.Cause, new(*fhir.Issue)))
		if first, _ := e.services.At(s.base); first != nil { // only a service's first prefix has its ErrorFormat
			e.addMeta(f, first.Errors)
		}
		return
	}
	switch {
	case s.Errors.Render != nil:
		if !errors.As(f.Cause, new(*fhir.Issue)) && !errors.As(f.Cause, new(bodyError)) {
			f.Body, f.ContentType = s.Errors.Render(f.forService(x, f.MessageID))
		}
	case s.Errors.Translate != nil:
		f.translate(&s.Module)
	case s.Errors.Codes != (fhir.ErrorCodes{}):
		// Translate a failure that occurred before the request reached the service.
		if !errors.As(f.Cause, new(*fhir.Issue)) && f.Issue.Coding.System != s.Errors.Codes.System {
			f.Issue = s.Errors.Codes.Translate(f.Issue, false)
		}
	}
	e.addMeta(f, s.Errors)
	if _, plain := x.carrier.(httpCarrier); plain && s.API.Encode != nil {
		if body, contentType := s.API.Encode(x.requestInfo(), f.outcome()); contentType != "" {
			f.Body, f.ContentType = body, contentType
		}
	}
}

// addMeta gives the failure's OperationOutcome the meta element of a service, unless it has a body of its own.
func (e *Edge) addMeta(f *Failure, format service.ErrorFormat) {
	if format.Meta != nil && f.Body == nil && !errors.As(f.Cause, new(bodyError)) {
		f.Body = fhir.OutcomeWithMeta(format.Meta(e.cluster.Now()), f.Issue)
	}
}

// forService describes the failure to a service that renders it.
func (f *Failure) forService(x *Exchange, id string) service.Failure {
	return service.Failure{Request: x.requestInfo(), Err: f.Cause, Status: f.Status, Text: plainText(f), ID: id}
}
