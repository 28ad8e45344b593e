package edge

import (
	"errors"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/api/fhir"
)

// pathOf returns where a method of gRPC answers over HTTP, "" for one that does not.
func pathOf(method string) string {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	described, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		return ""
	}
	rule, _ := proto.GetExtension(described.Options(), annotations.E_Http).(*annotations.HttpRule)
	return rule.GetGet() + rule.GetPut() + rule.GetPost() + rule.GetDelete() + rule.GetPatch() // one of them
}

// inWords says a failure in the words of the service within whose prefix it happened.
func (e *Edge) inWords(f *Failure, x *Exchange) {
	path := x.path
	if _, native := x.carrier.(metadataCarrier); native {
		path = pathOf(x.path)
	}
	s, _ := e.services.At(path)
	if s == nil {
		return
	}
	if s.path.Reword != nil {
		f.ContentType, f.Issue = s.path.ContentType, s.path.Reword(f.Issue, errors.As(f.Cause, new(*fhir.Issue)))
		return
	}
	// The service says it in its own words, and in the form that the client wants.
	switch {
	case s.Service.Plain != nil:
		if !errors.As(f.Cause, new(*fhir.Issue)) && !errors.As(f.Cause, new(ownForm)) {
			f.Body, f.ContentType = s.Service.Plain(x.said(), f.Status, plainText(f), f.MessageID)
		}
	case s.Service.Say != nil:
		f.in(&s.Service)
	case s.Service.Words != (fhir.Words{}):
		// A failure from before the request was the service's is not in its words.
		if !errors.As(f.Cause, new(*fhir.Issue)) && f.Issue.Coding.System != s.Words.System {
			f.Issue = s.Words.InOwnWords(f.Issue, false)
		}
	}
	if _, plain := x.carrier.(httpCarrier); plain && s.Service.Form != nil {
		if body, contentType := s.Service.Form(x.said(), f.outcome()); contentType != "" {
			f.Body, f.ContentType = body, contentType
		}
	}
}
