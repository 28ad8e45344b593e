package archive

import (
	"context"
	"errors"
	"path"
	"time"

	"vertebra/storage/record"
)

// PutErasure records an erasure. Pruning never removes it. Its name has only its time and ID.
func (c Cluster) PutErasure(ctx context.Context, e record.Erasure) error {
	return c.archive.putJSON(ctx, path.Join(c.ID, "erasures", e.Time.UTC().Format(idTime)+"-"+e.ID), e)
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
