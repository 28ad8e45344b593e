package immunisations

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	fhirvalidate "vertebra/api/fhir/validate"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const prefix = "/immunisation-fhir-api/FHIR/R4"

// Config configures the service.
type Config struct {
	// Index has the former names of patients.
	Index matching.Index
}

// New returns the immunisation service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, index: c.Index}
	kind := s.recordKind()
	return service.Module{
		Name:    "immunisations",
		Records: recordTypes(kind),
		API: service.API{
			Prefix: prefix, ContentTypes: []string{"application/fhir+json", "application/json"},
			Proto: service.Bind[vertebrav1.ImmunisationsServer](s,
				vertebrav1.RegisterImmunisationsServer, vertebrav1.RegisterImmunisationsHandlerServer),
		},
		Access: service.Access{Policy: policy()},
		Errors: service.ErrorFormat{Codes: fhir.SpineCodes, Translate: translate},
		Hooks: service.Hooks{
			Tasks:     map[record.Table]service.Task{record.Immunisations: s.retryMove},
			OnPublish: s.onPublish, Admin: s.adminCalls(),
		},
	}
}

type server struct {
	vertebrav1.UnsafeImmunisationsServer
	env   *service.Env
	index matching.Index
}

func (s *server) url(id string) string {
	return s.env.Server.BaseURL() + prefix + "/Immunization/" + id
}

var idForm = regexp.MustCompile(`^[A-Za-z0-9\-.]{1,64}$`)

func checkID(id string) error {
	if idForm.MatchString(id) {
		return nil
	}
	return invalid("Validation errors: the provided event ID is either missing or not in the expected format.")
}

// locate returns the subject that an alias leads to, or "".
func (s *server) locate(ctx context.Context, c service.Call, name alias.Name) (n fhir.Number, err error) {
	err = c.View(ctx, name.Subject(), func(r record.Reader) error {
		found, _, err := alias.Locate(r, name)
		n = fhir.Number(found.Person)
		return err
	})
	return n, err
}

// changeRecord calls do with a change to the record of an id. If the record moves to its patient meanwhile, it calls
// do once more; a record moves only once.
func (s *server) changeRecord(ctx context.Context, c service.Call, id string, body []byte, do func(*change) (fhir.Response, error)) (resp fhir.Response, err error) {
	for range 2 {
		var ch *change
		if ch, err = s.beginOn(ctx, c, id, body); err != nil {
			break
		}
		if resp, err = do(ch); !errors.Is(err, errMoved) {
			break
		}
	}
	return resp, err
}

// beginOn prepares a change to the record with the given ID.
func (s *server) beginOn(ctx context.Context, c service.Call, id string, body []byte) (*change, error) {
	n, err := s.locate(ctx, c, idName(id))
	switch {
	case err != nil:
		return nil, err
	case n == "":
		return nil, notFound(id)
	}
	subject, err := s.follow(ctx, c.Store(), vaccinations.Key(record.Subject(n), id))
	if err != nil {
		return nil, err
	}
	ch, err := s.begin(ctx, c, fhir.Number(subject), c.Request().ResourceID(id, body))
	if err == nil && (ch.holder.Security == people.VeryRestricted || ch.holder.Restrictions.OfFormerIdentity()) {
		err = notFound(id)
	}
	return ch, err
}

// validated validates a resource against the cluster's vaccine types and time.
func (s *server) validated(ctx context.Context, resource *fhir.Value) (draft, error) {
	types, err := s.types(ctx, typesAge)
	if err != nil {
		return draft{}, err
	}
	return validate(resource, types, s.env.Now())
}

// checkOwner rejects a draft whose Patient is not the owner of its NHS number, or returns the sandbox's warning. If
// that owner is very restricted, it reports that the draft must be withheld instead. The guesses need no limit, because
// no read shows such a patient's vaccinations.
func (s *server) checkOwner(ctx context.Context, d draft) (withhold bool, warning string, err error) {
	for _, contained := range d.resource.Get("contained").List() {
		if contained.Get("resourceType").Str() == "Patient" {
			ownership, warning, err := matching.OwnerCheck{Env: s.env, Index: s.index}.Check(ctx, d.person, contained)
			return ownership.Another, warning, err
		}
	}
	return false, "", nil
}

// CreateImmunization implements vertebrav1.ImmunisationsServer.
func (s *server) CreateImmunization(ctx context.Context, r *vertebrav1.CreateImmunizationRequest) (*httpbody.HttpBody, error) {
	create := service.Operation{Name: "CreateImmunization", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, create, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		may, body := permissionsOf(c.Caller(), true), r.GetBody().GetData()
		if len(may) == 0 {
			return fhir.Response{}, noPermissions()
		}
		resource, err := parse(body)
		if err != nil {
			return fhir.Response{}, err
		}
		if resource.Get("id") != nil {
			return fhir.Response{}, newIssue(400, "invariant", "id field must not be present for CREATE operation")
		}
		d, err := s.validated(ctx, resource)
		if err != nil {
			return fhir.Response{}, err
		}
		if !may.allow("C", d.vaccine) {
			return fhir.Response{}, forbiddenType()
		}
		ch, err := s.begin(ctx, c, d.subject(), c.Request().ID(body))
		if err != nil {
			return fhir.Response{}, err
		}
		var warning string
		ch.withholds, warning, err = s.checkOwner(ctx, d)
		if err != nil {
			return fhir.Response{}, err
		}
		resp, err := ch.place(ctx, d, 201, nil)
		return fhirvalidate.Warn(resp, warning), err
	})
}

// ReadImmunization implements vertebrav1.ImmunisationsServer.
func (s *server) ReadImmunization(ctx context.Context, r *vertebrav1.ImmunizationRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "ReadImmunization"}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		id, may := r.GetId(), permissionsOf(c.Caller(), false)
		if err := checkID(id); err != nil {
			return fhir.Response{}, err
		}
		if len(may) == 0 {
			return fhir.Response{}, noPermissions()
		}
		found, to, err := s.readOne(ctx, c, idName(id), "R", func(r record.Reader, person record.Subject) (vaccination, error) {
			return load(r, vaccinations.Key(person, id))
		})
		switch {
		case err != nil:
			return fhir.Response{}, err
		case !found.current():
			return fhir.Response{}, notFound(id)
		}
		resource, err := found.show(to)
		if err != nil {
			return fhir.Response{}, err
		}
		resp := s.response(record.Outcome{Status: 200, Version: found.version})
		resp.Body = resource.JSON()
		return resp, nil
	})
}

// UpdateImmunization implements vertebrav1.ImmunisationsServer.
func (s *server) UpdateImmunization(ctx context.Context, r *vertebrav1.UpdateImmunizationRequest) (*httpbody.HttpBody, error) {
	update := service.Operation{Name: "UpdateImmunization", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, update, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		id, may, body := r.GetId(), permissionsOf(c.Caller(), true), r.GetBody().GetData()
		tag := c.Request().Header("E-Tag")
		if tag == "" {
			tag = strings.Trim(strings.TrimPrefix(c.Request().Header("If-Match"), "W/"), `"`)
		}
		version, unreadable := strconv.ParseUint(tag, 10, 64)
		resource, malformed := parse(body)
		switch {
		case len(may) == 0:
			return fhir.Response{}, noPermissions()
		case tag == "":
			return fhir.Response{}, invariant("Immunization resource version not specified in the request headers")
		case checkID(id) != nil:
			return fhir.Response{}, checkID(id)
		case unreadable != nil || version == 0:
			return fhir.Response{}, invariant("Immunization resource version:" + fhir.Truncate(tag) + " in the request headers is invalid.")
		case malformed != nil:
			return fhir.Response{}, malformed
		case resource.Get("id").Str() != id:
			return fhir.Response{}, invariant("The provided immunization id:" + id + " doesn't match with the content of the request body")
		}
		d, err := s.validated(ctx, resource)
		if err != nil {
			return fhir.Response{}, err
		}
		var warning string
		resp, err := s.changeRecord(ctx, c, id, body, func(ch *change) (_ fhir.Response, err error) {
			if ch.withholds, warning, err = s.checkOwner(ctx, d); err != nil {
				return fhir.Response{}, err
			}
			ch.restores = ch.holder.Restrictions != nil
			d := ch.renumbered(d)
			check := func(old vaccination) error { return checkUpdate(old, d, version, may) }
			if !isPlaceholder(ch.person) || d.person == "" {
				return ch.update(ctx, id, d, check)
			}
			if err := ch.prepareMove(ctx, d.person); err != nil {
				return fhir.Response{}, err
			}
			resp, err := ch.update(ctx, id, d, check)
			if err != nil {
				return resp, err
			}
			under, err := s.follow(ctx, c.Store(), vaccinations.Key(ch.person, id))
			if err == nil && isPlaceholder(under) { // the move was undone
				err = invalidatedNumber()
			}
			return resp, err
		})
		return fhirvalidate.Warn(resp, warning), err
	})
}

// update replaces the record of an id with a draft, and restores the record if it is deleted.
func (ch *change) update(ctx context.Context, id string, d draft, check func(old vaccination) error) (fhir.Response, error) {
	replace := func(tx *txn.Tx) error {
		old, err := load(tx, vaccinations.Key(ch.person, id))
		switch {
		case err != nil:
			return err
		case old.owner != "":
			return errMoved
		}
		if err := check(old); err != nil {
			return err
		}
		if old.deleted {
			return errNotCurrent
		}
		return ch.write(tx, old, &d, 200)
	}
	resp, err := ch.transact(ctx, replace)
	if !errors.Is(err, errNotCurrent) {
		return resp, err
	}
	resp, err = ch.place(ctx, d, 200, check)
	if taken := (duplicate{}); errors.As(err, &taken) && taken.person == ch.person { // another request may have restored it
		if resp, err = ch.transact(ctx, replace); errors.Is(err, errNotCurrent) {
			err = taken
		}
	}
	return resp, err
}

// checkUpdate checks the draft of a PUT against the record that it replaces, in the same order as the public API.
func checkUpdate(old vaccination, d draft, version uint64, may permissions) error {
	resource, err := old.resource()
	if err != nil {
		return err
	}
	const differs = " doesn't match with the stored content"
	switch was, is := identifierOf(resource), identifierOf(d.resource); {
	case !may.allow("U", old.vaccine) || !may.allow("U", d.vaccine):
		return forbiddenType()
	case was.system != is.system && was.value != is.value:
		return invariant("identifier[0].system and identifier[0].value" + differs)
	case was.system != is.system:
		return invariant("identifier[0].system" + differs)
	case was.value != is.value:
		return invariant("identifier[0].value" + differs)
	case !isPlaceholder(old.record.Key.Subject) && old.record.Key.Subject != record.Subject(d.person):
		return invariant(patientPath + ".identifier[0].value" + differs)
	case old.deleted:
	case old.version > version:
		return invariant("The requested immunization resource " + old.id() + " has changed since the last retrieve.")
	case old.version < version:
		return invariant("The requested immunization resource " + old.id() + " version is inconsistent with the existing version.")
	}
	return nil
}

// DeleteImmunization implements vertebrav1.ImmunisationsServer.
func (s *server) DeleteImmunization(ctx context.Context, r *vertebrav1.ImmunizationRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "DeleteImmunization", Writes: true}, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		id, may := r.GetId(), permissionsOf(c.Caller(), true)
		if err := checkID(id); err != nil {
			return fhir.Response{}, err
		}
		if len(may) == 0 {
			return fhir.Response{}, noPermissions()
		}
		return s.changeRecord(ctx, c, id, nil, func(ch *change) (fhir.Response, error) {
			return ch.remove(ctx, func(tx *txn.Tx) (vaccination, error) {
				old, err := load(tx, vaccinations.Key(ch.person, id))
				switch {
				case err != nil:
					return vaccination{}, err
				case old.owner != "":
					return vaccination{}, errMoved
				case !old.current():
					return vaccination{}, notFound(id)
				case !may.allow("D", old.vaccine):
					return vaccination{}, forbiddenType()
				}
				// A message from this second may follow the request, because its time need not have a fraction.
				at := s.env.Now().Truncate(time.Second).Add(-time.Nanosecond)
				suppliers := []string{old.supplier}
				if performer := performerOf(old.record.Body); performer != "" {
					suppliers = append(suppliers, sender.OfOrganisation(performer))
				}
				return old, ch.noteWithdrawal(tx, withdrawal{old.identifier, at}, suppliers...)
			})
		})
	})
}
