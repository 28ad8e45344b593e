package storage

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// trailerBytes is the size of the checksum that follows a part's table.
	trailerBytes = 8
	// stagedSyncBytes is how much of a part is written before the disk is asked to store it, as for pebble's own tables.
	// One sync of a large table would delay those of the raft log.
	stagedSyncBytes = 512 << 10
)

// StagedPart is a part on its way into an importer. The caller writes it, checks it and then keeps it, and may discard
// it at any point. It is in a temporary file meanwhile, so its size does not matter. It is not safe for concurrent use.
type StagedPart struct {
	importer *Importer
	number   int
	path     string   // empty once the part is kept or discarded
	file     vfs.File // nil once it is closed
	sum      *xxhash.Digest
	// unwritten is the end of the part so far, which may turn out to be the trailer.
	unwritten []byte
	checked   bool
}

// Stage begins to receive a part.
func (i *Importer) Stage(number int) (*StagedPart, error) {
	if number < 0 || number >= len(i.manifest.Parts) {
		return nil, fmt.Errorf("%w: %d of %d", ErrPart, number, len(i.manifest.Parts))
	}
	path := fmt.Sprintf("%s.%d%s", i.partPath(number), i.staged.Add(1), stagedSuffix)
	file, err := i.store.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("storage: import: %w", noSpace(err))
	}
	file = vfs.NewSyncingFile(file, vfs.SyncingFileOptions{BytesPerSync: stagedSyncBytes, NoSyncOnClose: true})
	return &StagedPart{importer: i, number: number, path: path, file: file, sum: i.manifest.newTrailer(number)}, nil
}

// Append adds the next piece of the part.
func (p *StagedPart) Append(piece []byte) error {
	for len(piece) > 0 {
		n := min(len(piece), strideBytes+trailerBytes-len(p.unwritten))
		p.unwritten, piece = append(p.unwritten, piece[:n]...), piece[n:]
		if len(p.unwritten) < strideBytes+trailerBytes {
			break
		}
		if err := p.write(); err != nil {
			return err
		}
	}
	return nil
}

// write writes all that cannot be the trailer.
func (p *StagedPart) write() error {
	end := max(len(p.unwritten)-trailerBytes, 0)
	_, _ = p.sum.Write(p.unwritten[:end]) // never fails
	if _, err := p.file.Write(p.unwritten[:end]); err != nil {
		return fmt.Errorf("storage: import: %w", noSpace(err))
	}
	p.unwritten = p.unwritten[:copy(p.unwritten, p.unwritten[end:])]
	return nil
}

// Check verifies a complete part. It returns [ErrPart] if the part does not match the manifest, in which case the
// caller should fetch it again. If pace is not nil, Check calls it after each stride, and returns its error as it is.
//
// The blocks and bounds of every part are verified. A snapshot's manifest also has a checksum of the records, which are
// decompressed and compared with it.
func (p *StagedPart) Check(pace func(bytes int) error) error {
	return p.check(!p.importer.manifest.Layered, pace)
}

func (p *StagedPart) check(records bool, pace func(bytes int) error) error {
	if err := p.write(); err != nil {
		return err
	}
	trailer := p.unwritten
	p.unwritten = nil
	if !bytes.Equal(trailer, p.sum.Sum(nil)) {
		return fmt.Errorf("%w: damaged", ErrPart)
	}
	err := errors.Join(p.file.Sync(), p.file.Close())
	p.file = nil
	if err != nil {
		return fmt.Errorf("storage: import: %w", noSpace(err))
	}
	var stopped error
	err = p.importer.checkTable(p.path, p.number, records, func(bytes int) error {
		if pace != nil {
			stopped = pace(bytes)
		}
		return stopped
	})
	if stopped != nil {
		return stopped
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPart, err)
	}
	p.checked = true
	return nil
}

// Keep durably adds a checked part to its importer. Adding a part twice has no effect.
func (p *StagedPart) Keep() error {
	i := p.importer
	if !p.checked {
		return fmt.Errorf("%w: %d has not passed its check", ErrPart, p.number)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.have[p.number] {
		p.Discard()
		return nil
	}
	if err := i.store.fs.Rename(p.path, i.partPath(p.number)); err != nil {
		return fmt.Errorf("storage: import: %w", noSpace(err))
	}
	p.path = ""
	if err := syncDir(i.store.fs, i.dir); err != nil {
		return fmt.Errorf("storage: import: %w", noSpace(err))
	}
	i.have[p.number] = true
	return nil
}

// Discard removes the part, unless it has been kept. A file that it fails to remove goes with the next import.
func (p *StagedPart) Discard() {
	if p.file != nil {
		_ = p.file.Close()
	}
	if p.path != "" {
		_ = p.importer.store.fs.Remove(p.path)
	}
	p.path, p.file, p.unwritten = "", nil, nil
}

// Add stages, checks and keeps a part that is in memory.
func (i *Importer) Add(number int, part []byte) error {
	return i.add(number, part, !i.manifest.Layered)
}

// AddVerified is like Add, for a part whose origin and checksum the caller has verified. It decompresses only the
// shard's metadata.
func (i *Importer) AddVerified(number int, part []byte) error {
	isMeta := number >= 0 && number < len(i.manifest.Parts) && i.manifest.Parts[number].low[0] == spaceState
	return i.add(number, part, isMeta)
}

func (i *Importer) add(number int, part []byte, records bool) error {
	staged, err := i.Stage(number)
	if err != nil {
		return err
	}
	defer staged.Discard()
	if err := staged.Append(part); err != nil {
		return err
	}
	if err := staged.check(records, nil); err != nil {
		return err
	}
	return staged.Keep()
}
