package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// maxRestoredErasures limits the erasures that a restore passes on, because they must fit in one mutation.
const maxRestoredErasures = 4000

// RestoredErasures holds the erasures that a restore must apply again.
type RestoredErasures struct {
	Erasures []record.Erasure
	// Unchecked gives the reasons why there may be others.
	Unchecked []string
	// If set, Unreachable is one of those reasons that may pass, unlike a corrupt record.
	Unreachable error
	// NeverRecorded reports that the archive was written only by releases that record no erasures.
	NeverRecorded bool
}

// FindErasures reads the erasures that a point in time may lack: those of its own cluster and of the given successors.
// Other clusters in the archive may be test copies, whose erasures must not reach production. It does not fail, because an
// unreadable erasure must not prevent a restore.
func FindErasures(ctx context.Context, a *archive.Archive, m archive.Moment, successors []string) (r RestoredErasures) {
	clusters := append([]string{m.Backup.Cluster}, successors...)
	slices.Sort(clusters)
	seen := map[string]bool{}
	for _, id := range slices.Compact(clusters) {
		found, err := a.Cluster(id).Erasures(ctx, m.Cut.Time)
		if err != nil {
			first, _, _ := strings.Cut(err.Error(), "\n")
			r.Unchecked = append(r.Unchecked, first)
		}
		if errors.Is(err, archive.ErrUnreachable) {
			r.Unreachable = err
		}
		for _, e := range found {
			if !seen[e.ID] {
				r.Erasures, seen[e.ID] = append(r.Erasures, e), true
			}
		}
	}
	if excess := len(r.Erasures) - maxRestoredErasures; excess > 0 {
		r.Unchecked = append(r.Unchecked, fmt.Sprintf("%d erasures are too many: restore a later point in time", excess))
		r.Erasures = r.Erasures[:maxRestoredErasures]
	}
	if len(r.Erasures) == 0 && m.Cut.Version < versions.Release5 {
		newest, err := a.Find(ctx, archive.Choice{Cluster: m.Backup.Cluster})
		r.NeverRecorded = err != nil || newest.Cut.Version < versions.Release5
	}
	return r
}

// Records returns the records to set in the control group of a cluster that is restored to m. The cluster then applies the
// erasures before it serves a client, and its status reports any that could not be checked.
func (r RestoredErasures) Records(m archive.Moment) map[record.Key][]byte {
	set := map[record.Key][]byte{}
	if len(r.Erasures) > 0 {
		key := record.Key{Subject: record.RestoredErasures, Table: record.Erasures, Rest: archive.Stamp(m.Cut.Time)}
		set[key], _ = json.Marshal(r.Erasures) // they were decoded from JSON
	}
	if len(r.Unchecked) > 0 {
		set[record.UncheckedErasuresKey()] = []byte(strings.Join(r.Unchecked, "; "))
	}
	return set
}
