package implants

import (
	"context"
	"strconv"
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

// carryImplants copies the records that were not entered in error. A copy keeps its GTIN, lot and serial number, which
// a recall needs.
func carryImplants(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	to := record.Subject(c.To)
	return service.UpdateEach(ctx, store, record.Subject(from), record.Implants, to,
		func(_ record.Reader, rec record.Record) (txn.Func, error) {
			if !implant(rec.Body).counts() {
				return nil, nil
			}
			resource, err := rest.Decode(rec.Body)
			if err != nil {
				return nil, err
			}
			id, err := alias.NewIDInSlot(c.Random("implant", rec.Key.Rest), resourceType, "", to)
			if err != nil {
				return nil, err
			}
			c.Rewrite(schema.R4, resource)
			resource.Set("id", fhir.NewString(id.ID))
			return func(tx *txn.Tx) error {
				key := keyOf(c.To, id.ID)
				if tx.Version(key) != 0 {
					return nil
				}
				tx.Put(record.Write{Key: keyOf(c.To, "")})
				putNextVersion(tx, key, resource)
				return alias.Add(tx, id, to)
			}, nil
		})
}

// releaseImplants gives each record that has approved values a new version.
func releaseImplants(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, record.Implants, under, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		if rec.Key.Rest == "" {
			return nil, nil
		}
		key := keyOf(n, strings.Clone(rec.Key.Rest))
		return func(tx *txn.Tx) error {
			current, _, err := tx.Get(key)
			if err != nil {
				return err
			}
			resource, err := rest.Decode(current.Body)
			if err == nil && approved.Apply(resource) {
				tx.Put(record.Write{Key: keyOf(n, "")})
				putNextVersion(tx, key, resource)
			}
			return err
		}, nil
	})
}

// retireImplants takes the originals out of recalls, which would otherwise count the former identity as a second,
// withheld patient with the same device. Their history keeps the earlier versions.
//
// Guard: the number's lock, which the caller reads, was written with the fence that rejects new records.
func retireImplants(tx *txn.Tx, _ time.Time) (more bool, err error) {
	const batchBytes = 256 << 10
	size := 0
	for rec, err := range tx.Untracked().Scan(tx.Subject(), record.Implants) {
		if err != nil {
			return false, err
		}
		if !implant(rec.Body).counts() {
			continue
		}
		if size >= batchBytes {
			return true, nil
		}
		resource, err := rest.Decode(rec.Body)
		if err != nil {
			return false, err
		}
		resource.Set("status", fhir.NewString(inError))
		putNextVersion(tx, keyOf(fhir.Number(tx.Subject()), strings.Clone(rec.Key.Rest)), resource)
		size += len(rec.Body)
	}
	return false, nil
}

// putNextVersion stores a resource without changing its meta.lastUpdated, which would date the change of identity.
func putNextVersion(tx *txn.Tx, key record.Key, resource *fhir.Value) {
	resource.Get("meta").Set("versionId", fhir.NewString(strconv.FormatUint(tx.NextVersion(key, tx.Version(key)), 10)))
	tx.Put(record.Write{Key: key, KeepHistory: true, Body: rest.CopyJSON(resource)})
}
