package implants

import (
	"cmp"
	"context"
	"maps"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// maxRecords limits a patient's records, including those entered in error.
const maxRecords = 500

// maxRestoredBytes limits a record together with the hidden elements that updates have kept.
const maxRestoredBytes = 128 << 10

// change is a valid POST or PUT.
type change struct {
	key      record.Key
	resource *fhir.Value
	// replaces is the version that a PUT names, or 0 for a POST.
	replaces uint64
	patient  people.Patient
	// known holds the records that were read when the patient was resolved.
	known implantSet
	order *ordering.Change
}

// CreateImplant implements vertebrav1.ImplantsServer.
func (s *server) CreateImplant(ctx context.Context, r *vertebrav1.CreateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "CreateImplant", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		resource, n, err := parse(op.Body.Data, s.env.Now(), active, removed)
		if err != nil {
			return none, err
		}
		request := c.Request().ID(op.Body.Data)
		return ordering.Run(ctx, s.env, c, request, func(order *ordering.Change) (fhir.Response, error) {
			ch := change{resource: resource, known: implantSet{}, order: order}
			if ch.patient, err = rest.Resolve(ctx, c.Store().View, c.Caller(), n, order.Visit(ch.known.add)); err != nil {
				return none, err
			}
			id, err := alias.NewIDInSlot(s.env.Random, resourceType, "", record.Subject(n))
			if err != nil {
				return none, err
			}
			ch.key = keyOf(n, id.ID)
			return s.write(ctx, c, ch, request)
		})
	})
}

// UpdateImplant implements vertebrav1.ImplantsServer.
func (s *server) UpdateImplant(ctx context.Context, r *vertebrav1.UpdateResourceRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "UpdateImplant", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (none fhir.Response, err error) {
		id, view := r.GetId(), c.Store().View
		resource, named, err := parse(op.Body.Data, s.env.Now(), active, removed, inError)
		version, badVersion := rest.IfMatch(c.Request())
		if err = cmp.Or(err, badVersion); err != nil {
			return none, err
		}
		n, err := rest.Locate(ctx, view, alias.Name{Kind: resourceType, ID: id})
		if err != nil {
			return none, err
		}
		request := c.Request().ResourceID(id, op.Body.Data)
		return ordering.Run(ctx, s.env, c, request, func(order *ordering.Change) (fhir.Response, error) {
			ch := change{key: keyOf(n, id), resource: resource, replaces: version, known: implantSet{}, order: order}
			samePatient := false
			ch.patient, err = rest.Resolve(ctx, view, c.Caller(), n, order.Visit(func(r record.Reader, h people.Holder) error {
				samePatient = samePatient || h.Number == named
				return ch.known.add(r, h)
			}))
			switch {
			case err != nil:
				return none, err
			case cmp.Or(resource.Get("id").Str(), id) != id:
				return none, invalid("id", "differs from the ID in the URL")
			case !samePatient:
				return none, invalid("subject", "cannot change")
			}
			if err := ch.restoreHidden(c.Caller()); err != nil {
				return none, err
			}
			return s.write(ctx, c, ch, request)
		})
	})
}

// restoreHidden gives the new version what a read of the version that it replaces hides from the caller.
func (ch *change) restoreHidden(caller access.Caller) error {
	old, hidden := ch.known[ch.key.Rest], ch.patient.Restrictions.ReadBy(caller)
	if hidden == nil || old.Version != ch.replaces { // store rejects the latter
		return nil
	}
	stored, err := rest.Decode(old.Body)
	if err != nil {
		return err
	}
	// A read shows the surviving number, and write sets the record's own again.
	stored.Get("subject").Get("identifier").Set("value", ch.resource.Get("subject").Get("identifier").Get("value"))
	ch.resource = implantRule.Restore(hidden, stored, ch.resource)
	return rest.CheckSize(ch.resource.JSON(), maxRestoredBytes)
}

// write stores a change and responds with the record.
func (s *server) write(ctx context.Context, c service.Call, ch change, request record.RequestID) (fhir.Response, error) {
	ch.resource.Delete("source")
	if organisation := rest.OrganisationOf(c.Caller()); organisation != "" {
		ch.resource.Set("source", rest.Reference(rest.OrganisationSystem, organisation))
	}
	ch.resource.Get("subject").Get("identifier").Set("value", fhir.NewString(string(ch.key.Subject)))
	now := s.env.Now()
	outcome := record.Outcome{Status: 200, Subject: ch.key.Subject, Note: []byte(ch.key.Rest)}
	if ch.replaces == 0 {
		outcome.Status = 201
	}
	respond := func(o record.Outcome, stored []byte) (response fhir.Response, err error) {
		response.Status, response.Version = int(o.Status), o.Version
		if o.Status == 201 {
			response.Header = map[string]string{"Location": s.url(string(o.Note))}
		}
		response.Body, err = show(stored, ch.patient, c.Caller())
		return response, err
	}
	return ch.order.Write(ctx, fhir.Number(ch.key.Subject), func(tx *txn.Tx) (fhir.Response, error) {
		outcome.Version = tx.NextVersion(ch.key, ch.replaces)
		rest.Stamp(ch.resource, ch.key.Rest, outcome.Version, now)
		body := ch.resource.JSON()
		if err := ch.store(tx, body); err != nil {
			return fhir.Response{}, err
		}
		tx.SetOutcome(request, outcome)
		return respond(outcome, body)
	}, func(r record.Reader, o record.Outcome) (fhir.Response, error) {
		stored, err := rest.Version(r, keyOf(fhir.Number(o.Subject), string(o.Note)), o.Version)
		if err != nil {
			return fhir.Response{}, err
		}
		return respond(o, stored)
	})
}

// store checks a new version against the patient's records, and writes it.
func (ch change) store(tx *txn.Tx, next implant) error {
	n, id, all := fhir.Number(ch.key.Subject), ch.key.Rest, maps.Clone(ch.known)
	tx.Put(record.Write{Key: keyOf(n, "")}) // Guard: all changes under one number conflict.
	if err := all.add(tx.Untracked(), people.Holder{Number: n}); err != nil {
		return err
	}
	old, exists := all[id]
	switch {
	case exists && implant(old.Body).gtin() != next.gtin():
		return rest.Invalid("Device.udiCarrier[0].deviceIdentifier cannot change")
	case old.Version != ch.replaces:
		return rest.Stale()
	case !exists && len(all) >= maxRecords:
		return rest.TooMany(maxRecords, "implants for a patient")
	}
	for otherID, other := range all {
		if otherID != id && next.duplicates(other.Body) {
			return rest.Error(409, "duplicate", "The patient has an active record with this GTIN and serial number")
		}
	}
	tx.Put(record.Write{Key: ch.key, KeepHistory: true, Body: next})
	if exists {
		return nil
	}
	return alias.Add(tx, alias.Name{Kind: resourceType, ID: id}, ch.key.Subject)
}
