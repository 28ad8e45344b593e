package proxies

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// CreateProxyRole implements vertebrav1.ProxiesServer.
func (s *server) CreateProxyRole(ctx context.Context, r *vertebrav1.ProxiesBodyRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "CreateProxyRole", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		p, err := parseConsent(op.Body.Data)
		if err != nil {
			return fhir.Response{}, err
		}
		return s.create(ctx, c, p, c.Request().ID(op.Body.Data), func(id string) fhir.Response {
			return acknowledge(201, "", "The proxy role was created", "/Consent/"+id)
		})
	})
}

// create stores a new role, with its request if it has one. respond builds the response from the role's ID.
func (s *server) create(ctx context.Context, c service.Call, p proposal, request record.RequestID,
	respond func(id string) fhir.Response) (fhir.Response, error) {
	patient, proxy, err := loadPair(ctx, c.Store().View, p.patient, p.proxy)
	if err != nil {
		return fhir.Response{}, err
	}
	if p.request != nil && !isAuthor(c.Caller(), p.author, patient, proxy) {
		return fhir.Response{}, forbidden("The caller must be the source of the request, and its patient or proxy")
	}
	subject := record.Subject(p.patient) // even a merged number, so that an unmerge takes the role along
	name, err := alias.NewIDInSlot(s.env.Random, aliasKind, "", subject)
	if err != nil {
		return fhir.Response{}, err
	}
	created := role{key: roleTable.Key(subject, name.ID), consent: p.consent, url: s.url("Consent/" + name.ID)}
	return c.Write(ctx, subject, request, func(tx *txn.Tx) (fhir.Response, error) {
		patient, err := patient.reread(tx)
		if err == nil {
			err = p.admit(c.Caller(), patient, proxy, s.env.Now())
		}
		if err == nil {
			err = alias.Add(tx, name, subject)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		tx.Put(record.Write{Key: guardKey(subject)})
		if p.request != nil {
			tx.Put(record.Write{Key: created.requestKey(), Body: p.request.JSON()})
		}
		tx.SetOutcome(request, record.Outcome{Status: 201, Subject: subject, Note: []byte(name.ID)})
		return respond(name.ID), created.save(tx, patient, proxy, s.env.Now())
	}, func(_ record.Reader, o record.Outcome) (fhir.Response, error) { return respond(string(o.Note)), nil })
}

// admit checks a new role against the records of its two people. The caller's practice is checked after the patient,
// so that the response does not reveal the practice of a restricted one.
func (p proposal) admit(c access.Caller, patient, proxy person, now time.Time) error {
	if err := checkPair(role{consent: p.consent}, patient, proxy, now); err != nil {
		return err
	}
	if p.request == nil && !mayGrant(c, patient, now) {
		return notGrantor()
	}
	if err := checkUnique(patient, proxy, ""); err != nil {
		return err
	}
	ofPair := 0
	for _, r := range patient.roles {
		if proxy.has(r.proxy()) {
			ofPair++
		}
	}
	switch {
	case p.request != nil && (len(patient.roles) >= requestLimit || ofPair >= pairRequestLimit):
		return tooCostly("No more requests are accepted. Ask the patient's practice to grant the role").
			WithDetail(fmt.Sprintf("the limit for a request is %d roles of the patient, and %d with the same proxy",
				requestLimit, pairRequestLimit))
	case len(patient.roles) >= maxRoles:
		return tooCostly(fmt.Sprintf("A patient may have at most %d roles and requests", maxRoles))
	}
	return nil
}

// PatchProxyRole implements vertebrav1.ProxiesServer.
func (s *server) PatchProxyRole(ctx context.Context, r *vertebrav1.PatchProxyRoleRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "PatchProxyRole", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		if err := checkID(r.GetId()); err != nil {
			return fhir.Response{}, err
		}
		p, err := parsePatch(op.Body.Data)
		if err != nil {
			return fhir.Response{}, err
		}
		return s.patch(ctx, c, r.GetId(), p, op.Body.Data)
	})
}

// patch applies a patch to the role with an ID. The hidden role of a restricted patient can still be ended, but the
// response is 404 whether or not that succeeds: any other would show whether the caller is the patient's practice.
func (s *server) patch(ctx context.Context, c service.Call, id string, p patch, body []byte) (fhir.Response, error) {
	absent := invalid(404, "RESOURCE_NOT_FOUND", "There is no such proxy role")
	found, err := findRole(ctx, c.Store().View, id)
	if err != nil {
		return fhir.Response{}, err
	}
	if found.consent == nil {
		return fhir.Response{}, absent
	}
	c.Request().OnBehalfOf(c.Caller().Organisation + c.Caller().Patient)
	request := c.Request().ResourceID(found.id(), body)
	response, visible := acknowledge(200, "", "The proxy role was changed", ""), found.patient.visible()
	result, err := c.Write(ctx, found.key.Subject, request, func(tx *txn.Tx) (fhir.Response, error) {
		patient, err := found.patient.reread(tx)
		if err != nil {
			return fhir.Response{}, err
		}
		if visible = patient.visible(); !visible && !p.ends() {
			return fhir.Response{}, absent
		}
		now := s.env.Now()
		current, err := getRole(tx, found.key)
		if err == nil {
			err = p.authorise(c.Caller(), patient, found.performer, now)
		}
		if err == nil {
			err = p.change(current, patient, found.performer, now)
		}
		if !visible && service.Is[*fhir.Issue](err) {
			err = absent
		}
		if err != nil {
			return fhir.Response{}, err
		}
		tx.SetOutcome(request, record.Outcome{Status: 200, Subject: tx.Subject()})
		return response, current.save(tx, patient, found.performer, now)
	}, func(record.Reader, record.Outcome) (fhir.Response, error) { return response, nil })
	if err == nil && !visible {
		return fhir.Response{}, absent
	}
	return result, err
}

// authorise returns an error unless the caller may apply the patch to a role of the two people.
func (p patch) authorise(c access.Caller, patient, proxy person, now time.Time) error {
	switch {
	case mayGrant(c, patient, now):
		return nil
	case !patient.isCaller(c) && !proxy.isCaller(c):
		return notGrantor()
	case !p.onlyRevokes():
		return forbidden("The patient and the proxy may only make a role inactive")
	}
	return nil
}

func (s *server) url(path string) string { return s.env.Server.BaseURL() + prefix + "/" + path }
