package demographics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// seedsAtATime is the number of concurrent loads, which mostly wait for the disk.
const seedsAtATime = 64

// seedPeople is the service.Seeder for patients and for relatedPersons, which are keyed by the patient's NHS number.
func seedPeople(seed service.Seed) (service.SeedFunc, error) {
	persons := make([]Seed, len(seed.Patients))
	for i, patient := range seed.Patients {
		var err error
		if persons[i], err = ParseSeedAt(patient, seed.Now); err != nil {
			field := fmt.Sprintf("seed.patients[%d]", i)
			if errors.As(err, new(*fhir.Issue)) {
				return nil, service.SeedAt(field, err)
			}
			return nil, &service.SeedError{Field: field, Reason: err.Error()}
		}
	}
	var related map[string][]json.RawMessage
	if err := seed.Take("relatedPersons", &related); err != nil {
		return nil, err
	}
	relate := func(tx *txn.Tx) error { return LoadRelatedPersons(tx, related[string(tx.Subject())]) }
	for number, resources := range related {
		if _, ok := fhir.ParseNumber(number); !ok || len(resources) > service.MaxSeedItems {
			return nil, &service.SeedError{Field: "seed.relatedPersons", Reason: "is keyed by NHS numbers, with at most 10000 people each"}
		}
		if _, err := txn.Run(service.Empty{}, record.Subject(number), relate); err != nil {
			return nil, service.SeedAt("seed.relatedPersons", err)
		}
	}
	return func(ctx context.Context, update service.UpdateFunc) error {
		loads, loading := errgroup.WithContext(ctx)
		loads.SetLimit(seedsAtATime)
		for i, person := range persons {
			loads.Go(func() error {
				err := person.Store(func(of record.Subject, fn txn.Func) error { return update(loading, of, fn) })
				return service.SeedAt(fmt.Sprintf("seed.patients[%d]", i), err)
			})
		}
		if err := loads.Wait(); err != nil {
			return err
		}
		for number := range related {
			if err := update(ctx, record.Subject(number), relate); err != nil {
				return service.SeedAt("seed.relatedPersons", err)
			}
		}
		return nil
	}, nil
}
