package spool

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"

	"github.com/minio/minlz"

	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

const (
	// blockBytes is the size at which a block ends. A merge holds one block of each run.
	blockBytes       = 56 << 10
	runHeaderBytes   = 8
	frameHeaderBytes = 8
)

// runWriter encodes a run into out. It keeps its first error in err.
type runWriter struct {
	out, block, compressed []byte
	seal                   func([]byte) []byte // nil without keys
	err                    error
}

// start begins a run, after the given number of reserved bytes.
func (w *runWriter) start(keys *sealed.Keyring, reserved int) {
	w.out, w.block, w.err = append(w.out[:0], make([]byte, reserved)...), w.block[:0], nil
	var id string
	if keys != nil {
		id, w.seal, w.err = keys.NewFile()
	}
	w.addFrame([]byte(id))
}

func (w *runWriter) addFrame(content []byte) {
	w.out = binary.BigEndian.AppendUint32(w.out, uint32(len(content)))
	w.out = binary.BigEndian.AppendUint32(w.out, crc32.ChecksumIEEE(content))
	w.out = append(w.out, content...)
}

// add adds an encoded pair.
func (w *runWriter) add(pair []byte) {
	if w.block = append(w.block, pair...); len(w.block) >= blockBytes {
		w.endBlock()
	}
}

func (w *runWriter) endBlock() {
	if len(w.block) == 0 || w.err != nil {
		return
	}
	w.compressed, w.err = minlz.Encode(w.compressed[:cap(w.compressed)], w.block, minlz.LevelFastest)
	w.block = w.block[:0]
	if w.seal != nil {
		w.addFrame(w.seal(w.compressed))
	} else {
		w.addFrame(w.compressed)
	}
}

// section is the position of a run in a file.
type section struct{ start, end int64 }

// runReader reads the pairs of a run.
type runReader struct {
	file   io.ReaderAt
	unread section
	open   func([]byte) ([]byte, error) // nil without keys

	frame, block []byte
	rest         record.Decoder // of block
	// pair is the encoding of key and value. All three are valid until the next call of next.
	pair, key, value []byte
}

func openRun(file io.ReaderAt, at section, keys *sealed.Keyring) (*runReader, error) {
	r := &runReader{file: file, unread: at}
	id, err := r.readFrame()
	if err == nil && keys != nil {
		r.open, err = keys.OpenFile(string(id))
	}
	return r, err
}

// read consumes size bytes of the run.
func (r *runReader) read(size int64) ([]byte, error) {
	if size > r.unread.end-r.unread.start || size > minlz.MaxBlockSize {
		return nil, ErrCorrupt
	}
	r.frame = slices.Grow(r.frame[:0], int(size))[:size]
	_, err := r.file.ReadAt(r.frame, r.unread.start)
	r.unread.start += size
	if err == io.EOF {
		err = ErrCorrupt
	}
	return r.frame, err
}

func (r *runReader) readFrame() ([]byte, error) {
	header, err := r.read(frameHeaderBytes)
	if err != nil {
		return nil, err
	}
	size, sum := binary.BigEndian.Uint32(header), binary.BigEndian.Uint32(header[4:])
	content, err := r.read(int64(size))
	if err == nil && crc32.ChecksumIEEE(content) != sum {
		err = ErrCorrupt
	}
	return content, err
}

// next advances to the next pair, and reports whether there is one.
func (r *runReader) next() (bool, error) {
	if len(r.rest.Rest) == 0 {
		if r.unread.start == r.unread.end {
			return false, nil
		}
		if err := r.readBlock(); err != nil {
			return false, err
		}
	}
	from := r.rest.Rest
	r.key, r.value = r.rest.Bytes(), r.rest.Bytes()
	if r.rest.Bad {
		return false, ErrCorrupt
	}
	r.pair = from[:len(from)-len(r.rest.Rest)]
	return true, nil
}

func (r *runReader) readBlock() error {
	content, err := r.readFrame()
	if err == nil && r.open != nil {
		content, err = r.open(content)
	}
	if err != nil {
		return err
	}
	size, err := minlz.DecodedLen(content)
	if err != nil || size > minlz.MaxBlockSize {
		return ErrCorrupt
	}
	if r.block, err = minlz.Decode(slices.Grow(r.block[:0], size)[:size], content); err != nil {
		return ErrCorrupt
	}
	r.rest = record.Decoder{Rest: r.block}
	return nil
}
