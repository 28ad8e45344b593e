package archive

import (
	"context"
	"slices"
	"sync/atomic"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// parallelHolds is the number of patients in other shards whose holds are read at once.
const parallelHolds = 32

// patientsIn returns the NHS numbers in the readable entries of a volume. It fails while the archive is unavailable.
func (k *Keeper) patientsIn(ctx context.Context, keys *audit.Keys, v *storedVolume) ([]record.Subject, error) {
	pages, err := k.pagesOf(ctx, keys, v)
	var named []record.Subject
	for i := range min(len(pages), len(v.manifest)) {
		blocks, _ := v.manifest[i].Open(pages[i]) // no query can return corrupt entries either
		for _, sealed := range blocks {
			block, _ := sealed.Decode()
			for _, line := range block.Lines {
				named = line.AppendSubjects(named)
			}
		}
	}
	slices.Sort(named)
	return slices.Compact(named), err
}

// pagesOf returns what is left of a volume's pages, in the store or in its object.
func (k *Keeper) pagesOf(ctx context.Context, keys *audit.Keys, v *storedVolume) (pages [][]byte, err error) {
	if v.state.Place == "" {
		return v.pages, nil
	}
	plan, err := readJSON[Plan](ctx, k.Cluster, planKey())
	place, known := plan.place(v.state.Place)
	if err != nil || !known {
		return nil, err
	}
	defer background.Waiting(ctx).Done()
	pages, err = k.Objects.readPages(ctx, keys, place, v.state.Object)
	if isLost(err) {
		_, err = k.Objects.reach(ctx, place)
	} else if err != nil {
		err = errAway(place, err)
	}
	return pages, err
}

// isAnyHeld reports whether one of the patients has a legal hold. Most of them are in the shard of their home.
func (k *Keeper) isAnyHeld(ctx context.Context, home record.Subject, patients []record.Subject) (bool, error) {
	var held atomic.Bool
	check := func(r record.Reader, patient record.Subject) error {
		_, found, err := r.Get(people.HoldsKey(fhir.Number(patient)))
		held.CompareAndSwap(false, found)
		return err
	}
	var elsewhere []record.Subject
	err := backend.WithView(ctx, k.Cluster, home, base.Freshness{}, func(v backend.View) error {
		for _, patient := range patients {
			if !v.Covers(patient) {
				elsewhere = append(elsewhere, patient)
			} else if err := check(v, patient); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || held.Load() {
		return held.Load(), err
	}
	ctx = prefetch.With(ctx, &prefetch.Hint{Keys: []record.Key{people.HoldsKey("")}})
	view := backend.ViewFunc(k.Cluster, base.Freshness{})
	err = service.Parallel(ctx, len(elsewhere), parallelHolds, func(ctx context.Context, i int) error {
		return view(ctx, elsewhere[i], func(r record.Reader) error { return check(r, elsewhere[i]) })
	})
	return held.Load(), err
}
