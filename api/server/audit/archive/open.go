package archive

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/consensus/pacing"
)

// OpenLog opens a node's audit log with the cluster's secret and anchor. It retries while the disk is full, and while
// the control group has no leader, because other nodes may still be starting.
func OpenLog(ctx context.Context, c backend.Cluster, o audit.Options) (*audit.Log, error) {
	for warned := false; ; {
		var known Anchor
		var log *audit.Log
		var err error
		if o.Secret, err = secret(ctx, c, o.Random); err == nil {
			known, _, err = ReadAnchor(ctx, c, o.Name)
		}
		o.AtLeast = known.Number
		if err != nil {
			err = fmt.Errorf("audit: %w", err)
		} else if log, err = audit.Open(o); err == nil {
			return log, nil
		}
		var retry *base.RetryError
		full := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
		if !full && !errors.As(err, &retry) && !errors.Is(err, base.ErrOutcomeUnknown) {
			return nil, err
		}
		pause := 200 * time.Millisecond
		if full {
			pause = 2 * time.Second // each attempt may leave an empty segment
			if !warned && o.Logger != nil {
				o.Logger.Warn("cannot open the audit log: the disk is full; waiting for free space")
			}
			warned = true
		}
		if !pacing.Sleep(ctx, pause) {
			return nil, err
		}
	}
}
