package registry

import (
	"context"
	"errors"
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

// changeOrganisation stores or removes an organisation and its systems in one mutation, so that each ASID always has
// exactly one owner.
func (r Registry) changeOrganisation(ctx context.Context, o access.Organisation, remove bool) error {
	key := organisationKey(o.ODS)
	return r.update(ctx, key, func(tx *txn.Tx) error {
		old, version, err := organisationTable.Get(tx, key)
		switch {
		case err != nil:
			return err
		case remove && version == 0:
			return service.ErrNoneOfThatName
		case remove:
			tx.Delete(key)
		default:
			organisationTable.Put(tx, key, o)
		}
		gone := slices.DeleteFunc(old.ASIDs, func(asid string) bool { return slices.Contains(o.ASIDs, asid) })
		return errors.Join(r.Systems.assign(tx, o.ODS, o.ASIDs), r.Systems.release(tx, o.ODS, gone))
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
