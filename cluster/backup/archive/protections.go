package archive

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"vertebra/storage/record"
)

func (c Cluster) protectionsFolder() string { return path.Join(c.ID, "protections") }

// PutProtections records some protections in one object, whose name has the time of the newest and a digest of all.
func (c Cluster) PutProtections(ctx context.Context, some []record.Protection) error {
	newest := slices.MaxFunc(some, func(a, b record.Protection) int { return a.Time.Compare(b.Time) })
	content, err := json.Marshal(some)
	if err != nil {
		return err
	}
	digest := sha256.Sum256(content)
	name := path.Join(c.protectionsFolder(), fmt.Sprintf("%s-%x", newest.Time.UTC().Format(idTime), digest[:16]))
	if _, err := c.archive.put(ctx, name, content); !errors.Is(err, ErrExists) {
		return err
	}
	return nil // an earlier attempt wrote it
}

// Protections returns the recorded protections that a point in time may lack, and some that it has. It skips older
// objects, which may have been encrypted with a key that has since been retired. It reports each unreadable object to
// skip, and fails only if the archive is unreachable.
func (c Cluster) Protections(ctx context.Context, since time.Time, skip func(error)) ([]record.Protection, error) {
	names, err := c.protectionNames(ctx, func(newest time.Time) bool { return !isWellBefore(newest, since) })
	if err != nil {
		return nil, err
	}
	objects := make([][]record.Protection, len(names))
	unreadable := make([]error, len(names))
	err = forEach(ctx, len(names), readAhead, func(ctx context.Context, i int) error {
		err := c.archive.getJSON(ctx, names[i], &objects[i])
		if IsUnreadable(err) {
			objects[i], unreadable[i] = nil, err
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, err := range unreadable {
		if err != nil {
			skip(err)
		}
	}
	return slices.Concat(objects...), nil
}

// isWellBefore reports whether one time precedes another, even if they are from the clocks of different leaders.
func isWellBefore(a, b time.Time) bool { return a.Before(b.Add(-clockMargin)) }

// protectionNames returns the names of the objects of protections for whose newest time include is true.
func (c Cluster) protectionNames(ctx context.Context, include func(newest time.Time) bool) ([]string, error) {
	items, err := c.archive.store.list(ctx, c.protectionsFolder())
	var names []string
	for _, item := range items {
		if protectionsPattern.MatchString(item.Name) && include(timeOfID(item.Name)) {
			names = append(names, path.Join(c.protectionsFolder(), item.Name))
		}
	}
	return names, err
}

// Has reports whether a cut includes a protection. The log indexes of a slot rise through splits and merges.
func (c Cut) Has(p record.Protection) bool {
	slot := record.Subject(p.Subject).Slot()
	return slices.ContainsFunc(c.Shards, func(s ShardCut) bool {
		return s.Low <= slot && slot <= s.High && p.Index <= s.Index
	})
}
