package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// importPrefix begins the name of an import's directory, and stagedSuffix ends that of a part that is not yet kept.
const importPrefix, stagedSuffix = "shard-", ".tmp"

// Importer receives the parts of a [Snapshot] or of [Layers] in any order, and installs them atomically. Each part is
// durable once it is kept, so a transfer can resume after a crash. It is safe for concurrent use.
type Importer struct {
	store    *Store
	manifest Manifest
	dir      string
	staged   atomic.Uint64 // numbers the temporary files

	mu   sync.Mutex
	have []bool
}

// Import starts or resumes an import of m. If an earlier import used a different manifest, the parts common to both are
// kept. The shard is unchanged until Commit.
//
// Layers bring deleted bytes with them, so Import lowers the store's [RewriteProgress] to m.Expunged. No rewrite with a
// higher ID may run until the parts are installed or discarded.
//
// Import returns [ErrOutOfOrder] if the shard is ahead of the snapshot. It returns [ErrShardRange] if the snapshot's
// slots could not result from splitting or merging the shard, or overlap another open shard.
func (s *Store) Import(m Manifest) (*Importer, error) {
	if err := errors.Join(m.check(), s.admits(&m)); err != nil {
		return nil, err
	}
	if m.Layered {
		if err := s.lowerRewrite(context.Background(), m.Expunged); err != nil {
			return nil, fmt.Errorf("storage: import: %w", noSpace(err))
		}
	}
	i := &Importer{store: s, manifest: m, dir: s.importDir(m.Shard), have: make([]bool, len(m.Parts))}
	if err := i.open(); err != nil {
		return nil, fmt.Errorf("storage: import: %w", noSpace(err))
	}
	return i, nil
}

// admits checks that m is compatible with the store's current shards.
func (s *Store) admits(m *Manifest) error {
	if err := s.checkInstalled(); err != nil {
		return err
	}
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
		return i.removeFiles(func(name string) bool { return strings.HasSuffix(name, stagedSuffix) })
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
	if err := i.removeFiles(func(name string) bool { return !strings.HasSuffix(name, ".kept") }); err != nil {
		return err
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

// removeFiles removes the files of the import whose names match.
func (i *Importer) removeFiles(matches func(name string) bool) error {
	fs := i.store.fs
	names, err := fs.List(i.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !matches(name) {
			continue
		}
		if err := fs.Remove(fs.PathJoin(i.dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (i *Importer) manifestPath() string { return i.store.fs.PathJoin(i.dir, "manifest") }

func (i *Importer) partPath(n int) string { return i.store.fs.PathJoin(i.dir, partName(n)) }

func partName(n int) string { return fmt.Sprintf("part-%06d.sst", n) }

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

// Abort abandons the import and removes its files.
func (i *Importer) Abort() error {
	if err := i.store.checkInstalled(); err != nil {
		return err
	}
	return i.store.fs.RemoveAll(i.dir)
}

// importDir returns the staging directory for a shard's import.
func (s *Store) importDir(id ShardID) string {
	return s.fs.PathJoin(s.dir, ImportDir, fmt.Sprintf("%s%d", importPrefix, id))
}

// importDirs returns the staging directories of all imports.
func (s *Store) importDirs() (dirs []string, _ error) {
	root := s.fs.PathJoin(s.dir, ImportDir)
	names, err := s.fs.List(root)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil // no import was ever started
	}
	if err != nil {
		return nil, fmt.Errorf("storage: import: %w", err)
	}
	slices.Sort(names)
	for _, name := range names {
		if strings.HasPrefix(name, importPrefix) {
			dirs = append(dirs, s.fs.PathJoin(root, name))
		}
	}
	return dirs, nil
}

// DiscardImports durably removes the received parts of all shards but the given ones. No other shard may be imported
// during the call.
func (s *Store) DiscardImports(except []ShardID) error {
	if err := s.checkInstalled(); err != nil {
		return err
	}
	dirs, err := s.importDirs()
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if slices.ContainsFunc(except, func(id ShardID) bool { return s.importDir(id) == dir }) {
			continue
		}
		if err := errors.Join(s.fs.RemoveAll(dir), syncDir(s.fs, s.fs.PathDir(dir))); err != nil {
			return fmt.Errorf("storage: import: %w", err)
		}
	}
	return nil
}

// sweepImports removes import directories that are obsolete or have no valid manifest.
func (s *Store) sweepImports() error {
	dirs, err := s.importDirs()
	if err != nil {
		return err
	}
	for _, dir := range dirs {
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
