package archive

import (
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/consensus/pacing"
)

// ErrMemberLog means that a log belongs to a node that is still a member of the cluster. That node ships it when it
// starts, and would then store the same entries again.
var ErrMemberLog = errors.New("the log's node is still a member of the cluster: start it, or remove it first")

// ShipFormer ships the rest of the log in o.Dir, whose node has left the cluster or has a new identity, and returns the
// log's name. It ignores o.Name, retries until ctx is done, and may be repeated. keep is the retention of the entries,
// and objects is as in a [Shipper].
func ShipFormer(
	ctx context.Context, c backend.Cluster, o audit.Options, keep time.Duration, objects *Objects,
) (name string, err error) {
	stored, err := audit.Inspect(o.FS, o.Dir)
	if err != nil {
		return "", err
	}
	o.Name = stored.Name
	if slices.ContainsFunc(c.Members(), func(m backend.Member) bool { return m.Server == o.Name }) {
		return o.Name, ErrMemberLog
	}
	log, err := OpenLog(ctx, c, o)
	if err != nil {
		return o.Name, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	anchor, _, err := ReadAnchor(ctx, c, o.Name)
	if err != nil {
		return o.Name, err
	}
	if err := log.ShipAgain(anchor.KnownShipped()); err != nil {
		return o.Name, err
	}
	// The anchor stays as it is, because this may be a copy of the log, and the original must still verify.
	s := &Shipper{Cluster: c, Log: log, Keep: keep, Objects: objects, Logger: o.Logger}
	for {
		_, err := s.advance(ctx, true)
		if s.completeTo.Load() > 0 {
			return o.Name, nil
		}
		if !pacing.Sleep(ctx, shipEvery/10) {
			return o.Name, errors.Join(err, ctx.Err())
		}
	}
}
