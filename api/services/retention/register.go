package retention

import (
	"cmp"
	"context"
	"fmt"
	"io"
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
	expunged     = txn.Table[record.ExpungeProgress]{ID: record.Erasures}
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
	progress, _, sweepErr := sweeps.Get(tx, record.ErasureSweepKey())
	sweeps.Put(tx, record.ErasureSweepKey(), progress, record.Due(now.Add(settleTime)))
	return cmp.Or(storedErr, sweepErr)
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
	// Expunged reports that every node has removed the person from its files. Until then, WaitsFor says why not.
	Expunged bool   `json:"expunged"`
	WaitsFor string `json:"waitsFor,omitempty"`
}

func (s *server) listErasures(ctx context.Context, _ url.Values, _ io.Reader) (any, error) {
	status := registerStatus{Erasures: []erasureStatus{}, Destinations: []record.ErasureDestination{}}
	err := s.env.Store.View(ctx, record.ErasureRegister, func(r record.Reader) error {
		progress, _, sweepErr := sweeps.Get(r, record.ErasureSweepKey())
		all, _, destinationsErr := destinations.Get(r, record.ErasureDestinationsKey())
		unchecked, _, uncheckedErr := r.Get(record.UncheckedErasuresKey())
		lists, restoredErr := restored.All(r, record.RestoredErasures)
		register, registerErr := record.ReadErasures(r)
		nodes, nodesErr := s.expungeProgress(r)
		status.Reapplying, status.Unchecked = len(lists) > 0, string(unchecked.Body)
		reapplying := map[string]bool{}
		for _, e := range slices.Concat(lists...) {
			reapplying[e.ID] = true
		}
		for _, d := range all {
			if d.Forgotten.IsZero() {
				status.Destinations = append(status.Destinations, d)
			}
		}
		for _, e := range register {
			one := erasureStatus{ID: e.ID, Time: e.Time, Swept: e.Index <= progress.Done && !reapplying[e.ID]}
			one.WaitsFor = s.expungeWaitsFor(e, one.Swept, nodes)
			one.Expunged = one.WaitsFor == ""
			for _, d := range status.Destinations {
				if d.Index < e.Index {
					one.MissingFrom = append(one.MissingFrom, d.Archive)
				}
			}
			status.Erasures = append(status.Erasures, one)
		}
		return cmp.Or(sweepErr, destinationsErr, uncheckedErr, restoredErr, registerErr, nodesErr)
	})
	slices.SortFunc(status.Erasures, func(a, b erasureStatus) int { return a.Time.Compare(b.Time) })
	return status, err
}

// nodeProgress is how far a node has removed erased people from its files.
type nodeProgress struct {
	node string
	record.ExpungeProgress
}

func (s *server) expungeProgress(r record.Reader) (all []nodeProgress, _ error) {
	for _, node := range s.Nodes() {
		progress, _, err := expunged.Get(r, record.ExpungeProgressKey(node))
		if err != nil {
			return nil, err
		}
		all = append(all, nodeProgress{node, progress})
	}
	return all, nil
}

// expungeWaitsFor returns what must happen before an erased person has left the files of all nodes, or "" if they have.
func (s *server) expungeWaitsFor(e record.RegisteredErasure, swept bool, nodes []nodeProgress) string {
	var waits []string
	for _, n := range nodes {
		if n.Index < e.Index {
			waits = append(waits, n.node+": "+cmp.Or(n.WaitsFor, "its next pass"))
		}
	}
	switch {
	case swept && len(waits) == 0:
		return ""
	case s.env.Now().Before(e.ExpungeFrom()):
		return "the expiry of events, until " + e.ExpungeFrom().Format(time.RFC3339)
	case !swept:
		return "the sweep"
	case len(waits) > maxNamedNodes:
		waits = append(waits[:maxNamedNodes], fmt.Sprintf("%d more", len(waits)-maxNamedNodes))
	}
	return strings.Join(waits, "; ")
}

// maxNamedNodes limits the nodes that the status of one erasure names.
const maxNamedNodes = 3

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
