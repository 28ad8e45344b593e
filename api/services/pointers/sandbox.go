package pointers

import (
	"context"
	"fmt"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// seedPermissions handles a seed's nrlPermissions. The sandbox's personas get all types, unless they already have a
// permission.
func seedPermissions(seed service.Seed) (service.SeedFunc, error) {
	var permissions []Permission
	if err := seed.Take("nrlPermissions", &permissions); err != nil {
		return nil, err
	}
	for i, p := range permissions {
		if err := p.validate(); err != nil {
			return nil, &service.SeedError{Field: fmt.Sprintf("seed.nrlPermissions[%d]", i), Reason: err.Error()}
		}
	}
	return func(ctx context.Context, change service.UpdateFunc) error {
		for _, p := range permissions {
			err := change(ctx, PermissionKey(p.Application, p.Organisation).Subject, func(tx *txn.Tx) error {
				return Grant(tx, p)
			})
			if err != nil {
				return service.SeedAt("seed.nrlPermissions", err)
			}
		}
		for _, persona := range []string{"healthcare-worker", "app", "privileged-application-restricted", "app:mns"} {
			caller, _ := access.PersonaCaller(persona)
			key := PermissionKey(caller.Application, caller.Organisation)
			err := change(ctx, key.Subject, func(tx *txn.Tx) error {
				if _, found, err := tx.Get(key); found || err != nil {
					return err
				}
				return Grant(tx, Permission{Application: caller.Application, Organisation: caller.Organisation, Types: KnownTypes()})
			})
			if err != nil {
				return service.SeedAt("seed.nrlPermissions", err)
			}
		}
		return nil
	}, nil
}
