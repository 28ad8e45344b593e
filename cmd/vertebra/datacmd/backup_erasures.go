package datacmd

import (
	"context"
	"fmt"
	"io"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/recovery"
	"vertebra/storage/record"
)

// findErasures prints which erasures a restore of m will apply again, and what it cannot check. It returns the records
// that the restore must set in the control group.
func findErasures(
	ctx context.Context, out io.Writer, a *archive.Archive, m archive.Moment, later *recovery.LaterChanges,
) map[record.Key][]byte {
	var successors []string
	for _, source := range later.Sources {
		successors = append(successors, source.Moment.Backup.Cluster)
	}
	found := backup.FindErasures(ctx, a, m, successors)
	if len(found.Erasures) > 0 {
		fmt.Fprintf(out, "erasures to apply again before any client is served: %d\n", len(found.Erasures))
	}
	for _, reason := range found.Unchecked {
		fmt.Fprintln(out, "WARNING: could not check for erased people:", reason)
	}
	if found.NeverRecorded {
		fmt.Fprintln(out, "could not check for erased people: the release that wrote this archive records no erasures")
	}
	if len(later.Omissions) > 0 {
		fmt.Fprintln(out, "could not check for people whom the omitted clusters have erased")
	}
	return found.Records(m)
}
