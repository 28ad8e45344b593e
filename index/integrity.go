package index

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
)

var (
	// ErrSealed: a file is encrypted and nobody is there to open it.
	ErrSealed = errors.New("index: the file is encrypted, and there is no key")
	// ErrDamaged: a file is not what was written.
	ErrDamaged = errors.New("index: the file is damaged")
	// ErrNotSealed: a file is not encrypted, and ought to be.
	ErrNotSealed = errors.New("index: the file is not encrypted")
)

// The end of a segment's file, from the last byte on: checksum, version, chunk mode, four
// bytes each; two offsets and the number of documents, eight each; the length of the
// file's id, four, and before it the id.
const (
	footerBytes = 4 + 4 + 4 + 8 + 8 + 8 + 4
	maxIDBytes  = 1024
)

// Verify reads the segments that the engine has on disk, holds each against its checksum,
// and asks whether it is encrypted as it ought to be. pace is called before bytes are read
// and may be nil. The first that is wrong is the error, ErrDamaged, ErrSealed or
// ErrNotSealed, which names it.
//
// Bleve itself checks nothing when it reads: a changed byte would be a document that is
// not found. The values of its root.bolt are authenticated where there is a sealer;
// without one they are held against what Close left, when the engine is opened.
func (e *Engine) Verify(ctx context.Context, pace func(ctx context.Context, bytes int) error) error {
	reader, err := e.index.Reader()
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
			continue // it was merged into another meanwhile
		}
		if err != nil {
			return fmt.Errorf("%w: %s", err, persisted.Path())
		}
	}
	return nil
}

// What Close leaves: the checksum of the file that says which segments there are.
const (
	rootFile = "root.bolt"
	rootSum  = "root.sum"
)

// takeSum holds the file against it, and removes the sum before anything is changed. The file is
// read in any case: what bleve would map may have a page that cannot be.
func takeSum(dir string) error {
	content, unread := os.ReadFile(filepath.Join(dir, rootFile))
	if unread != nil && !errors.Is(unread, os.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrDamaged, unread)
	}
	path := filepath.Join(dir, rootSum)
	sum, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("index: open: %w", err)
	}
	if len(sum) == 0 { // nobody waited for it to be on disk
		return os.Remove(path)
	}
	if unread != nil || fmt.Sprintf("%016x", xxhash.Sum64(content)) != string(sum) {
		return fmt.Errorf("%w: %s", ErrDamaged, filepath.Join(dir, rootFile))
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
		return ErrDamaged
	}
	switch {
	case id == "" && s != nil:
		return ErrNotSealed
	case id != "" && s == nil:
		return ErrSealed
	case id != "":
		_, err := s.OpenFile(id)
		return err
	}
	return nil
}

// readFooter returns the id and the checksum of a segment's file.
func readFooter(f io.ReaderAt, size int64) (id string, sum uint32, err error) {
	if size < footerBytes {
		return "", 0, ErrDamaged
	}
	footer := make([]byte, footerBytes)
	if _, err := f.ReadAt(footer, size-footerBytes); err != nil {
		return "", 0, err
	}
	length := int64(binary.BigEndian.Uint32(footer))
	if length > maxIDBytes || length > size-footerBytes {
		return "", 0, ErrDamaged
	}
	raw := make([]byte, length)
	if _, err := f.ReadAt(raw, size-footerBytes-length); err != nil {
		return "", 0, err
	}
	return string(raw), binary.BigEndian.Uint32(footer[footerBytes-4:]), nil
}

// FileIDs are the ids of the files that the engine has on disk, as its sealer made them.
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

// Reseal writes the files with these ids anew; the sealer gives the new ones a key. It
// returns when the old ones are gone. Searches and writes go on.
func (e *Engine) Reseal(ctx context.Context, ids []string) error {
	drop := map[string]struct{}{}
	for _, id := range ids {
		drop[id] = struct{}{}
	}
	if len(drop) == 0 {
		return nil
	}
	// Bleve's call never returns where only its root file has an old id: it waits for a merge that it does not plan. It has rewritten
	// that file by then, so it is left waiting.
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
		case <-time.After(resealPatience):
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

// resealPatience is how long bleve has to remove files that it no longer uses.
const resealPatience = time.Second
