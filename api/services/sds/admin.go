package sds

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

func (s *server) adminCalls() []service.AdminCall {
	const path = " /admin/v1/directory/systems"
	return []service.AdminCall{
		{Pattern: "POST" + path, MaxBodyBytes: 1 << 20, Handle: s.add},
		{Pattern: "GET" + path, Handle: s.list},
		{Pattern: "DELETE" + path, Handle: s.remove},
	}
}

// add registers or replaces one system.
func (s *server) add(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	list := make([]directory.System, 1)
	system := &list[0]
	if err := service.DecodeOperation(body, system); err != nil {
		return nil, err
	}
	service.AdminAudit(ctx).SetTarget(system.ASID)
	if err := prepare(list, s.CheckAddress); err != nil {
		return nil, &service.BadOperationError{Reason: err.Error()}
	}
	return struct{}{}, s.env.Store.Update(ctx, directory.Subject, func(tx *txn.Tx) error {
		owner, err := s.Owner(tx, system.ASID)
		if err != nil {
			return err
		}
		if owner != "" && owner != system.ODS {
			return &service.BadOperationError{Reason: fmt.Sprintf("the system %s belongs to %s", system.ASID, owner)}
		}
		return replace(tx, system.ASID, *system)
	})
}

// listPage is the number of systems in one response of list.
const listPage = 100

// list returns the next systems after the ASID in the parameter "after".
func (s *server) list(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	page := []directory.System{}
	err := s.env.Store.View(ctx, directory.Subject, func(r record.Reader) error {
		for rec, err := range r.ScanFrom(directory.Subject, systems.ID, fhir.Truncate(query.Get("after"))+" ") {
			if err != nil || len(page) == listPage {
				return err
			}
			system, err := systems.Value(rec)
			if err != nil {
				return err
			}
			page = append(page, system)
		}
		return nil
	})
	return page, err
}

func (s *server) remove(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	asid := query.Get("asid")
	service.AdminAudit(ctx).SetTarget(asid)
	return struct{}{}, s.env.Store.Update(ctx, directory.Subject, func(tx *txn.Tx) error {
		return replace(tx, asid, directory.System{})
	})
}

// seedSystems handles seed.systems, which is a list or the word "fixtures". A fixture never replaces a system.
func seedSystems(seed service.Seed) (service.SeedFunc, error) {
	var list []directory.System
	wantsFixtures := seed.WantsFixtures("systems")
	if wantsFixtures {
		list = fixtures(seed.ProviderURL)
	} else if err := seed.Take("systems", &list); err != nil {
		return nil, err
	} else if len(list) > service.MaxSeedItems {
		return nil, &service.SeedError{Field: "seed.systems", Reason: fmt.Sprintf("more than %d", service.MaxSeedItems)}
	} else if err := prepare(list, seed.CheckAddress); err != nil {
		return nil, &service.SeedError{Field: "seed.systems", Reason: err.Error()}
	}
	return func(ctx context.Context, update service.UpdateFunc) error {
		for _, system := range list {
			system.Application = cmp.Or(system.Application, "sandbox")
			err := update(ctx, directory.Subject, func(tx *txn.Tx) error {
				if wantsFixtures && tx.Version(directory.SystemKey(system.ASID)) != 0 {
					return nil
				}
				return replace(tx, system.ASID, system)
			})
			if err != nil {
				return service.SeedAt("seed.systems", err)
			}
		}
		return nil
	}, nil
}

// fixtures returns a sender, and a receiver at the sandbox's provider.
func fixtures(provider string) []directory.System {
	interactions := func(address string) []directory.Interaction {
		return []directory.Interaction{
			{ID: "urn:nhs:names:services:nrl:DocumentReference.content", Address: address},
			{ID: "urn:nhs:names:services:gpconnect:fhir:operation:gpc.getstructuredrecord-1", Address: address},
		}
	}
	return []directory.System{
		{ASID: "200000000115", ODS: "A83008", PartyKey: "A83008-800001", Interactions: interactions("")},
		{ASID: "200000000902", ODS: "RR8", PartyKey: "RR8-800001", Interactions: interactions(provider + "/RR8")},
	}
}
