package datacmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/recovery"
	"vertebra/storage/sealed"
)

// archiveCheckTimeout bounds the comparison with one archive. The cluster is down meanwhile, and the archive may have
// been lost with it.
const archiveCheckTimeout = time.Minute

// archiveCheck keeps `recover` from discarding writes that a restore would keep.
type archiveCheck struct {
	location string
	ignore   bool
}

func (c *archiveCheck) flags(flags *pflag.FlagSet) {
	flags.StringVar(&c.location, "archive", "", "archive to compare the directory with (default: those of the schedule and the last backup)")
	flags.BoolVar(&c.ignore, "ignore-archive", false,
		"recover without the archive's erasures and protections, even if it is unreadable or has newer data")
}

// unreadableArchive returns the error for an archive that a recovery needs. The recovered cluster has a new ID, and
// never looks at its predecessor's erasures and protections.
func unreadableArchive(location string, cause error) error {
	return fmt.Errorf("cannot read the archive %s: %w. It may have later erasures, restrictions and revocations, which "+
		"a recovery would undo. Try again, name another location with --archive, or go on without them with "+
		"--ignore-archive", location, cause)
}

// compare returns an error if an archive cannot be read, or has entries that the data directory lacks. For every other
// archive it prints the result.
func (c archiveCheck) compare(ctx context.Context, out io.Writer, r recovery.SurvivingState, only []base.ShardID, keys *sealed.Keyring) error {
	locations := r.Archives
	if c.location != "" {
		locations = []string{c.location}
	}
	for _, location := range locations {
		if c.ignore {
			fmt.Fprintf(out, "WARNING: the archive %s is ignored, and may have newer data.\n", location)
			continue
		}
		var newest archive.Moment
		var behind []base.ShardID
		a, err := archive.Open(location, keys)
		if err == nil {
			reading, cancel := context.WithTimeout(ctx, archiveCheckTimeout)
			newest, behind, err = r.BehindArchive(reading, a, only)
			cancel()
		}
		switch end := archive.Stamp(newest.Cut.Time); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return unreadableArchive(location, err)
		case len(behind) > 0:
			return fmt.Errorf("the archive %s has newer entries for shards %v, up to %s: keep them with "+
				"`vertebra backup restore --cluster %s`, or discard them with --ignore-archive", location, behind, end, r.Cluster)
		default:
			fmt.Fprintf(out, "The archive %s ends at %s and has nothing newer than this directory.\n", location, end)
		}
	}
	return nil
}
