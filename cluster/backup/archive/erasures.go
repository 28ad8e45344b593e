package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/storage/record"
)

// ErrUnreachable marks an error of [Cluster.Erasures] that another attempt may not have.
var ErrUnreachable = errors.New("cannot reach the record of erasures")

// erasureName returns the name of an erasure's object, which has only its time and ID.
func (c Cluster) erasureName(e record.Erasure) string {
	return path.Join(c.ID, "erasures", e.Time.UTC().Format(idTime)+"-"+e.ID)
}

// PutErasure records an erasure, and replaces a corrupt record of it. Pruning never removes it.
func (c Cluster) PutErasure(ctx context.Context, e record.Erasure) error {
	return c.archive.putOrRepair(ctx, c.erasureName(e), e)
}

// HasErasure reports whether the record of an erasure exists and has the right checksum. Its key may have been retired.
func (c Cluster) HasErasure(ctx context.Context, e record.Erasure) (bool, error) {
	return c.archive.isIntact(ctx, c.erasureName(e))
}

// putOrRepair writes an object with a name that determines its content. It keeps an intact one, and replaces a corrupt
// one.
func (a *Archive) putOrRepair(ctx context.Context, name string, value any) error {
	if err := a.putJSON(ctx, name, value); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	if intact, err := a.isIntact(ctx, name); intact || err != nil {
		return err
	}
	if err := a.store.remove(ctx, name); err != nil {
		return fmt.Errorf("replacing the corrupt %s: %w", name, err)
	}
	return a.putJSON(ctx, name, value)
}

// isIntact reports whether an object exists and has the right checksum.
func (a *Archive) isIntact(ctx context.Context, name string) (bool, error) {
	_, err := a.get(ctx, name)
	if err != nil && !objstore.IsUnreadable(err) {
		return false, err
	}
	return !objstore.IsDamage(err), nil
}

// Erasures returns the erasures that a point in time may lack, oldest first. It skips older ones, which may have been
// encrypted with a key that has since been retired. After an error it returns those that it could read.
func (c Cluster) Erasures(ctx context.Context, since time.Time) (found []record.Erasure, _ error) {
	folder := path.Join(c.ID, "erasures")
	items, err := c.archive.store.list(ctx, folder)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	var errs []error
	for _, item := range items {
		if timeOfID(item.Name).Before(since.Add(-clockMargin)) {
			continue
		}
		var e record.Erasure
		err := c.archive.getJSON(ctx, path.Join(folder, item.Name), &e)
		if err == nil {
			found = append(found, e)
			continue
		}
		if !objstore.IsUnreadable(err) {
			errs = append(errs, fmt.Errorf("%w: %w", ErrUnreachable, err))
			break
		}
		errs = append(errs, err)
	}
	return found, errors.Join(errs...)
}
