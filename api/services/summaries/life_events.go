package summaries

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// restorePermissions gives each number its own permission back, if it was overwritten by a request for a number that now
// belongs to another patient.
func restorePermissions(ctx context.Context, store service.Store, u service.Unmerge) error {
	for _, side := range [...]fhir.Number{u.Number, u.From} {
		numbers, err := people.ViewFunc(store.View).Numbers(ctx, side)
		if err != nil && !errors.Is(err, people.ErrCircle) {
			return err
		}
		for _, n := range numbers {
			err := store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
				s, _, err := states.Get(tx, stateKey(n))
				if s.SetFor != "" && !slices.Contains(numbers, s.SetFor) {
					s.Permission, s.SetFor, s.Own = s.Own, "", ""
					states.Put(tx, stateKey(n), s)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// carryPermission copies the permission that is in force, which is the same for each of the patient's numbers.
func carryPermission(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	var permission Permission
	err := people.ViewFunc(store.View).Each(ctx, from, func(r record.Reader, of people.Holder) error {
		s, _, err := states.Get(r, stateKey(of.Number))
		if permission == "" || s.refused() {
			permission = s.Permission
		}
		return err
	})
	if err != nil || permission == "" {
		return err
	}
	return store.Update(ctx, record.Subject(c.To), func(tx *txn.Tx) error {
		s, _, err := states.Get(tx, stateKey(c.To))
		if s.Permission == "" { // otherwise it is copied already, or the patient has decided again
			s.Permission = permission
			states.Put(tx, stateKey(c.To), s)
		}
		return err
	})
}

// carrySummaries copies the permission, and then the summaries that count, newest first. Both depend on all of the
// patient's numbers, so the call for each of them copies the same. Replaced summaries and alerts stay behind.
func carrySummaries(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	if err := carryPermission(ctx, store, c, from); err != nil {
		return err
	}
	var all candidates
	err := people.ViewFunc(store.View).Each(ctx, from, func(r record.Reader, of people.Holder) error {
		before := len(all.summaries)
		err := all.read(service.NumberView{Number: of.Number, Reader: r, Current: r}, of.Number, of.Into != "")
		for i := before; i < len(all.summaries); i++ {
			all.summaries[i].body = bytes.Clone(all.summaries[i].body) // it outlives the view
		}
		return err
	})
	for _, one := range all.counting() {
		if err == nil {
			err = carrySummary(ctx, store, c, one)
		}
	}
	return err
}

// carrySummary copies one summary, with its time. It becomes the current one unless the new number has one.
func carrySummary(ctx context.Context, store service.Store, c *carry.Carrier, one candidate) error {
	bundle, err := rest.Decode(one.body)
	if err != nil {
		return err
	}
	c.Rewrite(schema.R4, bundle)
	id, entries := strings.ToUpper(c.UUID(string(one.number)+one.Current)), bundle.Get("entry").List()
	bundle.Get("identifier").Set("value", fhir.NewString(id))
	if value := entries[0].Get("resource").Get("identifier").Get("value"); value != nil { // see arrange
		value.Text = strings.ToUpper(value.Text)
	}
	patient, body := entries[len(entries)-1].Get("resource").Get("id").Str(), rest.CopyJSON(bundle)
	return store.Update(ctx, record.Subject(c.To), func(tx *txn.Tx) error {
		s, _, err := states.Get(tx, stateKey(c.To))
		if err != nil || tx.Version(eventKey(c.To, id)) != 0 {
			return err
		}
		key := summaryKey(c.To)
		if s.Current == "" {
			s.Current, s.Patient = id, patient
		} else {
			key, s.Others = otherKey(c.To, id), append(s.Others, id)
		}
		states.Put(tx, stateKey(c.To), s)
		tx.Put(record.Write{Key: key, KeepHistory: true, Body: body})
		tx.Put(record.Write{Key: eventKey(c.To, id), Body: strconv.AppendInt(nil, one.at, 10)})
		return nil
	})
}

// releaseSummaries puts the approved values into the summaries that count.
func releaseSummaries(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	keys := []record.Key{summaryKey(n)}
	err := store.View(ctx, record.Subject(n), func(r record.Reader) error {
		s, _, err := states.Get(r, stateKey(n))
		for _, id := range s.Others {
			keys = append(keys, otherKey(n, id))
		}
		return err
	})
	for i := 0; i < len(keys) && err == nil; i++ {
		err = store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
			rec, found, err := tx.Get(keys[i])
			if err != nil || !found {
				return err
			}
			bundle, err := rest.Decode(rec.Body)
			if err == nil && approved.Apply(bundle) {
				tx.Put(record.Write{Key: keys[i], KeepHistory: true, Body: rest.CopyJSON(bundle)})
			}
			return err
		})
	}
	return err
}
