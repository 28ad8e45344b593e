package cluster_test

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// kinds lists glob patterns for the files in a data directory.
var kinds = []string{
	"state/*.sst", "state/MANIFEST-*", "state/OPTIONS-*", "log/MANIFEST-*", "log/OPTIONS-*", "log/*.log", "log/*.sst",
	"index/*.zap", "index/root.bolt", "sums",
}

// flip changes one random byte in a file that matches the pattern kind.
func flip(t testing.TB, dir, kind string, r *rand.Rand) (file string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, kind))
	if err != nil {
		t.Fatal(err)
	}
	// Use the newest WAL or manifest, not a file kept for recycling.
	for i := len(files) - 1; i >= 0; i-- {
		content, err := os.ReadFile(files[i])
		if err != nil {
			t.Fatal(err)
		}
		if len(content) < 50 {
			continue
		}
		at := r.IntN(len(content))
		content[at] ^= byte(1 + r.IntN(255))
		if err := os.WriteFile(files[i], content, 0o600); err != nil {
			t.Fatal(err)
		}
		t.Logf("changed byte %d of %d of %s", at, len(content), files[i])
		return files[i]
	}
	t.Fatalf("no file of %s", kind)
	return ""
}

// restart restarts a node in its data directory, and repeats that if the node fails on corruption.
func restart(t testing.TB, was *cluster.Node, with func(*cluster.Config), others []*cluster.Node) *cluster.Node {
	t.Helper()
	for range 3 {
		config := NetworkConfig(t, filepath.Dir(was.Config().Dir), was.Config().NodeID, with, ListenAt(t, was.Config().Network.PeerAddress))
		config.Network.Join = []string{others[0].Control().Connections.Gossip.Address()}
		config.Network.Expect = 3
		n, err := cluster.Start(t.Context(), config)
		if errors.Is(err, base.ErrDamaged) {
			t.Log("did not start:", err)
			continue // as a supervisor would
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		cluster.DataDir(n).Scrub(t.Context()) // do not wait for the periodic scrub
		if cluster.DataDir(n).WrapIfDamaged(nil) == nil {
			return n
		}
		err = <-n.Failed()
		if !errors.Is(err, base.ErrDamaged) {
			t.Fatal(err)
		}
		t.Log("ended:", err)
		_ = n.Close()
	}
	t.Fatal("the node finds damage each time that it is started")
	return nil
}

// changedSeed returns the seed that selects the corrupted bytes: VERTEBRA_SEED, or 1.
func changedSeed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("VERTEBRA_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return seed
}

// A corrupt byte in any file is detected, never affects a result, and is repaired from other replicas.
func TestCorruptionIsDetectedAndRepaired(t *testing.T) {
	t.Parallel()
	order := rand.New(rand.NewPCG(changedSeed(t), 1)).Perm(len(kinds))
	order = order[:testenv.Size(4, len(order))]
	half := len(order) / 2
	for encrypted, changed := range map[bool][]int{false: order[:half], true: order[half:]} {
		r := rand.New(rand.NewPCG(changedSeed(t), uint64(changed[0])))
		RunSimulated(t, fmt.Sprint("encrypted ", encrypted), func(t *testing.T) {
			if !encrypted {
				testenv.SkipIfShort(t)
			}
			with := func(c *cluster.Config) {
				CompactOften(c)
				c.Grace = time.Millisecond
				if encrypted {
					c.Keys = OpenKeyring(t, &KeySource{Versions: []int{1}})
				}
			}
			nodes := StartCluster(t, 3, with)
			const people = 60
			Populate(t, nodes[0], people)
			for _, kind := range changed {
				last := nodes[2]
				if err := errors.Join(last.Host().Store.RollLogs(), last.Host().Workers.Indexer.Sync(t.Context()), last.Close()); err != nil {
					t.Fatal(err)
				}
				flip(t, last.Config().Dir, kinds[kind], r)
				nodes[2] = restart(t, last, with, nodes)
				AwaitReady(t, nodes[2])
				Settle(t, nodes[0])
				Until(t, "it holds all shards", func() bool { return len(LocalShards(nodes[2])) == 4 })
				Until(t, "it follows the control group", func() bool { return nodes[2].Table().Shards()[0].Serving() != nil })
				Until(t, "it is searched", func() bool { here, away := nodes[2].Table().Searchers(); return len(here) == 4 && len(away) == 0 })
				CheckAllPatients(t, nodes[2:], people)
				CompareAll(t, nodes[0])
			}
		})
	}
}

// A node with a corrupt log returns as a new raft server, so its Config.ExtraDirs directories are moved aside with the
// log.
func TestExtraDirsMoveWithCorruptLog(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		with := func(c *cluster.Config) { c.ExtraDirs = []string{"kept"} }
		nodes := StartCluster(t, 3, with)
		last := nodes[2]
		kept := filepath.Join(last.Config().Dir, "kept")
		if err := errors.Join(os.Mkdir(kept, 0o700), os.WriteFile(filepath.Join(kept, "file"), nil, 0o600), last.Close()); err != nil {
			t.Fatal(err)
		}
		flip(t, last.Config().Dir, "log/*.log", rand.New(rand.NewPCG(1, 1)))
		again := restart(t, last, with, nodes)
		if again.Identity() == last.Identity() {
			t.Fatal("the node votes with a log that was damaged")
		}
		if _, err := os.Stat(kept); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("it has what the former server kept: %v", err)
		}
		if _, err := os.Stat(filepath.Join(last.Config().Dir, "damaged", "kept", "file")); err != nil {
			t.Error(err)
		}
	})
}

// A second process that starts while a corrupt node is still shutting down must not touch its files or its corruption
// marker.
func TestRepairWaitsForShutdown(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.FS = storage.NewMemFS()
		n := StartNode(t, config)
		note := filepath.Join(config.Dir, "damage.json")
		if err := storage.WriteFile(config.FS, note, []byte(`{"folder":"index","file":"a","reason":"b"}`)); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Start(t.Context(), config); !errors.Is(err, storage.ErrInUse) {
			t.Errorf("started twice: %v", err)
		}
		if _, err := config.FS.Stat(note); err != nil {
			t.Errorf("the damage is forgotten: %v", err)
		}
		if _, err := os.Stat(filepath.Join(config.Dir, "index")); err != nil {
			t.Error(err)
		}
		CloseNode(t, n)
		again := StartNode(t, config)
		if _, err := config.FS.Stat(note); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("not mended: %v", err)
		}
		CloseNode(t, again)
	})
}

// A log with missing entries, as after corruption of the last manifest record, is repaired like any other corruption.
func TestALogThatLacksEntriesIsRepaired(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		for _, lost := range [][2]uint64{{2, 2}, {1, 2}} { // in the middle, at the start
			nodes := StartCluster(t, 3)
			Populate(t, nodes[0], 20)
			Settle(t, nodes[0])
			was := nodes[2]
			CloseNode(t, was)
			store, err := storage.Open(was.Config().Dir, storage.Options{FS: was.Config().FS})
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(store.Log(0).DeleteRange(lost[0], lost[1]), store.Close()); err != nil {
				t.Fatal(err)
			}
			if again := restart(t, was, func(*cluster.Config) {}, nodes); again.Identity() == was.Identity() {
				t.Errorf("without the entries %v it is the same raft server", lost)
			}
		}
	})
}

// A standalone node cannot repair corruption, so it does not start.
func TestStandaloneNodeRejectsCorruption(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n := StartNode(t, NodeConfig(dir))
		Populate(t, n, 20)
		CloseNode(t, n)
		r := rand.New(rand.NewPCG(1, 1))
		file := flip(t, dir, "log/*.log", r)
		before := treeOf(t, dir)
		if _, err := cluster.Start(t.Context(), NodeConfig(dir)); !errors.Is(err, base.ErrDamaged) || !strings.Contains(err.Error(), file) {
			t.Fatalf("started, or did not name %s: %v", file, err)
		}
		if after := treeOf(t, dir); after != before {
			t.Fatalf("changed:\n%s\nwas\n%s", after, before)
		}
	})
}

// treeOf returns a recursive listing of a directory.
func treeOf(t testing.TB, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		fmt.Fprintf(&all, "%s %x\n", path, content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// If a page of the search index is unreadable, searches go to other nodes and the node restarts with a new index.
func TestUnreadSearchIndex(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		const people = 60
		Populate(t, nodes[0], people)
		Settle(t, nodes[0])
		last := nodes[2]
		searched := func(n *cluster.Node) func() bool {
			return func() bool { _, away := n.Table().Searchers(); return len(away) == 0 }
		}
		Until(t, "it is searched", searched(last))
		if err := last.Host().Workers.Indexer.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		files, err := filepath.Glob(filepath.Join(last.Config().Dir, "index", "*.zap"))
		if err != nil || len(files) == 0 {
			t.Fatalf("the files are %q, %v", files, err)
		}
		for _, file := range files {
			if err := os.Truncate(file, 0); err != nil { // causes SIGBUS, like a bad sector
				t.Fatal(err)
			}
		}
		if of, _ := Find(t, last, FieldTown, "leeds", people); len(of) != people {
			t.Errorf("%d of %d found", len(of), people)
		}
		if err := <-last.Failed(); !errors.Is(err, base.ErrDamaged) {
			t.Fatalf("the node goes on: %v", err)
		}
		cluster.OnGroupFailure(cluster.Replicas(last), nil, errors.New("applying")) // a raft group may report the corruption first
		if err := <-last.Failed(); !errors.Is(err, base.ErrDamaged) {
			t.Errorf("the group's failure does not name the damage: %v", err)
		}
		_ = last.Close()
		nodes[2] = restart(t, last, func(*cluster.Config) {}, nodes)
		Until(t, "it is searched again", searched(nodes[2]))
		if of, _ := Find(t, nodes[2], FieldTown, "leeds", people); len(of) != people {
			t.Errorf("%d of %d found in the index that was made anew", len(of), people)
		}
	})
}

// With encryption, no file contains a name, town or NHS number. Without it, the same scan finds them.
func TestEncryptedDirectoryHasNoPlaintext(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		for _, encrypted := range []bool{false, true} {
			dir := t.TempDir()
			config := NodeConfig(dir)
			if encrypted {
				config.Keys = OpenKeyring(t, &KeySource{Versions: []int{1}})
			}
			n := StartNode(t, config)
			for i := range 50 {
				subject := record.Subject(fmt.Sprintf("9990000%03d", i))
				Update(t, n, subject, record.RequestID{}, Put(subject, fmt.Sprintf("Zebedee%03d", i), "wolverhampton"))
			}
			if err := errors.Join(n.Host().Store.RollLogs(), n.Host().Workers.Indexer.Sync(t.Context())); err != nil {
				t.Fatal(err)
			}
			for i := range 20 { // put some in the current WAL as well as in sstables
				subject := record.Subject(fmt.Sprintf("9990000%03d", i))
				Update(t, n, subject, record.RequestID{}, Put(subject, fmt.Sprintf("Zebedee%03d", i), "wolverhampton"))
			}
			found := map[string]int{}
			count := func() {
				tree := os.DirFS(dir)
				err := fs.WalkDir(tree, ".", func(path string, d fs.DirEntry, err error) error {
					if err != nil || d.IsDir() {
						return err
					}
					content, err := fs.ReadFile(tree, path)
					for _, word := range []string{"9990000", "Zebedee", "wolverhampton"} {
						if strings.Contains(string(content), word) {
							found[filepath.Dir(path)+" "+word]++
						}
					}
					return err
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			count()
			CloseNode(t, n)
			count()
			if encrypted != (len(found) == 0) {
				t.Errorf("encrypted %v: found %v", encrypted, found)
			}
			if !encrypted && (found["log 9990000"] == 0 || found["index 9990000"] == 0) {
				t.Errorf("the search does not find what is there: %v", found)
			}
		}
	})
}

// Wrong, missing and outdated keys are reported at startup, and no file is changed.
func TestDataDirectoryKeys(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		with := func(versions ...int) cluster.Config {
			config := NodeConfig(dir)
			if len(versions) > 0 {
				config.Keys = OpenKeyring(t, &KeySource{Versions: versions})
			}
			return config
		}
		n := StartNode(t, with(2))
		Populate(t, n, 10)
		CloseNode(t, n)
		before := treeOf(t, dir)
		wrong := NodeConfig(dir)
		wrong.Keys = OpenKeyring(t, wrongKeys{})
		for name, c := range map[string]struct {
			config cluster.Config
			want   error
		}{
			"no key":          {with(), sealed.ErrNoKey},
			"wrong key":       {wrong, sealed.ErrWrongKey},
			"missing version": {with(1, 3), sealed.ErrVersionMissing},
		} {
			if _, err := cluster.Start(t.Context(), c.config); !errors.Is(err, c.want) {
				t.Errorf("%s: %v", name, err)
			}
			if after := treeOf(t, dir); after != before {
				t.Fatalf("%s: something was changed", name)
			}
		}
		n = StartNode(t, with(2, 3))
		defer CloseNode(t, n)
		if body, _ := Get(t, n, "s7", base.Freshness{}); body != "name7|leeds" {
			t.Fatalf("read %q", body)
		}
	})
}

type wrongKeys struct{}

// Read implements sealed.Source.
func (wrongKeys) Read(context.Context) ([]byte, error) {
	return fmt.Appendf(nil, "2 %s\n", base64.StdEncoding.EncodeToString(make([]byte, sealed.KeyBytes))), nil
}

// An unencrypted directory is encrypted in the background and rotated to a new key, after which the old key can be
// removed, all without a restart.
func TestKeysAreRotated(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		n := StartNode(t, NodeConfig(dir))
		Populate(t, n, 20)
		CloseNode(t, n)
		source := &KeySource{Versions: []int{1}}
		config := NodeConfig(dir)
		config.Keys = OpenKeyring(t, source)
		if _, err := cluster.Start(t.Context(), config); !errors.Is(err, sealed.ErrNotEncrypted) {
			t.Fatalf("a folder in the clear was opened with a key: %v", err)
		}
		config.EncryptExisting = true
		n = StartNode(t, config)
		defer func() { CloseNode(t, n) }()
		needs := func(versions ...uint32) func() bool {
			return func() bool {
				s, err := n.Encryption()
				if err != nil {
					t.Fatal(err)
				}
				for _, v := range versions {
					if s.Files[v] == 0 {
						return false
					}
				}
				return len(s.Files) == len(versions)
			}
		}
		Until(t, "nothing is in the clear", needs(1))
		Populate(t, n, 30)
		source.Versions = []int{1, 2}
		if err := n.ReloadKeys(t.Context()); err != nil {
			t.Fatal(err)
		}
		Until(t, "no file needs the first version", needs(2))
		source.Versions = []int{2}
		if err := n.ReloadKeys(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i := range 30 {
			if body, _ := Get(t, n, record.Subject(fmt.Sprint("s", i)), base.Freshness{}); body != fmt.Sprintf("name%d|leeds", i) {
				t.Fatalf("read %q", body)
			}
		}
		CloseNode(t, n)
		config.EncryptExisting = false
		config.Keys = OpenKeyring(t, &KeySource{Versions: []int{2}})
		n = StartNode(t, config)
		if of, _ := Find(t, n, FieldTown, "leeds", 100); len(of) != 30 {
			t.Fatalf("%d are found", len(of))
		}
	})
}
