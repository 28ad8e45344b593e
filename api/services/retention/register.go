package retention

import (
	"cmp"
	"context"
	"io"
	"iter"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

var (
	erasures     = txn.Table[record.Erasure]{ID: record.Erasures}
	destinations = txn.Table[[]record.ErasureDestination]{ID: record.Erasures}
)

// registerHead returns the key of the record that is rewritten with each erasure.
func registerHead() record.Key { return erasures.Key(record.ErasureRegister, "") }

// Register adds an erasure to the register, and schedules the sweep. If the register has its ID, that entry stays as it is
// but is swept again.
func Register(tx *txn.Tx, e record.Erasure, now time.Time) error {
	key := erasures.Key(record.ErasureRegister, e.ID)
	stored, version, storedErr := erasures.Get(tx, key)
	if version != 0 {
		e = stored
	}
	erasures.Put(tx, key, e)
	tx.Put(record.Write{Key: registerHead()})
	progress, _, sweepErr := sweeps.Get(tx, sweepKey())
	sweeps.Put(tx, sweepKey(), progress, record.Due(now.Add(settleTime)))
	return cmp.Or(storedErr, sweepErr)
}

// entry is an erasure with the log index at which it was registered.
type entry struct {
	record.Erasure
	index uint64
}

// entries yields the register in the order of the IDs.
func entries(r record.Reader) iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		for rec, err := range r.ScanFrom(record.ErasureRegister, record.Erasures, "\x00") {
			e := entry{index: rec.Index}
			if err == nil {
				e.Erasure, err = erasures.Value(rec)
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// registerStatus describes the register. It identifies no patient.
type registerStatus struct {
	Erasures     []erasureStatus             `json:"erasures"`
	Destinations []record.ErasureDestination `json:"destinations"`
	// Reapplying reports that erasures are being applied again, and Unchecked why a restore could not read all of them.
	Reapplying bool   `json:"reapplying,omitempty"`
	Unchecked  string `json:"unchecked,omitempty"`
}

// erasureStatus is the progress of one erasure, whose own records have been deleted.
type erasureStatus struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	// Swept reports that its traces have been removed too.
	Swept bool `json:"swept"`
	// MissingFrom lists the backup destinations that do not have it yet.
	MissingFrom []string `json:"missingFrom,omitempty"`
}

func (s *server) listErasures(ctx context.Context, _ url.Values, _ io.Reader) (any, error) {
	status := registerStatus{Erasures: []erasureStatus{}, Destinations: []record.ErasureDestination{}}
	err := s.env.Store.View(ctx, record.ErasureRegister, func(r record.Reader) error {
		progress, _, sweepErr := sweeps.Get(r, sweepKey())
		all, _, destinationsErr := destinations.Get(r, record.ErasureDestinationsKey())
		unchecked, _, uncheckedErr := r.Get(record.UncheckedErasuresKey())
		reapplying, restoredErr := hasRestored(r)
		status.Reapplying, status.Unchecked = reapplying, string(unchecked.Body)
		for _, d := range all {
			if d.Forgotten.IsZero() {
				status.Destinations = append(status.Destinations, d)
			}
		}
		for e, err := range entries(r) {
			if err != nil {
				return err
			}
			one := erasureStatus{ID: e.ID, Time: e.Time, Swept: e.index <= progress.Done}
			for _, d := range status.Destinations {
				if d.Index < e.index {
					one.MissingFrom = append(one.MissingFrom, d.Archive)
				}
			}
			status.Erasures = append(status.Erasures, one)
		}
		return cmp.Or(sweepErr, destinationsErr, uncheckedErr, restoredErr)
	})
	slices.SortFunc(status.Erasures, func(a, b erasureStatus) int { return a.Time.Compare(b.Time) })
	return status, err
}

// forgetDestination stops recording erasures in an archive that no longer exists.
func (s *server) forgetDestination(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var req struct {
		Archive string `json:"archive"`
	}
	if err := service.DecodeOperation(body, &req); err != nil {
		return nil, err
	}
	service.AdminAudit(ctx).SetTarget(req.Archive)
	key, now := record.ErasureDestinationsKey(), s.env.Now()
	return struct{}{}, s.env.Store.Update(ctx, key.Subject, func(tx *txn.Tx) error {
		all, _, err := destinations.Get(tx, key)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(all, func(d record.ErasureDestination) bool {
			return strings.TrimRight(d.Archive, "/") == strings.TrimRight(req.Archive, "/")
		})
		if at < 0 {
			return rest.Error(404, "not-found", "The cluster records no erasures in this archive")
		}
		all[at].Forgotten, all[at].Problem = now.UTC(), ""
		destinations.Put(tx, key, all)
		return nil
	})
}

// markChecked withdraws the warning that a restore could not read all erasures.
func (s *server) markChecked(ctx context.Context, _ url.Values, _ io.Reader) (any, error) {
	key := record.UncheckedErasuresKey()
	return struct{}{}, s.env.Store.Update(ctx, key.Subject, func(tx *txn.Tx) error {
		if tx.Version(key) != 0 {
			tx.Delete(key)
		}
		return nil
	})
}
