package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/storage/record"
)

// Systems reads and sets the organisation that owns an ASID. An empty ODS code means no owner.
type Systems struct {
	Organisation func(r record.Reader, asid string) (ods string, err error)
	Set          func(r record.Reader, asid, ods string) (record.Mutation, error)
}

func organisationKey(ods string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "organisation/" + ods), Table: record.Organisations}
}

// changeOrganisation stores or removes an organisation and its systems in one mutation, so that each ASID always has
// exactly one owner.
func (r Registry) changeOrganisation(ctx context.Context, o access.Organisation, remove bool) error {
	key := organisationKey(o.ODS)
	_, err := r.Cluster.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, version, found, err := backend.Read[access.Organisation](v, key)
		if err == nil && remove && !found {
			err = service.ErrNoneOfThatName
		}
		if err != nil {
			return record.Mutation{}, err
		}
		m := record.Mutation{Subject: key.Subject, Reads: []record.Read{{Key: key, Version: version}}}
		write := record.Write{Key: key}
		if !remove {
			body, err := json.Marshal(o)
			if err != nil {
				return record.Mutation{}, err
			}
			write = record.Write{Key: key, Version: version + 1, KeepHistory: true, Body: body}
		}
		m.Writes = append(m.Writes, write)
		gone := slices.DeleteFunc(slices.Clone(old.ASIDs), func(asid string) bool { return slices.Contains(o.ASIDs, asid) })
		err = errors.Join(r.Systems.give(v, &m, o.ODS, o.ASIDs), r.Systems.take(v, &m, o.ODS, gone))
		return m, err
	})
	return err
}

// give adds writes to m that assign systems to an organisation. It fails if one has another owner.
func (s Systems) give(v record.Reader, m *record.Mutation, ods string, asids []string) error {
	for _, asid := range slices.Compact(slices.Sorted(slices.Values(asids))) {
		owner, err := s.Organisation(v, asid)
		switch {
		case err != nil:
			return err
		case owner != "" && owner != ods:
			return fmt.Errorf("%w: the system %s belongs to %s", access.ErrBadOrganisation, asid, owner)
		}
		if err := s.set(v, m, asid, ods); err != nil {
			return err
		}
	}
	return nil
}

// take adds writes to m that release those of the systems that the organisation owns.
func (s Systems) take(v record.Reader, m *record.Mutation, ods string, asids []string) error {
	for _, asid := range asids {
		owner, err := s.Organisation(v, asid)
		if err != nil {
			return err
		}
		if owner != ods {
			continue
		}
		if err := s.set(v, m, asid, ""); err != nil {
			return err
		}
	}
	return nil
}

func (s Systems) set(v record.Reader, m *record.Mutation, asid, ods string) error {
	change, err := s.Set(v, asid, ods)
	m.Reads, m.Writes = append(m.Reads, change.Reads...), append(m.Writes, change.Writes...)
	return err
}
