package engine

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
	"time"

	"vertebra/index"
)

// taggingSealer prefixes each piece with the ID of its file, and so detects a piece that is opened with another key.
type taggingSealer struct{ rejectAll bool }

func (taggingSealer) NewFile() (string, func([]byte) []byte, error) {
	id := rand.Text()
	return id, func(piece []byte) []byte { return append([]byte(id), piece...) }, nil
}

func (s taggingSealer) OpenFile(id string) (func([]byte) ([]byte, error), error) {
	return func(sealed []byte) ([]byte, error) {
		piece, ok := bytes.CutPrefix(sealed, []byte(id))
		if !ok || s.rejectAll {
			return nil, errors.New("the piece has another key")
		}
		return bytes.Clone(piece), nil
	}, nil
}

// closePersisted closes an engine once bleve has nothing more to write.
func closePersisted(t *testing.T, e *Engine) {
	t.Helper()
	waitUntil(t, func() bool {
		stats := e.scorch().StatsMap()
		persisted := stats["LastPersistedEpoch"].(uint64)
		return persisted > 0 && persisted == stats["LastMergedEpoch"] && persisted >= stats["CurRootEpoch"].(uint64)
	})
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

// mergedIndex builds an encrypted index whose segment comes from a merge, and so has an empty list of deletions.
func mergedIndex(t *testing.T) (options Options, name string) {
	options = Options{Dir: t.TempDir(), Sealer: taggingSealer{}, BatchInterval: time.Hour}
	e := open(t, options)
	for i := range uint64(2) {
		feed(t, e, entry{Shard: 1, Index: i + 1, ID: fmt.Sprint(i), Profile: 1, Document: named("smith", "19700314")})
		flush(t, e)
	}
	if err := e.scorch().ForceMerge(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	closePersisted(t, e)
	return options, e.Name()
}

func TestEncryptedIndexSurvivesIdleRestarts(t *testing.T) {
	options, name := mergedIndex(t)
	for restart := range 3 {
		e := open(t, options)
		if e.Name() != name || e.Indexed(1) != 2 {
			t.Fatalf("restart %d lost the index", restart+1)
		}
		wantFound(t, found(t, e, []uint16{1}, is(family, "smith")), "1/0", "1/1")
		closePersisted(t, e)
		if failures := e.counts.failures.Load(); failures > 0 {
			t.Errorf("restart %d counted %d failures", restart+1, failures)
		}
	}
}

// Bleve would go on with an empty index, and write new segments over the files of the old one.
func TestUnreadableSnapshotIsDamage(t *testing.T) {
	options, _ := mergedIndex(t)
	options.Profiles = []*index.Profile{person()}
	options.Sealer = taggingSealer{rejectAll: true}
	e, err := Open(options)
	if err == nil {
		defer e.Close()
	}
	if !errors.Is(err, index.ErrDamaged) {
		t.Fatalf("Open returned %v, want ErrDamaged", err)
	}
}
