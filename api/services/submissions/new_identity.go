package submissions

import (
	"bytes"
	"context"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carryActivities copies a patient's resources. Each copy has a new identifier, by which its provider replaces or
// deletes it. As for a line, the owner is written before the resource.
func carryActivities(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	former, to := record.Subject(from), record.Subject(c.To)
	var claims updateBatch
	err := store.View(ctx, former, func(r record.Reader) error {
		for rec, err := range r.Scan(former, record.Activities) {
			if err != nil {
				return err
			}
			kind, _, _ := strings.Cut(string(rec.Attributes), "\x00")
			_, key := identify(identifierOfCopy(c, rec))
			claims.add(key.Subject, 0, func(tx *txn.Tx) error {
				if tx.Version(key) == 0 { // no line has the hash zero, so any line replaces the copy
					owners.Put(tx, key, owner{state: 1, person: c.To, content: content{kind: kind}})
				}
				return nil
			})
		}
		return nil
	})
	if err != nil || claims.updates == nil {
		return err
	}
	if err := store.UpdateMany(ctx, claims.updates); err != nil {
		return err
	}
	return service.UpdateEach(ctx, store, former, record.Activities, to, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		resource, err := rest.Decode(rec.Body)
		if err != nil {
			return nil, err
		}
		organisation, system, value := identifierOfCopy(c, rec)
		id, _ := identify(organisation, system, value)
		c.Rewrite(schema.R4, resource)
		replaceLocalIDs(c, resource)
		resource.Set("id", fhir.NewString(id))
		resource.Get("identifier").At(0).Set("value", fhir.NewString(value))
		write := record.Write{
			Key: record.Key{Subject: to, Table: record.Activities, Rest: id}, Version: 1,
			Attributes: bytes.Clone(rec.Attributes), Body: rest.CopyJSON(resource),
		}
		return func(tx *txn.Tx) error {
			if tx.Version(write.Key) == 0 && tx.Version(record.Key{Subject: to, Table: record.ActivityOwners, Rest: id}) == 0 {
				tx.Put(write)
			}
			return nil
		}, nil
	})
}

// identifierOfCopy returns the arguments of identify for the copy of a stored resource.
func identifierOfCopy(c *carry.Carrier, rec record.Record) (organisation, system, value string) {
	organisation, system, _ = identifierOf(rec)
	return organisation, system, c.UUID(rec.Key.Rest)
}

// replaceLocalIDs replaces the provider's own IDs in references to the patient's other records.
func replaceLocalIDs(c *carry.Carrier, v *fhir.Value) {
	if reference := v.Get("reference"); clinicalReference.MatchString(reference.Str()) {
		if kind, id, _ := strings.Cut(reference.Text, "/"); kind != "Medication" && id != string(c.To) && !fhir.IsUUID(id) {
			reference.Text = kind + "/" + c.UUID(id)
		}
	}
	for _, item := range v.Items {
		replaceLocalIDs(c, item)
	}
	for _, p := range v.Properties {
		replaceLocalIDs(c, p.Value)
	}
}

// releaseActivities puts approved values into a patient's resources. A resource keeps its version, which is the state
// of its owner, so a guard record makes concurrent releases conflict.
func releaseActivities(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, record.Activities, under, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		key := record.Key{Subject: under, Table: record.Activities, Rest: strings.Clone(rec.Key.Rest)}
		return func(tx *txn.Tx) error {
			current, found, err := tx.Get(key)
			if err != nil || !found {
				return err
			}
			resource, err := rest.Decode(current.Body)
			if err == nil && approved.Apply(resource) {
				tx.Put(record.Write{Key: record.Key{Subject: under, Table: record.ActivityOwners}})
				tx.Put(record.Write{
					Key: key, Version: current.Version, Attributes: bytes.Clone(current.Attributes), Body: rest.CopyJSON(resource),
				})
			}
			return err
		}, nil
	})
}

// retireActivities deletes the originals. A recall would count them a second time, and an opt-out under the new number
// could not erase those that are for research only.
//
// Guard: the number's lock, which the caller reads, was written with the fence that rejects new records.
func retireActivities(tx *txn.Tx, _ time.Time) (more bool, err error) {
	count := 0
	for rec, err := range tx.Untracked().Scan(tx.Subject(), record.Activities) {
		if err != nil {
			return false, err
		}
		if count++; count > erasureBatch {
			return true, nil
		}
		id := strings.Clone(rec.Key.Rest)
		tx.Delete(record.Key{Subject: tx.Subject(), Table: record.Activities, Rest: id})
		tx.Put(record.Write{Key: record.Key{Subject: tx.Subject(), Table: record.ActivityOwners, Rest: id}, Version: rec.Version})
	}
	return false, nil
}
