package e2e

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/backup"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/index/engine"
	"vertebra/index/indextest"
	"vertebra/lab/labdisk/tabletest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// Eight days after an erasure on a quiet cluster, the name is in no table, log entry or index segment of any node.
func TestAnErasedNameLeavesEveryFile(t *testing.T) {
	testenv.RequireLong(t)
	clustertest.Simulate(t, func(t *testing.T) {
		w := newErasureRig(t, 3)
		other := w.newPatient()
		clustertest.NoError(t, w.Host().Workers.Indexer.Sync(t.Context()))
		person := w.newPatient()
		fillSegment(t, w.spine)
		for _, kind := range w.kinds {
			if kind.write != nil {
				w.writeRecord(kind, person)
			}
		}
		for _, s := range w.spines {
			clustertest.NoError(t, s.Host().Workers.Indexer.Sync(t.Context()), s.Host().Store.RollLogs())
		}
		w.mustErase(person.number)
		w.collectGarbage()
		w.expect(w.admin("GET", "erasures"), 200, "erasures.0.swept", "true",
			"erasures.0.waitsFor", "the expiry of events, until 2026-11-28T00:00:00Z")
		before := filesWith(t, w.Config().Dir, person.family)
		for _, kind := range []string{"state.sst", "log.sst", "log.log", "a large segment"} {
			if !slices.Contains(before, kind) {
				t.Fatalf("the name is not in %s, but only in %q", kind, before)
			}
		}

		behind := w.spines[2].Table().ShardByID(1)
		behind.RetainLog(&shard.LogClaim{From: 2, Until: time.Now().Add(time.Hour)})
		w.pass(8 * oneDay)
		w.collectGarbage()
		w.awaitRegister("erasures.0.waitsFor", "n3: the backup archive, which still needs the log (shard 1)")
		behind.RetainLog(nil)
		w.awaitRegister("erasures.0.expunged", "true")
		for _, s := range w.spines {
			if left := filesWith(t, s.Config().Dir, person.family); len(left) > 0 {
				t.Errorf("%s still has the name in %q", s.Config().NodeID, left)
			}
			s.expect(s.readPatient(other.number), 200, "name.0.family", other.family)
		}
		clustertest.CheckIntegrity(t, w.spines[1].Node.Node)
		clustertest.CompareAll(t, w.Node.Node)
		clustertest.TakeBackup(t, w.Node.Node, backup.Job{Archive: t.TempDir()})
	})
}

// A copy of the store keeps an erasure from being clean, but does not delay the rewrite for a later one.
func TestAnErasureWaitsForCopiesOfTheStore(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const obstacle = "n1: an operator to delete damaged/ in its data directory"
		w := newErasureRig(t, 1)
		store, damaged := w.Host().Store, filepath.Join(w.Config().Dir, "damaged")
		patients := []*lifeNumber{w.newPatient(), w.newPatient()}
		clustertest.NoError(t, store.Copy(filepath.Join(damaged, "diverged")))
		for i, person := range patients {
			before, err := store.LastRewrite()
			clustertest.NoError(t, err)
			w.mustErase(person.number)
			w.collectGarbage()
			w.pass(8 * oneDay)
			w.collectGarbage()
			w.awaitRegister("erasures."+strconv.Itoa(i)+".waitsFor", obstacle)
			if last, _ := store.LastRewrite(); !last.Done || last.ID <= before.ID {
				t.Fatalf("after erasure %d, the last rewrite is %+v", i, last)
			}
		}
		clustertest.NoError(t, os.RemoveAll(damaged))
		w.awaitRegister("erasures.#.expunged", "[true,true]")

		// Release 0.6 overlooked copies, and recorded no rewrite.
		clustertest.NoError(t, store.Copy(filepath.Join(damaged, "diverged")), store.ForgetRewrite(t.Context()))
		w.awaitRegister("erasures.0.waitsFor", obstacle)
	})
}

// unmergeable is a number of live documents with which bleve never merges a node's segment.
const unmergeable = 125_001

// fillSegment puts the documents that await indexing into a segment that is too large to be merged.
func fillSegment(t *testing.T, s *spine) {
	clustertest.Pause(t, time.Second) // they reach the engine, and wait there for more
	updates := make([]engine.Update, unmergeable)
	filler := engine.Update{
		Slot: uint16(record.ControlSlot), Profile: s.Host().Profiles[record.Demographics].Number,
		Document: index.Document(nil).With(1, "x"),
	}
	for i := range updates {
		filler.ID = strconv.Itoa(i)
		updates[i] = filler
	}
	clustertest.NoError(t, s.Host().Index.Append(updates, engine.Position{}), s.Host().Index.Flush(t.Context()))
}

// filesWith returns the kinds of file in a data directory that have a name, as it is or once they are decoded.
func filesWith(t *testing.T, dir, name string) (kinds []string) {
	clustertest.Pause(t, time.Millisecond) // returns once no file is being written
	clustertest.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), "MANIFEST") { // see "What remains"
			return err
		}
		content, err := os.ReadFile(path)
		kind := filepath.Base(filepath.Dir(path)) + filepath.Ext(path)
		switch filepath.Ext(path) {
		case ".sst":
			content = append(tabletest.DecodeTable(t, content, kind == "state.sst"), content...)
		case ".zap":
			terms, documents := indextest.DecodeSegment(t, path)
			content = append(content, terms...)
			if documents > unmergeable {
				kind = "a large segment"
			}
		}
		if bytes.Contains(lowerASCII(content), lowerASCII([]byte(name))) {
			kinds = append(kinds, kind)
		}
		return err
	}))
	return kinds
}

// lowerASCII changes the ASCII letters of b to lower case, and returns b. On binary data, bytes.ToLower is many times slower.
func lowerASCII(b []byte) []byte {
	const caseBit = 'a' - 'A'
	for i, c := range b {
		if c-'A' < 26 {
			b[i] = c + caseBit
		}
	}
	return b
}
