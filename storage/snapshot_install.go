package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"vertebra/storage/record"
)

// installation replaces a shard's state with the stored parts of an import. The parts of a snapshot delete what they
// replace, so one ingestion installs them. Layers need one each:
//
//  1. The store is flushed, and everything that can be prepared is.
//  2. A marker file records the installation. From here on there is no way back.
//  3. The shard's spans are excised, beginning with its metadata. Range deletions would leave the old tables in place,
//     so the new ones would land above them and be compacted at once.
//  4. The layers are ingested, from the lowest. The last ingestion has the metadata and the node-local values.
//  5. The store is flushed, and the marker is removed.
//
// Views and snapshots cannot be opened during steps 3 and 4. If Open finds a marker, it repeats steps 3 to 5.
type installation struct {
	store    *Store
	manifest *Manifest
	// former is the shard's stored metadata before the installation, or nil if it had none.
	former *shardMeta
	notes  map[string][]byte
}

// markerName is the name of the marker in the directory of an import.
const markerName = "installing"

// Commit durably replaces the shard's state with the snapshot, and returns the shard. In the same step it empties the
// index queue and replaces all local values with notes, which lets the caller record that the search index needs
// rebuilding.
//
// Commit must not run concurrently with Apply. An open shard continues from the manifest's index, and its existing
// views keep the old state until they are closed. After a crash, Open finds either the old state or the new, and Import
// can resume with the stored parts. If the error wraps [ErrInstalling], the store must be closed and opened again.
func (i *Importer) Commit(notes map[string][]byte) (*Shard, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if n := slices.Index(i.have, false); n >= 0 {
		return nil, fmt.Errorf("%w: %d is missing", ErrPart, n)
	}
	s, m := i.store, &i.manifest
	s.merging.RLock()
	defer s.merging.RUnlock()
	s.directory.lock.acquire()
	defer s.directory.lock.release()
	if err := s.admits(m); err != nil {
		return nil, err
	}
	job := &installation{store: s, manifest: m, notes: notes}
	kept, found, err := s.readShardMeta(m.Shard)
	if err != nil {
		return nil, err
	}
	if found {
		job.former = &kept
	}
	install := job.installSnapshot
	if m.Layered {
		install = job.installLayers
	}
	if err := install(); err != nil {
		return nil, fmt.Errorf("storage: import: %w", noSpace(err))
	}
	shard, err := s.Replica(m.Shard, m.Bounds)
	if err != nil {
		return nil, err
	}
	shard.failed = nil
	shard.queued.Store(0)
	shard.collected.Store(0)
	shard.expired.Store(0)
	s.reads.markAllWritten(shard, m.Index)
	s.reads.forget()
	s.sketches.forget(shard.id)
	shard.publish(m.shardMeta())
	s.fs.RemoveAll(i.dir) // on failure, the next Open cleans up
	return shard, nil
}

func (m *Manifest) shardMeta() shardMeta {
	return shardMeta{Bounds: m.Bounds, index: m.Index, term: m.Term, time: m.Time, floor: m.Floor}
}

// installSnapshot ingests the parts and the node's own tables together. The flush is needed because the database has no
// WAL, and an ingestion that overlaps a memtable is queued behind it.
func (j *installation) installSnapshot() error {
	s, m := j.store, j.manifest
	layers, err := j.prepare()
	if err != nil {
		return err
	}
	tables := slices.Concat(layers...)
	open := s.LookupShard(m.Shard)
	if open == nil {
		return errors.Join(s.state.Ingest(context.Background(), tables), s.state.Flush())
	}
	// As in apply, a view that sees the new state must also see its floor.
	floor := open.Floor()
	open.releaseAbsorbed()
	open.floor.Store(max(floor, m.Floor))
	if m.Generation != open.Bounds().Generation {
		open.floor.Store(m.Index) // block reads of the upper half until the new bounds are published
	}
	if err := s.state.Ingest(context.Background(), tables); err != nil {
		open.floor.Store(floor)
		return err
	}
	open.failed = s.state.Flush() // never apply on top of an ingestion that is not durable
	return open.failed
}

// installLayers performs all five steps.
func (j *installation) installLayers() error {
	s, m := j.store, j.manifest
	shard, err := s.Replica(m.Shard, m.Bounds) // so that it cannot be opened halfway
	if err != nil {
		return err
	}
	if err := s.lowerRewrite(context.Background(), m.Expunged); err != nil {
		return err
	}
	// A repetition must find the splits, merges and drops that made room for this shard.
	if err := s.state.Flush(); err != nil {
		return err
	}
	layers, err := j.prepare()
	if err != nil {
		return err
	}
	if err := WriteFile(s.fs, j.path(markerName), j.encode()); err != nil {
		if failed := j.removeMarker(); failed != nil { // it may be on disk
			return s.failInstallation(shard, errors.Join(err, failed))
		}
		return err
	}
	shard.releaseAbsorbed()
	shard.floor.Store(m.Index) // readers wait for the visible index to reach the floor
	if err := shard.beginInstallation(); err != nil {
		return s.failInstallation(shard, err)
	}
	if err := j.replace(layers); err != nil {
		return s.failInstallation(shard, err)
	}
	shard.installs.Add(1)
	return nil
}

// beginInstallation makes it safe to excise the shard's ranges. Pebble panics if it excises a range of a snapshot that
// still depends on a memtable. No snapshot is opened from now on, and a flush makes the open ones depend only on files.
func (s *Shard) beginInstallation() error {
	lock := &s.store.snapshotting
	lock.Lock()
	s.installs.Add(1)
	lock.Unlock()
	err := s.db.Flush()
	// The flush passes over a snapshot whose closing has begun, so wait for that.
	lock.Lock()
	defer lock.Unlock()
	return err
}

// installedSince reports whether an installation of layers has been in progress at any time since s.installs had the
// given value. A reader that was created in that time may see a part of the state.
func (s *Shard) installedSince(installs uint64) bool {
	return installs%2 == 1 || s.installs.Load() != installs
}

// failInstallation stops all changes that could prevent Open from completing an installation, and returns the error.
func (s *Store) failInstallation(shard *Shard, cause error) error {
	shard.failed = fmt.Errorf("%w: shard %d: %w", ErrInstalling, shard.id, cause)
	s.halfInstalled.Store(true)
	return shard.failed
}

// checkInstalled returns [ErrInstalling] if an installation has failed halfway.
func (s *Store) checkInstalled() error {
	if s.halfInstalled.Load() {
		return ErrInstalling
	}
	return nil
}

// betweenInstallations calls do while no shard is half installed.
func (s *Store) betweenInstallations(do func() error) error {
	s.directory.lock.acquire()
	defer s.directory.lock.release()
	if err := s.checkInstalled(); err != nil {
		return err
	}
	return do()
}

// replace performs steps 3 to 5.
func (j *installation) replace(layers [][]string) error {
	db, m := j.store.state, j.manifest
	for _, s := range append([]span{spaceSpan(spaceState, m.Shard)}, layeredSpans(m.Shard, &m.Bounds)...) {
		if err := db.Excise(context.Background(), s.keyRange()); err != nil {
			return err
		}
	}
	for _, tables := range layers {
		if err := db.Ingest(context.Background(), tables); err != nil {
			return err
		}
	}
	if err := db.Flush(); err != nil {
		return err
	}
	return j.removeMarker()
}

func (j *installation) path(name string) string {
	return j.store.fs.PathJoin(j.store.importDir(j.manifest.Shard), name)
}

func (j *installation) removeMarker() error {
	fs := j.store.fs
	if err := fs.Remove(j.path(markerName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return syncDir(fs, j.store.importDir(j.manifest.Shard))
}

// prepare returns the files to ingest: the parts of each layer, and then the node's own tables. The parts are passed as
// hard links, because ingestion removes its inputs before it is durable. The caller must hold the directory's lock
// until the files are ingested.
func (j *installation) prepare() (layers [][]string, _ error) {
	fs := j.store.fs
	for _, parts := range stackLayers(j.manifest.Parts) {
		var links []string
		for _, n := range parts {
			link := j.path(partName(n) + ".link")
			if err := fs.Remove(link); err != nil && !errors.Is(err, os.ErrNotExist) {
				return nil, err
			}
			if err := fs.Link(j.path(partName(n)), link); err != nil {
				return nil, err
			}
			links = append(links, link)
		}
		layers = append(layers, links)
	}
	own, err := j.writeOwnTables()
	return append(layers, own), err
}

// writeOwnTables writes the tables that replace the node-local keys and delete the ranges that the shard no longer
// owns, and for layers also that of the metadata.
func (j *installation) writeOwnTables() (paths []string, _ error) {
	s, m := j.store, j.manifest
	spans, values, slots := localSpans(m.Shard), map[string][]byte{}, slotRange(m.Low, m.High)
	for name, value := range j.notes {
		values[string(appendSpace(nil, spaceLocal, m.Shard))+name] = value
	}
	if j.former != nil {
		spans = append(spans, j.former.releasedSpans(&m.Bounds)...)
		slots = slots.union(slotRange(j.former.Low, j.former.High))
	}
	if complete := s.directory.invalidate(slots); complete != nil {
		spans, values[string(completeSlotsKey())] = append(spans, within(completeSlotsKey())), complete
	}
	if m.Layered {
		meta := spaceSpan(spaceState, m.Shard)
		spans, values[string(meta.low)] = append(spans, meta), m.shardMeta().append(nil)
	}
	for n, own := range spans {
		w := newTableWriter(s, own)
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if own.has([]byte(key)) {
				w.set([]byte(key), values[key])
			}
		}
		table, err := w.close() // also reports errors from set
		if err != nil {
			return nil, err
		}
		// Creating a file replaces its name, and leaves alone a table of the database that is linked to it.
		path := j.path(fmt.Sprintf("own-%d.sst", n))
		if err := writeFile(s.fs, path, table); err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// encode returns the contents of the marker.
func (j *installation) encode() []byte {
	var former []byte
	if j.former != nil {
		former = j.former.append(nil)
	}
	b := record.AppendBytes(record.AppendBytes(nil, j.manifest.AppendBinary(nil)), former)
	for _, name := range slices.Sorted(maps.Keys(j.notes)) {
		b = record.AppendBytes(record.AppendBytes(b, name), j.notes[name])
	}
	return appendChecksum(b)
}

// decodeInstallation is the inverse of encode.
func (s *Store) decodeInstallation(marker []byte) (*installation, error) {
	b, err := stripChecksum(marker)
	if err != nil {
		return nil, err
	}
	r := valueReader{record.Decoder{Rest: b}}
	m, err := DecodeManifest(r.Bytes())
	if err != nil {
		return nil, err
	}
	job := &installation{store: s, manifest: &m, notes: map[string][]byte{}}
	if former := r.Bytes(); len(former) > 0 {
		kept, err := decodeShardMeta(former)
		if err != nil {
			return nil, err
		}
		job.former = &kept
	}
	for len(r.Rest) > 0 && !r.Bad {
		name := string(r.Bytes())
		job.notes[name] = r.Bytes()
	}
	return job, r.err()
}

// finishInstallations repeats each installation that has a marker. A read-only store cannot, and returns
// [ErrInstalling].
func (s *Store) finishInstallations() error {
	dirs, err := s.importDirs()
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := s.finishInstallation(dir); err != nil {
			return fmt.Errorf("storage: import: %w", noSpace(err))
		}
	}
	return nil
}

func (s *Store) finishInstallation(dir string) error {
	path := s.fs.PathJoin(dir, markerName)
	marker, err := ReadFile(s.fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if s.readOnly {
		return ErrInstalling
	}
	job, err := s.decodeInstallation(marker)
	if err != nil {
		return &DamageError{StateDir, path, "checksum mismatch"}
	}
	layers, err := job.prepare()
	if err != nil {
		return err
	}
	return job.replace(layers)
}
