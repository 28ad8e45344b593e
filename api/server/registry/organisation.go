package registry

import (
	"context"
	"fmt"
	"slices"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Systems reads and sets the organisation that owns an ASID. An empty ODS code means no owner.
type Systems struct {
	Organisation func(r record.Reader, asid string) (ods string, err error)
	Set          func(tx *txn.Tx, asid, ods string) error
}

var organisationTable = txn.Table[access.Organisation]{ID: record.Organisations, KeepHistory: true}

func organisationKey(ods string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "organisation/" + ods), Table: record.Organisations}
}

// registerOrganisation stores an organisation and its systems in one mutation, so that each ASID always has exactly one
// owner.
func (r Registry) registerOrganisation(ctx context.Context,
	change service.Registration[access.Organisation]) (any, error) {
	service.AdminAudit(ctx).SetTarget(change.Sent.ODS)
	// Each rule concerns a single field, so the result of a valid change is valid.
	if err := change.Sent.Check(); err != nil {
		return nil, toOperatorError(err)
	}
	var o access.Organisation
	key := organisationKey(change.Sent.ODS)
	err := r.update(ctx, key, func(tx *txn.Tx) error {
		stored, _, err := organisationTable.Get(tx, key)
		if err != nil {
			return err
		}
		if o, err = change.Apply(stored); err != nil {
			return err
		}
		organisationTable.Put(tx, key, o)
		if err := r.Systems.assign(tx, o.ODS, o.ASIDs); err != nil {
			return err
		}
		gone := slices.DeleteFunc(stored.ASIDs, func(asid string) bool { return slices.Contains(o.ASIDs, asid) })
		return r.Systems.release(tx, o.ODS, gone)
	})
	return o, toOperatorError(err)
}

// removeOrganisation removes an organisation, and releases its systems in the same mutation.
func (r Registry) removeOrganisation(ctx context.Context, ods string) error {
	key := organisationKey(ods)
	return r.update(ctx, key, func(tx *txn.Tx) error {
		stored, version, err := organisationTable.Get(tx, key)
		if err != nil {
			return err
		}
		if version == 0 {
			return service.ErrNoneOfThatName
		}
		tx.Delete(key)
		return r.Systems.release(tx, ods, stored.ASIDs)
	})
}

// assign adds writes to m that assign systems to an organisation. It fails if one has another owner.
func (s Systems) assign(tx *txn.Tx, ods string, asids []string) error {
	for _, asid := range slices.Compact(slices.Sorted(slices.Values(asids))) {
		owner, err := s.Organisation(tx, asid)
		switch {
		case err != nil:
			return err
		case owner != "" && owner != ods:
			return fmt.Errorf("%w: the system %s belongs to %s", access.ErrBadOrganisation, asid, owner)
		}
		if err := s.Set(tx, asid, ods); err != nil {
			return err
		}
	}
	return nil
}

// release adds writes to m that release those of the systems that the organisation owns.
func (s Systems) release(tx *txn.Tx, ods string, asids []string) error {
	for _, asid := range asids {
		owner, err := s.Organisation(tx, asid)
		if err != nil {
			return err
		}
		if owner != ods {
			continue
		}
		if err := s.Set(tx, asid, ""); err != nil {
			return err
		}
	}
	return nil
}
