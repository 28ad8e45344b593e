package safeguarding

import (
	"context"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// carryPlans copies the plans that have not been replaced, and the latest accesses.
func carryPlans(ctx context.Context, store service.Store, c *carry.Carrier, from fhir.Number) error {
	replaced, err := replacedPlans(ctx, store.View, from)
	if err != nil {
		return err
	}
	former, to := record.Subject(from), record.Subject(c.To)
	err = service.UpdateEach(ctx, store, former, planTable.ID, to, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		p, err := planTable.Value(rec)
		if err != nil || rec.Version <= replaced[rec.Key] {
			return nil, err
		}
		p.NHSNumber, p.Replaces, p.Carried = c.To, nil, true
		for _, text := range p.Authority.texts() {
			*text = c.Label("local authority of a plan", *text)
		}
		return func(tx *txn.Tx) error {
			// If the plan is held under two former numbers, the one that lasts longer is kept.
			there, version, err := planTable.Get(tx, p.key(c.To))
			if version == 0 || there.Carried && there.EndDate != "" && (p.EndDate == "" || p.EndDate > there.EndDate) {
				planTable.Put(tx, p.key(c.To), p)
			}
			return err
		}, nil
	})
	if err != nil {
		return err
	}
	return service.UpdateEach(ctx, store, former, accessTable.ID, to, func(_ record.Reader, rec record.Record) (txn.Func, error) {
		accesses, err := accessTable.Value(rec)
		for i := range accesses {
			accesses[i].Setting = c.Label("setting of an access", accesses[i].Setting)
		}
		return func(tx *txn.Tx) error { return addAccesses(tx, accesses) }, err
	})
}

// texts returns the fields in which the authority could have written about the child.
func (a *Authority) texts() []*string {
	return []*string{&a.Name, &a.OfficeHoursPhone, &a.EmergencyDutyTeamPhone}
}

// addAccesses adds accesses to those of the transaction's subject, unless it has them already.
func addAccesses(tx *txn.Tx, added []Access) error {
	key := accessTable.Key(tx.Subject(), "")
	stored, _, err := accessTable.Get(tx, key)
	all := slices.Clone(stored)
	for _, a := range added {
		if !slices.ContainsFunc(stored, func(b Access) bool { return a.Time == b.Time && a.Organisation == b.Organisation }) {
			all = append(all, a)
		}
	}
	slices.SortStableFunc(all, func(a, b Access) int { return strings.Compare(b.Time, a.Time) })
	if all = all[:min(len(all), maxAccesses)]; !slices.Equal(all, stored) {
		accessTable.Put(tx, key, all)
	}
	return err
}

// releasePlans puts the approved texts into the plans and the accesses.
//
// Harmless: a plan that the scan misses is newer than the copies, and has nothing withheld.
func releasePlans(ctx context.Context, store service.Store, n fhir.Number, approved carry.Release) error {
	release := func(texts ...*string) (changed bool) {
		for _, text := range texts {
			was := *text
			*text = approved.Text(was)
			changed = changed || *text != was
		}
		return changed
	}
	return store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
		plans, err := planTable.All(tx, tx.Subject())
		if err != nil {
			return err
		}
		for _, p := range plans {
			if release(p.Authority.texts()...) {
				planTable.Put(tx, p.key(n), p)
			}
		}
		key := accessTable.Key(tx.Subject(), "")
		accesses, _, err := accessTable.Get(tx, key)
		var settings []*string
		for i := range accesses {
			settings = append(settings, &accesses[i].Setting)
		}
		if release(settings...) {
			accessTable.Put(tx, key, accesses)
		}
		return err
	})
}
