package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"time"

	"vertebra/cluster/backup/objstore"
)

// WriteClaim is a leader's claim to a cluster's part of the archive. Only the claim with the highest epoch is valid, and a
// conditional write ensures that each epoch has one owner.
type WriteClaim struct {
	Epoch uint64 `json:"epoch"`
	// Serial and Token are recorded in the cluster before the claim is written. A clone of the cluster does not know
	// the tokens that were issued after it was copied.
	Serial uint64 `json:"serial"`
	Token  string `json:"token"`
}

// ErrSuperseded means that a claim is no longer the valid one.
var ErrSuperseded = errors.New("this node is no longer the archive's writer")

func (c Cluster) writerName(epoch uint64) string { return fmt.Sprintf("%s/writers/%016x", c.ID, epoch) }

// unencrypted returns the archive without keys. Claims hold no secret, and must stay readable after a key is retired.
func (c Cluster) unencrypted() *Archive { return &Archive{store: c.archive.store} }

func (c Cluster) epochs(ctx context.Context) (epochs []uint64, err error) {
	items, err := c.archive.store.list(ctx, path.Join(c.ID, "writers"))
	for _, found := range items {
		if epoch, err := strconv.ParseUint(found.Name, 16, 64); err == nil && len(found.Name) == 16 {
			epochs = append(epochs, epoch)
		}
	}
	return epochs, err
}

// Writer returns the valid claim, or the zero value if there is none. A damaged claim has only its epoch.
func (c Cluster) Writer(ctx context.Context) (w WriteClaim, err error) {
	epochs, err := c.epochs(ctx)
	if len(epochs) == 0 {
		return w, err
	}
	newest := epochs[len(epochs)-1]
	if err = c.unencrypted().getJSON(ctx, c.writerName(newest), &w); errors.Is(err, objstore.ErrDamaged) {
		return WriteClaim{Epoch: newest}, nil
	}
	return w, err
}

// Claim writes a claim. It returns ErrSuperseded if another writer took the epoch first.
func (c Cluster) Claim(ctx context.Context, w WriteClaim) error {
	if err := c.unencrypted().putJSON(ctx, c.writerName(w.Epoch), w); err != nil && !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return c.CheckClaim(ctx, w)
}

// CheckClaim returns ErrSuperseded if a claim has a successor, has disappeared, or was overwritten on a server that
// ignores conditions.
func (c Cluster) CheckClaim(ctx context.Context, w WriteClaim) error {
	if _, err := c.archive.store.get(ctx, c.writerName(w.Epoch+1)); err == nil {
		return ErrSuperseded
	} else if !errors.Is(err, objstore.ErrMissing) {
		return err
	}
	var stored WriteClaim
	err := c.unencrypted().getJSON(ctx, c.writerName(w.Epoch), &stored)
	if objstore.IsDamage(err) || err == nil && stored != w {
		return ErrSuperseded
	}
	return err
}

// Exists reports whether the archive has a claim or a backup of the cluster. An unmounted share has neither.
func (c Cluster) Exists(ctx context.Context) (bool, error) {
	if epochs, err := c.epochs(ctx); err != nil || len(epochs) > 0 {
		return err == nil, err
	}
	ids, err := c.ids(ctx, "backups")
	return len(ids) > 0, err
}

// PutConflict records that a copy of the cluster found the archive in use by another copy.
func (c Cluster) PutConflict(ctx context.Context, now time.Time) error {
	return c.archive.putJSON(ctx, path.Join(c.ID, "conflicts", NewID(now)), struct{}{})
}

// WriterConflictTimes returns the times of the first and last recorded conflicts, or zero times.
func (c Cluster) WriterConflictTimes(ctx context.Context) (first, last time.Time, err error) {
	ids, err := c.ids(ctx, "conflicts")
	if len(ids) == 0 {
		return first, last, err
	}
	return timeOfID(ids[0]), timeOfID(ids[len(ids)-1]), nil
}

// checkUndisputed returns ErrSeveral if two copies of the cluster may have been running at the given time.
func (c Cluster) checkUndisputed(ctx context.Context, at time.Time) error {
	first, _, err := c.WriterConflictTimes(ctx)
	if first.IsZero() || at.Before(first.Add(-clockMargin)) {
		return err
	}
	return fmt.Errorf("%w: two copies of cluster %s were running at %s, and only the history of the one that "+
		"held the archive can be restored from it", ErrSeveral, c.ID, Stamp(first))
}
