package results

import (
	"context"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carryResults copies the current version of each result. A copy keeps its times, so its embargo and its place in a
// search do not change.
func carryResults(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	to := record.Subject(c.To)
	return service.UpdateEach(ctx, store, record.Subject(from), results.ID, to,
		func(r record.Reader, rec record.Record) (txn.Func, error) {
			if rec.Key.Rest < firstID {
				return nil, nil
			}
			res, err := results.Value(rec)
			if err != nil {
				return nil, err
			}
			res, filed := res.inRecord()
			if !filed {
				return nil, nil
			}
			bundle, err := res.parsedDocument(r, nil)
			if err != nil {
				return nil, err
			}
			id, err := alias.NewIDInSlot(c.Random("result", res.ID), aliasKind, "", to)
			if err != nil {
				return nil, err
			}
			c.Rewrite(schema.R4, bundle)
			res.ID, res.Number, res.Version = id.ID, c.To, 1
			u := upload{document: document{bundle: bundle, requester: res.Requester}, lineage: sender.Lineage{Own: res.Sender}}
			return func(tx *txn.Tx) error {
				if tx.Version(results.Key(to, res.ID)) != 0 {
					return nil
				}
				u.link(tx, res.ID)
				tx.Put(record.Write{Key: results.Key(to, "")})
				res.putCopy(tx, bundle)
				return alias.Add(tx, id, to)
			}, nil
		})
}

// releaseResults stores each document that has approved values as its next version, without sending it again.
func releaseResults(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, results.ID, under, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		if rec.Key.Rest < firstID {
			return nil, nil
		}
		key := results.Key(under, strings.Clone(rec.Key.Rest))
		return func(tx *txn.Tx) error {
			res, _, err := results.Get(tx, key)
			if err != nil {
				return err
			}
			bundle, err := res.parsedDocument(tx.Untracked(), nil)
			if err == nil && approved.Apply(bundle) {
				res.Version = tx.NextVersion(key, res.Version)
				res.putCopy(tx, bundle)
			}
			return err
		}, nil
	})
}

// putCopy stores a rewritten document as the result's version.
func (res result) putCopy(tx *txn.Tx, bundle *fhir.Value) {
	bundle = bundle.Clone()
	rest.Stamp(bundle, res.ID, res.Version, res.Last)
	tx.BlindWrite(record.Write{Key: res.documentKey(), Version: 1, Body: rest.CopyJSON(bundle)})
	res.describe(document{bundle: bundle, requester: res.Requester})
	results.Put(tx, results.Key(tx.Subject(), res.ID), res)
}
