package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"vertebra/storage/record"
)

// erasureName returns the name of an erasure's object, which has only its time and ID.
func (c Cluster) erasureName(e record.Erasure) string {
	return path.Join(c.ID, "erasures", e.Time.UTC().Format(idTime)+"-"+e.ID)
}

// PutErasure records an erasure, and replaces a corrupt record of it. Pruning never removes it.
func (c Cluster) PutErasure(ctx context.Context, e record.Erasure) error {
	name := c.erasureName(e)
	if err := c.archive.putJSON(ctx, name, e); !errors.Is(err, ErrExists) {
		return err
	}
	if intact, err := c.HasErasure(ctx, e); intact || err != nil {
		return err
	}
	if err := c.archive.store.remove(ctx, name); err != nil {
		return fmt.Errorf("replacing the corrupt %s: %w", name, err)
	}
	return c.archive.putJSON(ctx, name, e)
}

// HasErasure reports whether the record of an erasure exists and has the right checksum. Its key may have been retired.
func (c Cluster) HasErasure(ctx context.Context, e record.Erasure) (bool, error) {
	_, err := c.archive.get(ctx, c.erasureName(e))
	if err != nil && !IsUnreadable(err) {
		return false, err
	}
	return !IsDamage(err), nil
}

// Erasures returns the erasures that a point in time may lack, oldest first. It skips older ones, which may have been
// encrypted with a key that has since been retired. After an error it returns those that it could read.
func (c Cluster) Erasures(ctx context.Context, since time.Time) (found []record.Erasure, _ error) {
	folder := path.Join(c.ID, "erasures")
	items, err := c.archive.store.list(ctx, folder)
	errs := []error{err}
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
		errs = append(errs, err)
		if !IsUnreadable(err) {
			break // the archive is unreachable
		}
	}
	return found, errors.Join(errs...)
}
