package immunisations

import (
	"context"
	"fmt"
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

// carryVaccinations copies the vaccinations in the patient's record, without a signal. A copy keeps its supplier and
// lot.
func carryVaccinations(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	to := record.Subject(c.To)
	return service.UpdateEach(ctx, store, record.Subject(from), record.Immunisations, to,
		func(r record.Reader, rec record.Record) (txn.Func, error) {
			next, err := decodeFiled(r, rec)
			if err != nil || next.deleted {
				return nil, err
			}
			resource, err := rest.Decode(next.record.Body)
			if err != nil {
				return nil, err
			}
			id, err := alias.NewIDInSlot(c.Random("vaccination", next.id()), idName("").Kind, "", to)
			if err != nil {
				return nil, err
			}
			c.Rewrite(schema.R4, resource)
			name := setIdentifier(resource, c.UUID("vaccination identifier "+next.id()), to)
			seed := c.Hash("vaccination attempt", next.id())
			next.version, next.attempt, next.identifier = 1, alias.Attempt(seed[:]), name.ID
			next.record = record.Record{
				Key: vaccinations.Key(to, id.ID), Body: rest.CopyJSON(draft{resource: resource}.stamped(id.ID, 1)),
			}
			return func(tx *txn.Tx) error {
				if tx.Version(next.record.Key) != 0 {
					return nil
				}
				ch := change{person: to}
				ch.count(tx)
				ch.link(tx, name, id.ID)
				vaccinations.Put(tx, next.record.Key, next)
				if err := alias.Add(tx, id, to); err != nil {
					return err
				}
				return alias.AddAttempt(tx, name, to, next.attempt)
			}, nil
		})
}

// setIdentifier gives a resource's identifier a value whose alias is in the patient's slot, so that one transaction can
// store both, and returns that alias. The value is a UUID whose last digits are counted up until it fits.
func setIdentifier(resource *fhir.Value, uuid string, person record.Subject) alias.Name {
	const digits = 6
	id := identifierOf(resource)
	for i := 0; ; i++ {
		id.value = fmt.Sprintf("%s%0*x", uuid[:len(uuid)-digits], digits, i)
		if id.name().InSlotOf(person) {
			resource.Get("identifier").At(0).Set("value", fhir.NewString(id.value))
			return id.name()
		}
	}
}

// releaseVaccinations gives each record that has approved values a new version.
func releaseVaccinations(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	under := record.Subject(n)
	return service.UpdateEach(ctx, store, under, record.Immunisations, under,
		func(_ record.Reader, rec record.Record) (txn.Func, error) {
			key := vaccinations.Key(under, strings.Clone(rec.Key.Rest))
			return func(tx *txn.Tx) error {
				s, err := load(tx, key)
				if err != nil || !s.current() {
					return err
				}
				resource, err := rest.Decode(s.record.Body)
				if err == nil && approved.Apply(resource) {
					s.version = tx.NextVersion(key, s.version)
					resource.Get("meta").Set("versionId", fhir.NewString(strconv.FormatUint(s.version, 10)))
					s.record.Body = rest.CopyJSON(resource)
					vaccinations.Put(tx, key, s)
				}
				return err
			}, nil
		})
}

// retireVaccinations marks the originals as deleted, without a signal. A recall would otherwise count the former
// identity as a second, withheld patient. A withheld dose stays, because it was given but has no copy.
//
// Guard: the number's lock, which the caller reads, was written with the fence that rejects new records.
func retireVaccinations(tx *txn.Tx, _ time.Time) (more bool, err error) {
	const batchBytes = 256 << 10
	size := 0
	for rec, err := range tx.Untracked().Scan(tx.Subject(), record.Immunisations) {
		var s vaccination
		if err == nil {
			s, err = decode(rec)
		}
		switch {
		case err != nil:
			return false, err
		case s.deleted, s.withheld:
		case size >= batchBytes:
			return true, nil
		default:
			s.deleted, size = true, size+len(rec.Body)
			vaccinations.Put(tx, vaccinations.Key(tx.Subject(), strings.Clone(rec.Key.Rest)), s)
		}
	}
	return false, nil
}
