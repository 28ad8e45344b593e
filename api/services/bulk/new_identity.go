package bulk

import (
	"context"
	"encoding/hex"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carryInvitations copies a patient's invitations, so that the interval until the next one keeps running. A copy names
// no application: repeating the round would otherwise list it, with the new contact details, to the application that
// received the original.
func carryInvitations(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	to := record.Subject(c.To)
	return service.UpdateEach(ctx, store, record.Subject(from), record.Communications, to,
		func(_ record.Reader, rec record.Record) (txn.Func, error) {
			if len(rec.Body) == 0 { // the guard of a category
				return nil, nil
			}
			invitation, err := rest.Decode(rec.Body)
			if err != nil {
				return nil, err
			}
			id := c.Hash("invitation", invitation.Get("id").Str())
			invitation.Set("id", fhir.NewString(hex.EncodeToString(id[:16])))
			invitation.Set("subject", fhir.Object("reference", "Patient/"+string(c.To)))
			if round := invitation.Get("identifier").At(0).Get("value"); round != nil {
				round.Text = c.Label("round of invitations", round.Text)
			}
			key := record.Key{Subject: to, Table: record.Communications, Rest: strings.Clone(rec.Key.Rest)}
			return func(tx *txn.Tx) error {
				if tx.Version(key) == 0 {
					tx.Put(record.Write{Key: key, Body: invitation.JSON()})
				}
				return nil
			}, nil
		})
}

// releaseInvitations puts the approved names of rounds into the copies.
func releaseInvitations(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, record.Communications, under,
		func(_ record.Reader, rec record.Record) (txn.Func, error) {
			if len(rec.Body) == 0 {
				return nil, nil
			}
			invitation, err := rest.Decode(rec.Body)
			if err != nil || !approved.Apply(invitation) {
				return nil, err
			}
			key, version := record.Key{Subject: under, Table: rec.Key.Table, Rest: strings.Clone(rec.Key.Rest)}, rec.Version
			return func(tx *txn.Tx) error {
				if tx.Version(key) == version {
					tx.Put(record.Write{Key: key, Body: invitation.JSON()})
				}
				return nil
			}, nil
		})
}
