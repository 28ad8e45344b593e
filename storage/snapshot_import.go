package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Importer receives the parts of a snapshot in any order and installs them atomically. Each part is durable when Add
// returns, so a transfer can resume after a crash. It is safe for concurrent use.
type Importer struct {
	store    *Store
	manifest Manifest
	dir      string

	mu   sync.Mutex
	have []bool
}

// Import starts or resumes an import of m. If an earlier import used a different manifest, the parts common to both are
// kept. The shard is unchanged until Commit.
//
// Import returns [ErrOutOfOrder] if the shard is ahead of the snapshot. It returns [ErrShardRange] if the snapshot's
// slots could not result from splitting or merging the shard, or overlap another open shard.
func (s *Store) Import(m Manifest) (*Importer, error) {
	if err := errors.Join(m.check(), s.admits(&m)); err != nil {
		return nil, err
	}
	i := &Importer{store: s, manifest: m, dir: s.importDir(m.Shard), have: make([]bool, len(m.Parts))}
	if err := i.open(); err != nil {
		return nil, fmt.Errorf("storage: import: %w", noSpace(err))
	}
	return i, nil
}

// admits checks that m is compatible with the store's current shards.
func (s *Store) admits(m *Manifest) error {
	kept, found, err := s.readShardMeta(m.Shard)
	if err != nil {
		return err
	}
	if found && !m.follows(&kept.Bounds) {
		return fmt.Errorf("%w: shard %d has %d to %d on disk", ErrShardRange, m.Shard, kept.Low, kept.High)
	}
	if found && kept.index > m.Index {
		return fmt.Errorf("%w: snapshot at %d, applied %d", ErrOutOfOrder, m.Index, kept.index)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if open := s.shards[m.Shard]; open != nil && m.Generation < open.Bounds().Generation {
		return ErrBeforeSplit
	} else if open != nil && !m.follows(open.Bounds()) {
		return fmt.Errorf("%w: shard %d is open with %d to %d", ErrShardRange, m.Shard, open.Bounds().Low, open.Bounds().High)
	}
	if m.Folding() && s.shards[m.Absorbed] != nil {
		return fmt.Errorf("%w: shard %d has absorbed shard %d, which is still here", ErrShardRange, m.Shard, m.Absorbed)
	}
	return s.checkSlotsFree(m.Shard, m.Low, m.High)
}

// open finds the reusable parts of an earlier attempt and removes the rest.
func (i *Importer) open() error {
	fs := i.store.fs
	want := i.manifest.AppendBinary(nil)
	kept, err := ReadFile(fs, i.manifestPath())
	if err == nil && bytes.Equal(kept, want) {
		for n := range i.have {
			_, err := fs.Stat(i.partPath(n))
			i.have[n] = err == nil
		}
		return nil
	}
	var alike map[int]int
	if former, err := DecodeManifest(kept); err == nil {
		alike = i.manifest.partsIn(&former)
	}
	if len(alike) == 0 {
		if err := fs.RemoveAll(i.dir); err != nil {
			return err
		}
	}
	if err := MakeDir(fs, i.dir); err != nil {
		return err
	}
	if err := i.adopt(alike); err != nil {
		return err
	}
	// The directory and its parent must be as durable as the parts.
	err = errors.Join(syncDir(fs, i.store.dir), syncDir(fs, fs.PathDir(i.dir)))
	return errors.Join(err, WriteFile(fs, i.manifestPath(), want))
}

// adopt renumbers the reusable parts of the previous import and removes the others. A directory without a manifest is
// discarded after a crash, so the old manifest is removed first and the caller writes the new one last.
func (i *Importer) adopt(alike map[int]int) error {
	fs := i.store.fs
	if len(alike) == 0 {
		return nil
	}
	if err := errors.Join(fs.Remove(i.manifestPath()), syncDir(fs, i.dir)); err != nil {
		return err
	}
	for part, was := range alike {
		err := fs.Rename(i.partPath(was), i.partPath(part)+".kept")
		if err != nil && !errors.Is(err, os.ErrNotExist) { // a missing part was never received
			return err
		}
		i.have[part] = err == nil
	}
	names, err := fs.List(i.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".kept") {
			if err := fs.Remove(fs.PathJoin(i.dir, name)); err != nil {
				return err
			}
		}
	}
	for part, have := range i.have {
		if have {
			if err := fs.Rename(i.partPath(part)+".kept", i.partPath(part)); err != nil {
				return err
			}
		}
	}
	return syncDir(fs, i.dir)
}

func (i *Importer) manifestPath() string { return i.store.fs.PathJoin(i.dir, "manifest") }

func (i *Importer) partPath(n int) string {
	return i.store.fs.PathJoin(i.dir, fmt.Sprintf("part-%06d.sst", n))
}

// Missing returns the numbers of the parts not yet received.
func (i *Importer) Missing() (parts []int) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for n, have := range i.have {
		if !have {
			parts = append(parts, n)
		}
	}
	return parts
}

// Add verifies and stores a part. It returns [ErrPart] if the part does not match the manifest, in which case the
// caller should fetch it again. Adding a part twice has no effect.
func (i *Importer) Add(number int, part []byte) error {
	checked, err := i.Check(number, part, nil)
	if err != nil {
		return err
	}
	return i.AddChecked(checked)
}

// CheckedPart is a part that matches an importer's manifest.
type CheckedPart struct {
	number int
	table  []byte
}

// Check is the first half of Add, which only computes. The result refers to part. If pace is not nil, Check calls it
// after each stride, and returns its error as it is.
func (i *Importer) Check(number int, part []byte, pace func(bytes int) error) (CheckedPart, error) {
	if number < 0 || number >= len(i.manifest.Parts) {
		return CheckedPart{}, fmt.Errorf("%w: %d of %d", ErrPart, number, len(i.manifest.Parts))
	}
	table, err := stripChecksum(part)
	if err != nil {
		return CheckedPart{}, err
	}
	if err := checkTable(i.store, table, &i.manifest, &i.manifest.Parts[number], pace); err != nil {
		return CheckedPart{}, err
	}
	return CheckedPart{number, table}, nil
}

// AddChecked is the second half of Add. It stores a part that this importer's Check has accepted.
func (i *Importer) AddChecked(part CheckedPart) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.have[part.number] {
		return nil
	}
	if err := WriteFile(i.store.fs, i.partPath(part.number), part.table); err != nil {
		return fmt.Errorf("storage: import: %w", noSpace(err))
	}
	i.have[part.number] = true
	return nil
}

// Abort abandons the import and removes its files.
func (i *Importer) Abort() error { return i.store.fs.RemoveAll(i.dir) }

// Commit atomically and durably replaces the shard's state with the snapshot, and returns the shard. In the same step
// it empties the index queue and replaces all local values with notes, which lets the caller record that the search
// index needs rebuilding.
//
// Commit must not run concurrently with Apply. An open shard continues from the manifest's index, and its existing
// views keep the old state until they are closed. A crash leaves either the old state or the new, and Import can resume
// with the stored parts.
func (i *Importer) Commit(notes map[string][]byte) (*Shard, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for n, have := range i.have {
		if !have {
			return nil, fmt.Errorf("%w: %d is missing", ErrPart, n)
		}
	}
	i.store.merging.RLock()
	defer i.store.merging.RUnlock()
	if err := i.store.admits(&i.manifest); err != nil {
		return nil, err
	}
	i.store.directory.lock.acquire()
	defer i.store.directory.lock.release()
	tables, err := i.tables(notes)
	if err != nil {
		return nil, fmt.Errorf("storage: import: %w", noSpace(err))
	}
	if err := i.ingest(tables); err != nil {
		return nil, fmt.Errorf("storage: import: %w", noSpace(err))
	}
	shard, err := i.store.Replica(i.manifest.Shard, i.manifest.Bounds)
	if err != nil {
		return nil, err
	}
	shard.failed = nil
	shard.queued.Store(0)
	shard.collected.Store(0)
	shard.expired.Store(0)
	i.store.reads.markAllWritten(shard, i.manifest.Index)
	i.store.reads.forget()
	i.store.sketches.forget(shard.id)
	shard.publish(i.manifest.shardMeta())
	i.store.fs.RemoveAll(i.dir) // on failure, the next Open cleans up
	return shard, nil
}

func (m *Manifest) shardMeta() shardMeta {
	return shardMeta{Bounds: m.Bounds, index: m.Index, term: m.Term, time: m.Time, floor: m.Floor}
}

// tables returns the files to ingest: the parts, plus sstables that replace the node-local keys and delete ranges that
// the shard no longer owns. The parts are passed as hard links, because ingestion removes its inputs before it is
// durable. The caller must hold the directory's lock until the files are ingested.
func (i *Importer) tables(notes map[string][]byte) (paths []string, err error) {
	fs := i.store.fs
	for n := range i.have {
		path := i.partPath(n) + ".link"
		if err := fs.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		if err := fs.Link(i.partPath(n), path); err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	kept, found, err := i.store.readShardMeta(i.manifest.Shard)
	if err != nil {
		return nil, err
	}
	values, slots := map[string][]byte{}, slotRange(i.manifest.Low, i.manifest.High)
	for name, value := range notes {
		values[string(appendSpace(nil, spaceLocal, i.manifest.Shard))+name] = value
	}
	if found {
		slots = slots.union(slotRange(kept.Low, kept.High))
	}
	spans := append(localSpans(i.manifest.Shard), kept.releasedSpans(&i.manifest.Bounds)...)
	if complete := i.store.directory.invalidate(slots); complete != nil {
		spans, values[string(completeSlotsKey())] = append(spans, within(completeSlotsKey())), complete
	}
	for n, own := range spans {
		w := newTableWriter(i.store, own)
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if string(own.low) <= key && key < string(own.high) {
				w.set([]byte(key), values[key])
			}
		}
		table, err := w.close() // also reports errors from set
		if err != nil {
			return nil, err
		}
		path := fs.PathJoin(i.dir, fmt.Sprintf("own-%d.sst", n))
		if err := writeFile(fs, path, table); err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// ingest installs the tables durably. The flush is needed because the database has no WAL, and an ingestion that
// overlaps a memtable is queued behind it.
func (i *Importer) ingest(tables []string) error {
	s := i.store
	s.mu.Lock()
	open := s.shards[i.manifest.Shard]
	s.mu.Unlock()
	if open == nil {
		return errors.Join(s.state.Ingest(context.Background(), tables), s.state.Flush())
	}
	// As in apply, a view that sees the new state must also see its floor.
	floor := open.Floor()
	open.releaseAbsorbed()
	open.floor.Store(max(floor, i.manifest.Floor))
	if i.manifest.Generation != open.Bounds().Generation {
		open.floor.Store(i.manifest.Index) // block reads of the upper half until the new bounds are published
	}
	if err := s.state.Ingest(context.Background(), tables); err != nil {
		open.floor.Store(floor)
		return err
	}
	open.failed = s.state.Flush() // never apply on top of an ingestion that is not durable
	return open.failed
}

// importDir returns the staging directory for a shard's import.
func (s *Store) importDir(id ShardID) string {
	return s.fs.PathJoin(s.dir, "import", fmt.Sprintf("shard-%d", id))
}

// sweepImports removes import directories that are obsolete or have no valid manifest.
func (s *Store) sweepImports() error {
	root := s.fs.PathJoin(s.dir, "import")
	names, err := s.fs.List(root)
	if err != nil {
		return nil // no import was ever started
	}
	for _, name := range names {
		dir := s.fs.PathJoin(root, name)
		if s.importWaits(dir) {
			continue
		}
		if err := s.fs.RemoveAll(dir); err != nil {
			return fmt.Errorf("storage: import: %w", err)
		}
	}
	return nil
}

func (s *Store) importWaits(dir string) bool {
	b, err := ReadFile(s.fs, s.fs.PathJoin(dir, "manifest"))
	if err != nil {
		return false
	}
	m, err := DecodeManifest(b)
	if err != nil {
		return false
	}
	kept, found, err := s.readShardMeta(m.Shard)
	return err == nil && (!found || kept.index < m.Index)
}

// ReadFile returns the contents of the named file.
func ReadFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

// WriteFile atomically and durably replaces the named file.
func WriteFile(fs FS, path string, content []byte) error {
	if err := writeFile(fs, path+".tmp", content); err != nil {
		return err
	}
	if err := fs.Rename(path+".tmp", path); err != nil {
		return err
	}
	return syncDir(fs, fs.PathDir(path))
}

// MakeDir durably creates a directory and any missing parents, accessible only to the owner. Pebble leaves file
// permissions to the umask, which usually makes them world-readable.
func MakeDir(fs FS, path string) error {
	if info, err := fs.Stat(path); err == nil && info.IsDir() {
		return nil
	}
	var changed []string
	for at := path; at != fs.PathDir(at); at = fs.PathDir(at) {
		if _, err := fs.Stat(at); !errors.Is(err, os.ErrNotExist) {
			break
		}
		changed = append(changed, fs.PathDir(at))
	}
	if err := fs.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return SyncDirs(fs, changed...)
}

// SyncDirs syncs the given directories, making their entries durable.
func SyncDirs(fs FS, folders ...string) error {
	for _, folder := range folders {
		if err := syncDir(fs, folder); err != nil {
			return err
		}
	}
	return nil
}

func writeFile(fs vfs.FS, path string, content []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

func syncDir(fs vfs.FS, path string) error {
	d, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
