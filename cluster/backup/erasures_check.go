package backup

import (
	"context"
	"slices"
	"time"

	"vertebra/storage/record"
)

const (
	// erasureCheckPaces is the time between two checks of the recorded erasures. A new backup starts one too.
	erasureCheckPaces = 600
	// erasuresPerCheck is the number of records that a check reads at each destination. Checks take them in rotation.
	erasuresPerCheck = 128
)

// checkIfDue starts a check of the destinations that are thought to have every erasure.
func (r *recorder) checkIfDue(life context.Context, p Plan, state erasureState) {
	s, newest := r.service, time.Time{}
	if p.Last != nil {
		newest = p.Last.Time
	}
	if newest.Equal(r.checkedFor) && s.clock.Now().Sub(r.checked) < erasureCheckPaces*s.pace {
		return
	}
	r.checked, r.checkedFor = s.clock.Now(), newest
	r.checks++
	first := r.checks * erasuresPerCheck
	for _, d := range state.destinations {
		if d.Forgotten.IsZero() && !state.isBehind(d) {
			// An archive that cannot be read may be on a disk that is kept offline, and the next check tries again.
			s.host.Background.Run(func() { _ = r.check(life, d, first) })
		}
	}
}

// check reads some records at a destination, from a position in the register. If one is missing or corrupt, it sets the
// destination's progress back, so that the status warns until the record has been written again.
func (r *recorder) check(life context.Context, d record.ErasureDestination, first int) error {
	ctx, cancel := context.WithTimeout(life, recordTimeout)
	defer cancel()
	at, err := r.service.open(ctx, d.Archive)
	if err != nil {
		return err
	}
	if exists, err := at.Exists(ctx); err != nil || !exists {
		return err
	}
	all, err := r.service.register()
	if err != nil {
		return err
	}
	for i := range min(len(all), erasuresPerCheck) {
		e := all[(first+i)%len(all)]
		intact, err := at.HasErasure(ctx, e.Erasure)
		if err != nil {
			return err
		}
		if intact || e.Index > d.Index {
			continue
		}
		r.service.metrics.damage.Inc()
		r.service.host.Log.Error("the archive has lost or corrupted the record of an erasure; writing it again",
			"archive", d.Archive, "erasure", e.ID)
		return r.update(ctx, func(destinations *[]record.ErasureDestination) {
			if at := slices.Index(*destinations, d); at >= 0 {
				(*destinations)[at].Index = 0 // others may be damaged too
				(*destinations)[at].Problem = "its record is missing or corrupt"
			}
		})
	}
	return nil
}
