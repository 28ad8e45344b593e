package sandbox

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxPeople bounds the patients of a seed.
const maxPeople = 100_000

// seed loads seed data, after an optional reset or restore. It validates the whole seed before changing anything.
func (c Config) seed(ctx context.Context, r *http.Request) (any, error) {
	var request struct {
		Reset   bool                       `json:"reset"`
		Restore bool                       `json:"restore"`
		Seed    map[string]json.RawMessage `json:"seed"`
	}
	if err := read(r, &request); err != nil {
		return nil, err
	}
	now := c.Clock.Now()
	if request.Restore {
		now = time.Now()
	}
	seed, madeUp, seedings, err := c.check(request.Seed, now)
	if err != nil {
		return nil, err
	}
	switch {
	case request.Restore && c.Restore == nil:
		return nil, errNotImplemented
	case request.Restore:
		if err := c.Restore(ctx, c.resetAll); err != nil {
			return nil, fmt.Errorf("restore: %w", err)
		}
		if request.Seed == nil {
			seedings = nil // even an empty seed adds fixtures, which a first start may not
		}
	case request.Reset:
		if err := c.Store.Reset(ctx); err != nil {
			return nil, fmt.Errorf("reset: %w", err)
		}
	}
	for _, store := range seedings {
		if err := store(ctx, c.change); err != nil {
			return nil, err
		}
	}
	if c.Remember != nil && len(madeUp) > 0 {
		if err := c.Remember(ctx, madeUp[:min(len(madeUp), MaxListed)]); err != nil {
			return nil, err
		}
	}
	var related map[string]json.RawMessage
	if err := seed.Take("relatedPersons", &related); err != nil {
		return nil, err
	}
	return map[string]int{"patients": len(seed.Patients), "relatedPersons": len(related)}, c.Store.WaitVisible(ctx)
}

// check parses the shared fields of a seed, generates patients for bare NHS numbers, and lets each service validate its
// own fields.
func (c Config) check(members map[string]json.RawMessage, now time.Time) (seed service.Seed, madeUp []fhir.Number, seedings []service.SeedFunc, err error) {
	untaken := maps.Clone(members)
	seed = service.Seed{Now: now, Take: func(member string, value any) error {
		delete(untaken, member)
		if members[member] == nil {
			return nil
		}
		return decode("seed."+member, members[member], value)
	}}
	seed.CheckAddress = c.CheckAddress
	if c.ProviderURL != nil {
		seed.ProviderURL = c.ProviderURL()
	}
	if err := seed.Take("patients", &seed.Patients); err != nil {
		return seed, nil, nil, err
	}
	if len(seed.Patients) > maxPeople {
		return seed, nil, nil, fieldError("seed.patients", fmt.Sprintf("more than %d", maxPeople))
	}
	for i, patient := range seed.Patients {
		if patient[0] == '{' || c.Adult == nil {
			continue
		}
		field := fmt.Sprintf("seed.patients[%d]", i)
		var text string
		if json.Unmarshal(patient, &text) != nil {
			return seed, nil, nil, fieldError(field, "is neither an object nor an NHS number in quotes")
		}
		number, ok := fhir.ReadNumber(text)
		if !ok {
			return seed, nil, nil, fieldError(field, "is an invalid NHS number: it needs ten digits, the last a correct check digit")
		}
		seed.Patients[i] = c.Adult(number)
		madeUp = append(madeUp, number)
	}
	if err := seed.Take("organisations", &seed.Organisations); err != nil {
		return seed, nil, nil, err
	}
	for i, o := range seed.Organisations {
		if o.ODS == "" {
			return seed, nil, nil, fieldError(fmt.Sprintf("seed.organisations[%d].ods", i), "is required")
		}
	}
	for _, seeder := range c.Seeders {
		store, err := seeder(seed)
		if err != nil {
			return seed, nil, nil, err
		}
		seedings = append(seedings, store)
	}
	if len(untaken) > 0 {
		return seed, nil, nil, fieldError("", fmt.Sprintf("unknown field %q", slices.Min(slices.Collect(maps.Keys(untaken)))))
	}
	return seed, madeUp, seedings, nil
}

// change runs one transaction of a seed. Its request ID lets the cluster retry after a leader change, so that the seed
// is not left incomplete.
func (c Config) change(ctx context.Context, subject record.Subject, fn txn.Func) error {
	var request record.RequestID
	if _, err := io.ReadFull(c.Random, request[:]); err != nil {
		return fmt.Errorf("request id: %w", err)
	}
	newRule := c.NewRule
	if newRule == nil {
		newRule = txn.Rule
	}
	_, err := c.Cluster.Update(ctx, subject, request, newRule(subject, func(tx *txn.Tx) error {
		err := fn(tx)
		if len(tx.Pending().Writes) > 0 {
			tx.SetOutcome(request, record.Outcome{Status: http.StatusOK, Subject: subject})
		}
		return err
	}))
	return err
}
