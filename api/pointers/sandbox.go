package pointers

import (
	"context"
	"fmt"

	"vertebra/api/service"
	"vertebra/storage/record"
)

// seedPermissions takes a seed's nrlPermissions: what organisations may see of pointers.
func seedPermissions(seed service.Seed) (service.Seeding, error) {
	var permissions []Permission
	if err := seed.Take("nrlPermissions", &permissions); err != nil {
		return nil, err
	}
	for i, p := range permissions {
		if _, err := Grant(service.Empty{}, p); err != nil {
			return nil, &service.SeedError{Field: fmt.Sprintf("seed.nrlPermissions[%d]", i), Reason: err.Error()}
		}
	}
	return func(ctx context.Context, change service.Change) error {
		for _, p := range permissions {
			err := change(ctx, PermissionKey(p.Application, p.Organisation).Subject, func(r record.Reader) (record.Mutation, error) {
				d, err := Grant(r, p)
				return d.Mutation, err
			})
			if err != nil {
				return service.SeedAt("seed.nrlPermissions", err)
			}
		}
		return nil
	}, nil
}
