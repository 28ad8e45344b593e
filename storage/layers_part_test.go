package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/lab/testenv"
)

// postingKey returns a key in the postings of shard 1.
func postingKey(n int) []byte { return fmt.Appendf(appendSpace(nil, spacePosting, 1), "%08d", n) }

// twoTables returns a store whose shard has a table that is sent whole, and above it one that is rewritten.
func twoTables(t *testing.T, dir string, o Options, keys, valueBytes int) *replica {
	s, err := Open(dir, o)
	must(t, err)
	shard, err := s.Shard(1, 0, 3)
	must(t, err)
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, valueBytes)
	for _, path := range []string{"lower.sst", "upper.sst"} {
		path = s.fs.PathJoin(dir, path)
		w := newOpenTableWriter(s.tables, s.state.FormatMajorVersion())
		for n := range keys {
			_, _ = random.Read(value)
			must(t, w.set(postingKey(n), value))
		}
		if s.fs.PathBase(path) == "upper.sst" { // it crosses the shard's edge
			must(t, w.set(appendSpace(nil, spacePosting, 2), nil))
		}
		table, err := w.close()
		must(t, errors.Join(err, writeFile(s.fs, path, table), s.state.Ingest(t.Context(), []string{path})))
	}
	_, err = shard.Apply(1, 1, nil)
	must(t, err)
	return &replica{store: s, shard: shard}
}

// A flipped bit anywhere in a source's table is reported as damage to that store, unless the part does not need it.
func TestAFlippedBitAtTheSourceIsNeverSent(t *testing.T) {
	t.Parallel()
	for _, encrypt := range []bool{false, true} {
		disk, reports := NewMemFS(), 0
		o := Options{FS: disk, Events: Events{Damaged: func(*DamageError) { reports++ }}}
		if encrypt {
			o.FS = encrypted(disk)
		}
		from := twoTables(t, "data", o, 20, 30)
		layers, m := layersOf(t, from.shard)
		if len(m.Parts) != 2 {
			t.Fatalf("%d parts", len(m.Parts))
		}
		// The database gets other tables, so that only the copy reads the damaged ones.
		compact(t, from.store, allKeys())
		for number, table := range layers.tables {
			want, err := partOf(layers, number)
			must(t, err)
			path := fmt.Sprintf("data/state/%06d.sst", uint64(table.BackingSSTNum))
			stored, err := ReadFile(disk, path)
			must(t, err)
			for bit := 0; bit < 8*len(stored); bit += testenv.Size(401, 1) {
				stored[bit/8] ^= 1 << (bit % 8)
				must(t, writeFile(disk, path, bytes.Clone(stored)))
				stored[bit/8] ^= 1 << (bit % 8)
				reports = 0
				got, err := partOf(layers, number)
				if reported := errors.Is(err, ErrDamaged) && reports == 1; !reported && (err != nil || !bytes.Equal(got, want)) {
					t.Fatalf("part %d, bit %d of %d: %d reports, %v", number, bit, 8*len(stored), reports, err)
				}
			}
			must(t, writeFile(disk, path, stored))
		}
		must(t, layers.Close())
		from.close(t)
	}
}

// A connection that breaks off is no damage to the table that was being sent.
func TestAFailedSendIsNoDamage(t *testing.T) {
	o := Options{FS: NewMemFS(), Events: Events{Damaged: func(d *DamageError) { t.Errorf("reported %v", d) }}}
	from := twoTables(t, "data", o, 600, 1000)
	defer from.close(t)
	layers, m := layersOf(t, from.shard)
	defer layers.Close()
	for number := range m.Parts {
		if err := layers.WritePart(number, func([]byte) error { return io.ErrUnexpectedEOF }); err != io.ErrUnexpectedEOF {
			t.Errorf("part %d: %v", number, err)
		}
	}
}

// The receiver rejects what it could not install, even if the trailer is right.
func TestLayersAreCheckedOnArrival(t *testing.T) {
	from := twoTables(t, "data", Options{FS: NewMemFS()}, 20, 30)
	to, err := Open("data", Options{FS: NewMemFS()})
	must(t, err)
	defer func() { from.close(t); must(t, to.Close()) }()
	layers, m := layersOf(t, from.shard)
	defer layers.Close()
	i, err := to.Import(m)
	must(t, err)
	reject := func(what string, table []byte) {
		sum := m.newTrailer(0)
		_, _ = sum.Write(table)
		if err := i.Add(0, sum.Sum(table)); !errors.Is(err, ErrPart) {
			t.Fatalf("%s: %v", what, err)
		}
	}
	part, err := partOf(layers, 0)
	must(t, err)
	for at := range len(part) - trailerBytes {
		table := bytes.Clone(part[:len(part)-trailerBytes])
		table[at] ^= 1 << (at % 8)
		reject(fmt.Sprint("a flipped bit in byte ", at), table)
	}
	build := func(format sstable.TableFormat, write func(*sstable.Writer) error) []byte {
		var memory tableMemory
		w := sstable.NewWriter(&memory, optionsOf(to.tables).MakeWriterOptions(0, format))
		must(t, errors.Join(write(w), w.Close()))
		return memory.Bytes()
	}
	current := to.state.FormatMajorVersion().MaxTableFormat()
	for what, write := range map[string]func(*sstable.Writer) error{
		"a key beyond the part":      func(w *sstable.Writer) error { return w.Set(postingKey(20), nil) },
		"a deletion beyond the part": func(w *sstable.Writer) error { return w.DeleteRange(postingKey(1), postingKey(21)) },
		"a range key":                func(w *sstable.Writer) error { return w.RangeKeyDelete(postingKey(1), postingKey(2)) },
		"a sequence number": func(w *sstable.Writer) error {
			return w.Raw().Add(pebble.MakeInternalKey(postingKey(1), 7, pebble.InternalKeyKindSet), nil, false)
		},
	} {
		reject(what, build(current, write))
	}
	reject("an unsupported format", build(sstable.TableFormatRocksDBv2, func(w *sstable.Writer) error { return w.Set(postingKey(1), nil) }))
	if err := i.Add(1, part); !errors.Is(err, ErrPart) {
		t.Errorf("a table in another's place: %v", err)
	}
	if left, _ := to.fs.List(to.importDir(1)); len(left) != 1 {
		t.Errorf("the rejected parts have left %v", left)
	}
}

// Neither side holds a table in memory, whether it is sent whole or rewritten.
func TestLargeTablesAreStreamed(t *testing.T) {
	tableBytes := testenv.Size(48, 256) << 20
	from := twoTables(t, t.TempDir(), Options{FS: vfs.Default}, tableBytes/4000, 4000)
	to, err := Open(t.TempDir(), Options{})
	must(t, err)
	defer func() { must(t, to.Close()) }()
	layers, m := layersOf(t, from.shard)
	defer func() { must(t, layers.Close()); from.close(t) }()
	i, err := to.Import(m)
	must(t, err)
	liveBytes := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	for _, n := range i.Missing() {
		staged, err := i.Stage(n)
		must(t, err)
		before, most, passed := liveBytes(), 0, 0
		sample := func(bytes int) error {
			if passed += bytes; passed >= tableBytes/6 {
				most, passed = max(most, liveBytes()-before), 0
			}
			return nil
		}
		must(t, layers.WritePart(n, func(piece []byte) error { return errors.Join(staged.Append(piece), sample(len(piece))) }))
		must(t, errors.Join(staged.Check(sample), staged.Keep()))
		t.Logf("part %d of %d bytes took %d bytes of memory", n, m.Parts[n].Bytes, most)
		if most > 8<<20 || m.Parts[n].Bytes < uint64(tableBytes) {
			t.Error("that is too much memory, or too small a table")
		}
	}
}
