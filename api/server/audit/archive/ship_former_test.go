package archive_test

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"testing"
	"time"

	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/api/server/backend"
	"vertebra/storage/record"
)

// withMember is a cluster with one member.
type withMember struct {
	*apitest.Cluster
	server string
}

func (c withMember) Members() []backend.Member { return []backend.Member{{Server: c.server}} }

// The rest of a former node's log is shipped once, however often that is asked for, but never while it is a member.
func TestShippingAFormerLog(t *testing.T) {
	over, shipped := countingShards()
	dir := t.TempDir()
	s := openShipper(t, over, dir, "n1@ab")
	check(t, s.Log.Append(apitest.AccessAt(time.Now())))
	must(s.Round(t.Context()))
	check(t, s.Log.Append(apitest.AccessAt(time.Now()), apitest.AccessAt(time.Now())))
	check(t, s.Log.Close())

	o := audit.Options{
		FS: apitest.Files{}, Dir: dir, Random: rand.Reader, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	}
	_, err := archive.ShipFormer(t.Context(), withMember{over, "n1@ab"}, o, retention, nil)
	if !errors.Is(err, archive.ErrMemberLog) || shipped.Load() != 1 {
		t.Fatalf("for a member: %v, and %d entries in the shards", err, shipped.Load())
	}
	for range 2 {
		name, err := archive.ShipFormer(t.Context(), withMember{over, "n1@cd"}, o, retention, nil)
		if err != nil || name != "n1@ab" || shipped.Load() != 3 {
			t.Fatalf("log %q: %v, and %d entries in the shards, want 3", name, err, shipped.Load())
		}
	}
	o.Dir = t.TempDir()
	if _, err := archive.ShipFormer(t.Context(), over, o, retention, nil); !errors.Is(err, audit.ErrNoLog) {
		t.Errorf("for an empty directory: %v", err)
	}
}

// A restored cluster lacks the entries that were shipped after its backup, whatever the log's own mark says.
func TestShippingAFormerLogAfterARestore(t *testing.T) {
	for before := range 3 {
		// Both clusters get the same writes until the backup.
		restored, shipped := countingShards()
		original, backedUp := &apitest.Cluster{Time: restored.Time}, false
		original.Applied = func(m record.Mutation) error {
			if backedUp {
				return nil
			}
			_, err := restored.Update(t.Context(), m.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return m, nil
			})
			return err
		}
		dir := t.TempDir()
		s := openShipper(t, original, dir, "n1@ab")
		for i := range 4 {
			backedUp = i >= before
			check(t, s.Log.Append(apitest.AccessAt(time.Now())))
			must(s.Round(t.Context()))
		}
		check(t, s.Log.Close())
		o := audit.Options{
			FS: apitest.Files{}, Dir: dir, Random: rand.Reader, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		}
		must(archive.ShipFormer(t.Context(), restored, o, retention, nil))
		if shipped.Load() != 4 {
			t.Errorf("with %d entries in the backup, the shards have %d of 4", before, shipped.Load())
		}
	}
}
