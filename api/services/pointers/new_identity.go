package pointers

import (
	"context"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carryPointers copies the pointers that clients have created. The document behind a pointer still names the former
// identity, so the copy's attachments are withheld with their URLs. A service that uses the Registrar creates the
// pointers to its own copies.
func carryPointers(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	to := record.Subject(c.To)
	return service.UpdateEach(ctx, store, record.Subject(from), record.Pointers, to,
		func(_ record.Reader, rec record.Record) (txn.Func, error) {
			a, err := decodeAttributes(rec.Attributes)
			if err != nil || a.attempt == (alias.Attempt{}) { // only the Registrar uses the zero attempt
				return nil, err
			}
			document, err := rest.Decode(rec.Body)
			if err != nil {
				return nil, err
			}
			producer := ID(rec.Key.Rest).Producer()
			id, err := NewID(c.Random("pointer", rec.Key.Rest), producer[:min(len(producer), maxIDBytes-1-uuidBytes)], to)
			if err != nil {
				return nil, err
			}
			c.Rewrite(schema.R4, document)
			document.Set("id", fhir.NewString(string(id)))
			seed := c.Hash("pointer attempt", rec.Key.Rest)
			a.attempt = alias.Attempt(seed[:])
			w := a.write(record.Write{Key: pointerKey(to, id), Version: a.attempt.Version(), Body: rest.CopyJSON(document)})
			return func(tx *txn.Tx) error {
				if tx.Version(w.Key) != 0 {
					return nil
				}
				tx.Put(w)
				return alias.AddAttempt(tx, id.name(), to, a.attempt)
			}, nil
		})
}

// releasePointers puts the approved values into the copies.
func releasePointers(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, record.Pointers, under, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		id := ID(strings.Clone(rec.Key.Rest))
		return func(tx *txn.Tx) error {
			p, found, err := load(tx, under, id)
			if err != nil || !found {
				return err
			}
			document, err := rest.Decode(p.record.Body)
			if err == nil && approved.Apply(document) {
				tx.Put(p.write(record.Write{Key: pointerKey(under, id), Body: rest.CopyJSON(document)}))
			}
			return err
		}, nil
	})
}

// retirePointers deletes the originals. The retrieval proxy would otherwise find both identities for a released URL.
//
// Guard: the number's lock, which the caller reads, was written with the fence that rejects new records.
func retirePointers(tx *txn.Tx, _ time.Time) (more bool, err error) {
	const batch = 100
	removed := 0
	for rec, err := range tx.Untracked().Scan(tx.Subject(), record.Pointers) {
		if err != nil || removed == batch {
			return err == nil, err
		}
		a, err := decodeAttributes(rec.Attributes)
		if err == nil {
			rec.Key = pointerKey(tx.Subject(), ID(strings.Clone(rec.Key.Rest)))
			err = remove(tx, storedPointer{a, rec})
		}
		if err != nil {
			return false, err
		}
		removed++
	}
	return false, nil
}
