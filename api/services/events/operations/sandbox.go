package operations

import (
	"context"
	"fmt"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
)

// The system and the local authority that every sandbox has.
const (
	fixtureASID         = "200000000115"
	fixtureOrganisation = "A83008"
	fixtureAuthority    = "E08000035"
	fixtureNotices      = "X26ABC3"
)

// seedSystems registers the ASIDs of a seed's organisations, and the fixtures.
func seedSystems(seed service.Seed) (service.SeedFunc, error) {
	owners := map[string]string{fixtureASID: fixtureOrganisation}
	for i, o := range seed.Organisations {
		for j, asid := range o.ASIDs {
			if !events.IsASID(asid) {
				return nil, &service.SeedError{Field: fmt.Sprintf("seed.organisations[%d].asids[%d]", i, j), Reason: "is not an ASID of 12 digits"}
			}
			owners[asid] = o.ODS
		}
	}
	return func(ctx context.Context, change service.UpdateFunc) error {
		for asid, ods := range owners {
			err := change(ctx, events.SystemKey(asid).Subject, func(tx *txn.Tx) error {
				return events.SetSystem(tx, asid, ods)
			})
			if err != nil {
				return service.SeedAt("seed.organisations", err)
			}
		}
		return service.SeedAt("seed.organisations", change(ctx, events.AuthoritySubject, func(tx *txn.Tx) error {
			return events.SetAuthority(tx, fixtureAuthority, fixtureNotices)
		}))
	}, nil
}
