package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/sstable"
)

// Scrub verifies the checksum of every sstable block in both databases, without blocking other operations. It returns a
// [DamageError] for the first mismatch, or [ErrClosed] if the store is closed. If pace is not nil, it is called before
// each file is read.
func (s *Store) Scrub(ctx context.Context, pace func(ctx context.Context, bytes int) error) error {
	if err := s.scrubFolder(ctx, StateDir, s.state, pace); err != nil {
		return err
	}
	return s.scrubFolder(ctx, LogDir, s.logs, pace)
}

func (s *Store) scrubFolder(ctx context.Context, folder string, db database, pace func(context.Context, int) error) error {
	names, err := s.tableFiles(db)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		file := s.fs.PathJoin(s.dir, folder, name)
		err := s.scrubTable(ctx, folder, file, pace)
		if err == nil || errors.Is(err, os.ErrNotExist) {
			continue // intact, or removed by a compaction
		}
		if d := damageOf(folder, err); d != nil {
			return &DamageError{folder, file, d.Reason}
		}
		return err
	}
	return nil
}

// tableFiles returns the names of a database's live sstables. Listing the directory would also find files still being
// written, which would look corrupt.
func (s *Store) tableFiles(db database) (names []string, err error) {
	if !s.readers.enter() {
		return nil, ErrClosed
	}
	defer s.readers.leave()
	levels, err := db.SSTables()
	if err != nil {
		return nil, fmt.Errorf("storage: scrub: %w", err)
	}
	for _, tables := range levels {
		for i := range tables {
			names = append(names, fmt.Sprintf("%06d.sst", uint64(tables[i].BackingSSTNum)))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil // virtual tables may share a file
}

func (s *Store) scrubTable(ctx context.Context, folder, path string, pace func(context.Context, int) error) error {
	f, err := s.fs.Open(path)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	if pace != nil {
		if err := pace(ctx, int(info.Size())); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	options := optionsOf(s.tables).MakeReaderOptions()
	if folder == LogDir {
		options = optionsOf(s.logTables).MakeReaderOptions()
	}
	table, err := sstable.NewReader(ctx, readable, options)
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(table.ValidateBlockChecksums(), table.Close())
}
