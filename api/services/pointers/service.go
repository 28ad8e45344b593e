package pointers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/capability"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// The paths of the two APIs.
const (
	consumerPrefix = "/record-locator/consumer/FHIR/R4"
	producerPrefix = "/record-locator/producer/FHIR/R4"
)

// module returns the declarations that the producer and consumer APIs share.
func module(prefix, description string, proto service.Binding) service.Module {
	return service.Module{
		Name: "pointers",
		API: service.API{
			Prefix: prefix, Proto: proto, NoCorrelationID: true, PlainStatus: true,
			Capability: capability.Details{
				Description: description, Parameters: map[string][]string{"DocumentReference": {paramCategory}},
			},
		},
		Access: service.Access{Policy: accessPolicy},
		Errors: service.ErrorFormat{
			Translate: func(issue *fhir.Issue, _ bool) error { return translateIssue(issue) },
			Unrouted: func(_, path string, allowed []string, _ func() (access.Caller, error)) error {
				if len(allowed) == 0 || strings.HasSuffix(path, "/") {
					return unknownPath()
				}
				return methodNotAllowed()
			},
		},
	}
}

// server holds the code that both APIs share.
type server struct{ env *service.Env }

// serve identifies the requester and loads its permission before it calls the handler. It adds the warnings of the
// national rules to the response.
func (s server) serve(ctx context.Context, o service.Operation, resp func(context.Context, service.Call, Requester) (fhir.Response, error)) (*httpbody.HttpBody, error) {
	var q Requester
	o.Admit = func(header access.Headers, identify func() (access.Caller, error)) (known access.Caller, err error) {
		// A strict server does not trust gateway headers.
		if s.env.Server.Strict() || isExternal(header) {
			q, err = parseExternal(header, func() (access.Caller, error) {
				known, err = identify()
				return known, err
			})
			return known, err
		}
		q, err = ParseRequester(header)
		return access.Caller{Mode: access.Application, Application: q.Application, Organisation: q.ODS}, err
	}
	return s.env.Server.Serve(ctx, o, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		c.Request().OnBehalfOf(q.Organisation())
		q, err := s.permitted(ctx, c, q)
		if err != nil {
			return fhir.Response{}, err
		}
		if !o.Writes {
			return resp(ctx, c, q)
		}
		national := service.NewNationalCheck(s.env, c)
		q.national = func(faults validate.Faults) error { return national.Apply(ctx, faults, rejectNational) }
		return national.Finish(resp(ctx, c, q))
	})
}

// permissionAge is how stale a permission may be. It lets a node read its local copy of the control group.
const permissionAge = time.Second

// permitted loads the requester's permission. The audit entry names the organisation only if the application is
// permitted to act for it.
func (s server) permitted(ctx context.Context, c service.Call, q Requester) (Requester, error) {
	err := s.env.Store.Permissions(permissionAge)(ctx, PermissionKey(q.Application, q.Organisation()).Subject, func(r record.Reader) (err error) {
		q, err = Authorise(r, q)
		return err
	})
	if err == nil {
		c.Request().ActFor(q.ODS)
	}
	return q, err
}

// find runs a search, or returns err if parsing it failed.
func (s server) find(ctx context.Context, c service.Call, search Search, err error) (fhir.Response, error) {
	if err != nil {
		return fhir.Response{}, err
	}
	ctx = prefetch.With(ctx, search.wanted().hint())
	if search.pageToken != "" {
		return s.findPage(ctx, c, search)
	}
	search.reserve = func(bytes int) error { return s.env.Reserve(ctx, bytes) }
	var found SearchResults
	err = people.ViewFunc(c.View).Search(ctx, fhir.Number(search.Person), func(r record.Reader, of people.Holder) (err error) {
		c.Redact(pointerRule, of)
		found, err = search.Collect(r, record.Subject(of.Number), found)
		return err
	})
	if search.count > 0 && found.tooLarge {
		return s.findPage(ctx, c, search)
	}
	if err != nil {
		return fhir.Response{}, err
	}
	return search.Response(found, s.env.Server.BaseURL()), nil
}

// searchBody handles a POST search.
func (s server) searchBody(ctx context.Context, name string, a Audience, body *httpbody.HttpBody) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: name}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		if err := checkJSONBody(c, body); err != nil {
			return fhir.Response{}, err
		}
		search, err := ParseSearchBody(a, body.GetData(), q)
		return s.find(ctx, c, search, err)
	})
}

// read follows an ID's alias and reads the pointer, in the same view if both are in one slot. It removes a dangling
// alias.
func (s server) read(ctx context.Context, c service.Call, id ID, rule func(record.Reader, record.Subject) (fhir.Response, error)) (fhir.Response, error) {
	var person record.Subject
	home := AliasSubject(id)
	read := func(r record.Reader) (fhir.Response, error) {
		a, err := rule(r, person)
		if err == nil {
			var holder people.Holder
			holder, err = people.ViewFunc(c.View).WithView(r, fhir.Number(person)).Survivor(ctx, fhir.Number(person))
			c.Redact(pointerRule, holder)
		}
		return a, err
	}
	var half bool // the alias exists and its hold has expired
	var tidy alias.Procedure
	resp, err := c.Read(ctx, home, func(r record.Reader) (a fhir.Response, err error) {
		tidy, half = repair(r, id, s.env.Now())
		if person, err = Locate(r, id); err == nil && person.Slot() == home.Slot() {
			a, err = read(r)
		}
		return a, err
	})
	if err == nil && person.Slot() != home.Slot() {
		resp, err = c.Read(prefetch.With(ctx, hintFor(id)), person, read)
	}
	var refusal *RequestError
	if half && errors.As(err, &refusal) && refusal.Status() == 404 {
		_ = c.Store().RunProcedure(ctx, tidy) // after a failure, the next read tries again
	}
	return resp, err
}

// runProcedure runs a procedure and returns its response.
func runProcedure(ctx context.Context, c service.Call, p Procedure) (fhir.Response, error) {
	if err := c.Store().RunProcedure(ctx, p); err != nil {
		return fhir.Response{}, err
	}
	return p.Response()
}

// checkJSONBody rejects a body whose content type is not JSON. A gRPC request has the type in the body's message.
func checkJSONBody(c service.Call, body *httpbody.HttpBody) error {
	if len(body.GetData()) == 0 {
		return nil
	}
	return checkContentType(cmp.Or(body.GetContentType(), c.Request().Header("Content-Type")))
}

// NewConsumer returns the consumer API.
func NewConsumer(env *service.Env) service.Module {
	s := &consumer{server: server{env}}
	m := module(consumerPrefix, "Record locator, consumer", service.Bind[vertebrav1.PointerConsumerServer](s,
		vertebrav1.RegisterPointerConsumerServer, vertebrav1.RegisterPointerConsumerHandlerServer))
	m.Records = s.recordTypes()
	return m
}

type consumer struct {
	vertebrav1.UnsafePointerConsumerServer
	server
}

// SearchPointers implements vertebrav1.PointerConsumerServer.
func (s *consumer) SearchPointers(ctx context.Context, r *vertebrav1.SearchPointersRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "SearchPointers"}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		search, err := ParseSearch(Consumer, service.Parameters(r), q)
		return s.find(ctx, c, search, err)
	})
}

// SearchPointersByBody implements vertebrav1.PointerConsumerServer.
func (s *consumer) SearchPointersByBody(ctx context.Context, r *vertebrav1.SearchByBodyRequest) (*httpbody.HttpBody, error) {
	return s.searchBody(ctx, "SearchPointersByBody", Consumer, r.GetBody())
}

// CountPointers implements vertebrav1.PointerConsumerServer.
func (s *consumer) CountPointers(ctx context.Context, r *vertebrav1.CountPointersRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "CountPointers"}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		search, err := ParseSearch(Count, service.Parameters(r), q)
		return s.find(ctx, c, search, err)
	})
}

// ReadPointer implements vertebrav1.PointerConsumerServer.
func (s *consumer) ReadPointer(ctx context.Context, r *vertebrav1.ReadPointerRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, service.Operation{Name: "ReadPointer"}, func(ctx context.Context, c service.Call, q Requester) (fhir.Response, error) {
		id, err := ConsumerPath(r.GetId())
		if err != nil {
			return fhir.Response{}, err
		}
		return s.read(ctx, c, id, func(r record.Reader, person record.Subject) (fhir.Response, error) { return ReadAny(r, person, id, q) })
	})
}

// kinds describes how the locator reads and loads pointers. It reads with the permissions of a consumer's search.
func (s *consumer) kinds() []service.RecordKind {
	return []service.RecordKind{{
		Kind: vertebrav1.Kind_KIND_POINTERS, Operation: "SearchPointers", Type: "DocumentReference", Rule: pointerRule,
		Hint: wanted{}.hint(), LoadOperation: "UpsertPointer",
		Read: func(ctx context.Context, c service.Call) (service.KindReader, error) {
			q, err := s.requester(ctx, c)
			if err != nil {
				return service.KindReader{}, err
			}
			var found SearchResults
			var under []fhir.Number
			collect := func(r record.Reader, n fhir.Number) (err error) {
				found, err = searchAll(n, q).Collect(r, record.Subject(n), found)
				under = append(under, n)
				return err
			}
			return service.KindReader{Collect: collect, Respond: func(r record.Reader, n fhir.Number) (fhir.Response, error) {
				err := people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, of people.Holder) error {
					if slices.Contains(under, of.Number) {
						return nil
					}
					return collect(r, of.Number)
				})
				if err != nil {
					return fhir.Response{}, err
				}
				return searchAll(n, q).Response(found, s.env.Server.BaseURL()), nil
			}}, nil
		},
		Load: func(resource []byte) (service.LoadSpec, error) {
			draft, q, err := ParseLoad(resource)
			return service.LoadSpec{Subject: draft.Person, Do: func(ctx context.Context, c service.Call) (fhir.Response, error) {
				return draft.underOwner(ctx, c, func(d Draft) (resp fhir.Response, owner record.Subject, err error) {
					now := s.env.Now()
					making, err := NewPlacement(d, q, c.Request().ID(nil), s.env.Random, now)
					if err != nil {
						return resp, "", err
					}
					making.Join(s.env.Cluster.SameShard)
					resp, err = runProcedure(ctx, c, NewLoad(d, making, now))
					if making.taken != nil {
						owner = making.taken.Person
					}
					return resp, owner, err
				})
			}}, err
		},
	}}
}

// requester identifies the caller of the locator. An application can serve many organisations, so the headers may name
// one; the default is the caller's own.
func (s *consumer) requester(ctx context.Context, c service.Call) (Requester, error) {
	ods, extension := c.Request().Header(headerOrganisation), c.Request().Header(headerExtension)
	if ods == "" {
		ods, extension = c.Caller().Organisation, ""
	}
	q, err := requesterForCaller(c.Caller(), ods, extension)
	if err != nil {
		return Requester{}, err
	}
	return s.permitted(ctx, c, q)
}
