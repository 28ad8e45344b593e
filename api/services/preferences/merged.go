package preferences

import (
	"context"
	"encoding/json"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// sharedUpdate is an update as it applies under a number that does not hold its Consent.
type sharedUpdate struct {
	SentFor  fhir.Number     `json:"sentFor"`
	OptedOut bool            `json:"optedOut,omitempty"`
	Resource json.RawMessage `json:"resource"`
	// NewID is used if the number has no Consent.
	NewID ID `json:"newID"`
	// Replaces is the time of the Consent that the request read under the number, or 0. A later decision stays.
	Replaces int64 `json:"replaces"`
}

const updateStep ordering.Kind[sharedUpdate] = "preferences/update"

// shareUpdate applies an updateStep.
func shareUpdate(tx *txn.Tx, shared sharedUpdate, now time.Time) error {
	resource, err := rest.Decode(shared.Resource)
	if err != nil {
		return err
	}
	u := Update{form: form{person: shared.SentFor, optedOut: shared.OptedOut, resource: resource}}
	if u.Shares() {
		return endOptOut(tx, u, shared.Replaces, now)
	}
	return addOptOut(tx, u, shared.NewID, shared.Replaces, now)
}

// update changes a Consent. Sharing ends the opt-outs under all of the patient's numbers. An opt-out is also stored under
// the number that it was sent for, so that it survives an unmerge.
func (s *server) update(ctx context.Context, c service.Call, ch *ordering.Change, u Update,
	request record.RequestID) (fhir.Response, error) {
	var owner fhir.Number
	var latest int64
	err := ch.Each(ctx, u.person, func(r record.Reader, of people.Holder) error {
		u.numbers = append(u.numbers, of.Number)
		if of.Into == "" {
			u.hidden = of.Restrictions.For(c.Caller())
		}
		rec, _, err := r.Get(consentKey(record.Subject(of.Number)))
		switch optedOut, id, _ := attributesOf(rec); { // an absent Consent has no attributes
		case err != nil:
		case id == u.id:
			owner = of.Number
		case optedOut != u.optedOut && (u.Shares() || of.Number == u.person):
			shared := sharedUpdate{SentFor: u.person, OptedOut: u.optedOut, Resource: u.resource.JSON(), Replaces: rec.Time}
			shared.NewID, err = NewID(s.env.Random, record.Subject(of.Number))
			ch.Steps, latest = append(ch.Steps, updateStep.Under(of.Number, shared)), max(latest, rec.Time)
		}
		return err
	})
	if err != nil {
		return fhir.Response{}, err
	}
	change := func(tx *txn.Tx) (fhir.Response, error) { return Change(tx, u, request, s.env.Now()) }
	if owner == "" { // the transaction rejects the ID, unless this is a retry
		ch.Steps = nil
		return c.Write(ctx, u.Subject(), request, change, Replay)
	}
	if err := ch.Claim(ctx, owner); err != nil {
		return fhir.Response{}, err
	}
	return c.Write(ctx, u.Subject(), request, ch.Deciding(change), func(r record.Reader, o record.Outcome) (fhir.Response, error) {
		written, err := versionOf(r, consentKey(o.Subject), o.Version)
		if err != nil || latest > written.Time { // a retry must not undo a later decision
			ch.Steps = nil
		}
		return Replay(r, o)
	})
}
