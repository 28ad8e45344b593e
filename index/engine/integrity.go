package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/blevesearch/bleve/v2/index/scorch"
	scorchsegment "github.com/blevesearch/scorch_segment_api/v2"
	"github.com/cespare/xxhash/v2"

	"vertebra/index"
)

// A segment file's footer holds, counting back from the end: the checksum, version and chunk mode (4 bytes each), two
// offsets and the document count (8 bytes each), and the length of the file ID (4 bytes). The ID precedes the footer.
const (
	footerBytes = 4 + 4 + 4 + 8 + 8 + 8 + 4
	maxIDBytes  = 1024
)

// Verify checks the checksum and encryption of every segment on disk. It returns [index.ErrDamaged], [index.ErrNoKey] or
// [index.ErrNotSealed] with the path of the first bad file. If pace is not nil, it is called before each read.
//
// Bleve does not verify data as it reads, so corruption would silently hide documents. The values in root.bolt are
// authenticated if there is a Sealer, and Open compares that file with the checksum written by Close.
func (e *Engine) Verify(ctx context.Context, pace func(ctx context.Context, bytes int) error) error {
	reader, err := e.bleve.Reader()
	if err != nil {
		return fmt.Errorf("index: verify: %w", err)
	}
	defer reader.Close()
	for _, segment := range reader.(*scorch.IndexSnapshot).Segments() {
		persisted, ok := segment.Segment().(scorchsegment.PersistedSegment)
		if !ok {
			continue
		}
		err := verifySegment(ctx, persisted.Path(), e.options.Sealer, pace)
		if errors.Is(err, os.ErrNotExist) {
			continue // removed by a concurrent merge
		}
		if err != nil {
			return fmt.Errorf("%w: %s", err, persisted.Path())
		}
	}
	return nil
}

// rootFile lists the index's segments. Close writes its checksum to rootSum.
const (
	rootFile = "root.bolt"
	rootSum  = "root.sum"
)

// verifyRootSum verifies rootFile against rootSum, and removes the checksum before the file changes. It reads the file even
// if there is no checksum, to detect unreadable pages before bleve maps it.
func verifyRootSum(dir string) error {
	content, unread := os.ReadFile(filepath.Join(dir, rootFile))
	if unread != nil && !errors.Is(unread, os.ErrNotExist) {
		return fmt.Errorf("%w: %w", index.ErrDamaged, unread)
	}
	path := filepath.Join(dir, rootSum)
	sum, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("index: open: %w", err)
	}
	if len(sum) == 0 { // not synced before a power loss
		return os.Remove(path)
	}
	if unread != nil || fmt.Sprintf("%016x", xxhash.Sum64(content)) != string(sum) {
		return fmt.Errorf("%w: %s", index.ErrDamaged, filepath.Join(dir, rootFile))
	}
	return os.Remove(path)
}

func verifySegment(ctx context.Context, name string, s Sealer, pace func(context.Context, int) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	info, err := f.Stat()
	if err != nil {
		return err
	}
	id, sum, err := readFooter(f, info.Size())
	if err != nil {
		return err
	}
	crc, buffer := crc32.NewIEEE(), make([]byte, 256<<10)
	body := io.NewSectionReader(f, 0, info.Size()-4)
	for {
		if pace != nil {
			if err := pace(ctx, len(buffer)); err != nil {
				return err
			}
		}
		n, err := body.Read(buffer)
		crc.Write(buffer[:n])
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	if crc.Sum32() != sum {
		return index.ErrDamaged
	}
	switch {
	case id == "" && s != nil:
		return index.ErrNotSealed
	case id != "" && s == nil:
		return index.ErrNoKey
	case id != "":
		_, err := s.OpenFile(id)
		return err
	}
	return nil
}

// readFooter returns the id and the checksum of a segment's file.
func readFooter(f io.ReaderAt, size int64) (id string, sum uint32, err error) {
	if size < footerBytes {
		return "", 0, index.ErrDamaged
	}
	footer := make([]byte, footerBytes)
	if _, err := f.ReadAt(footer, size-footerBytes); err != nil {
		return "", 0, err
	}
	length := int64(binary.BigEndian.Uint32(footer))
	if length > maxIDBytes || length > size-footerBytes {
		return "", 0, index.ErrDamaged
	}
	raw := make([]byte, length)
	if _, err := f.ReadAt(raw, size-footerBytes-length); err != nil {
		return "", 0, err
	}
	return string(raw), binary.BigEndian.Uint32(footer[footerBytes-4:]), nil
}

// FileIDs returns the IDs that the Sealer assigned to the files in use.
func (e *Engine) FileIDs() ([]string, error) {
	var ids map[string]struct{}
	err := e.guarded(func() (err error) {
		ids, err = e.scorch().FileWriterIDsInUse()
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("index: %w", err)
	}
	var list []string
	for id := range ids {
		list = append(list, id)
	}
	return list, nil
}

// Reseal re-encrypts the files with the given IDs under new keys, and returns when the old files are gone. It does not
// block searches or updates.
func (e *Engine) Reseal(ctx context.Context, ids []string) error {
	drop := map[string]struct{}{}
	for _, id := range ids {
		drop[id] = struct{}{}
	}
	if len(drop) == 0 {
		return nil
	}
	// Bleve's call takes no context, and looks for its result only every five seconds.
	returned := make(chan error, 1)
	go func() { returned <- e.guarded(func() error { return e.scorch().DropFileWriterIDs(drop) }) }()
	for rewritten := false; ; {
		select {
		case err := <-returned:
			if err != nil {
				return fmt.Errorf("index: %w", err)
			}
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(resealPollInterval):
		}
		if rewritten {
			return nil
		}
		now, err := e.FileIDs()
		if err != nil {
			return err
		}
		rewritten = !slices.ContainsFunc(now, func(id string) bool { return slices.Contains(ids, id) })
	}
}

// resealPollInterval is how long bleve has to remove files that it no longer uses.
const resealPollInterval = time.Second
