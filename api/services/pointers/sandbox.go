package pointers

import (
	"context"
	"fmt"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// seedPermissions takes a seed's nrlPermissions: what organisations may see of pointers. The sandbox's own organisation may see
// all types through the applications of its personas, unless a seed or an operator has said otherwise.
func seedPermissions(seed service.Seed) (service.OldSeeding, error) {
	var permissions []Permission
	if err := seed.Take("nrlPermissions", &permissions); err != nil {
		return nil, err
	}
	for i, p := range permissions {
		if _, err := Grant(service.Empty{}, p); err != nil {
			return nil, &service.SeedError{Field: fmt.Sprintf("seed.nrlPermissions[%d]", i), Reason: err.Error()}
		}
	}
	return func(ctx context.Context, change service.OldChange) error {
		for _, p := range permissions {
			err := change(ctx, PermissionKey(p.Application, p.Organisation).Subject, func(r record.Reader) (record.Mutation, error) {
				d, err := Grant(r, p)
				return d.Mutation, err
			})
			if err != nil {
				return service.SeedAt("seed.nrlPermissions", err)
			}
		}
		for _, persona := range []string{"healthcare-worker", "app", "privileged-application-restricted"} {
			caller, _ := access.PersonaCaller(persona)
			key := PermissionKey(caller.Application, caller.Organisation)
			err := change(ctx, key.Subject, func(r record.Reader) (record.Mutation, error) {
				if _, found, err := r.Get(key); found || err != nil {
					return record.Mutation{}, err
				}
				d, err := Grant(r, Permission{Application: caller.Application, Organisation: caller.Organisation, Types: KnownTypes()})
				return d.Mutation, err
			})
			if err != nil {
				return service.SeedAt("seed.nrlPermissions", err)
			}
		}
		return nil
	}, nil
}
