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
		hasRecords := d.Index > 0 || d.LastObject != ""
		if hasRecords && d.Forgotten.IsZero() && !state.isBehind(d) {
			// An archive that cannot be read may be on a disk that is kept offline, and the next check tries again.
			s.host.Background.Run(func() { _ = r.check(life, d, first, newest) })
		}
	}
}

// check reads the last object of protections at a destination, and some erasures from a position in the register. If one
// is missing or corrupt, it sets the destination's progress back, so that the status warns until the record has been
// written again. backedUp is the time of the newest backup.
func (r *recorder) check(life context.Context, d record.ErasureDestination, first int, backedUp time.Time) error {
	ctx, cancel := context.WithTimeout(life, recordTimeout)
	defer cancel()
	at, err := r.service.open(ctx, d.Archive)
	if err != nil {
		return err
	}
	if exists, err := at.Exists(ctx); err != nil || !exists {
		return err
	}
	if d.Protections != d.EarlierProtections { // otherwise the register no longer has the object's entries
		lost, err := at.HasLostProtections(ctx, d.LastObject, backedUp)
		if err != nil {
			return err
		}
		if lost {
			r.service.host.Log.Error("the archive has lost or corrupted its last record of protections; writing it again",
				"archive", d.Archive)
			return r.setBack(ctx, d, func(d *record.ErasureDestination) {
				d.Protections, d.LastObject = d.EarlierProtections, d.EarlierObject
			})
		}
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
		r.service.host.Log.Error("the archive has lost or corrupted the record of an erasure; writing it again",
			"archive", d.Archive, "erasure", e.ID)
		return r.setBack(ctx, d, func(d *record.ErasureDestination) { d.Index = 0 }) // others may be damaged too
	}
	return nil
}

// setBack counts the damage at a destination, and applies rewind to its progress unless that has changed.
func (r *recorder) setBack(
	ctx context.Context, d record.ErasureDestination, rewind func(*record.ErasureDestination),
) error {
	r.service.metrics.damage.Inc()
	return r.update(ctx, func(destinations *[]record.ErasureDestination) {
		if at := slices.Index(*destinations, d); at >= 0 {
			rewind(&(*destinations)[at])
			(*destinations)[at].Problem = "its record is missing or corrupt"
		}
	})
}
