package invitations

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carryPreferences copies the preferences that were in force, which are the same for each of the patient's numbers.
func carryPreferences(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	all := byNumber{}
	if err := people.ViewFunc(store.View).Each(ctx, from, all.add); err != nil || all[from].Version == 0 {
		return err
	}
	former := all.combined(from)
	for i := range former.Declined {
		former.Declined[i].Display = c.Label("declined category", former.Declined[i].Display)
	}
	return store.Update(ctx, record.Subject(c.To), func(tx *txn.Tx) error {
		former.Version = 1
		if tx.Version(keyOf(c.To)) == 0 {
			table.Put(tx, keyOf(c.To), former)
		}
		return nil
	})
}

// releasePreferences puts the approved names of categories into the preferences.
func releasePreferences(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	return store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
		p, version, err := table.Get(tx, keyOf(n))
		changed := false
		for i, category := range p.Declined {
			p.Declined[i].Display = approved.Text(category.Display)
			changed = changed || p.Declined[i] != category
		}
		if changed {
			p.Version = tx.NextVersion(keyOf(n), version)
			table.Put(tx, keyOf(n), p)
		}
		return err
	})
}
