package spool

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// ErrCorrupt means that a file differs from what was written.
var ErrCorrupt = errors.New("the work file is corrupt")

// maxBufferBytes limits the buffer of a partition. Larger ones sort more slowly, because they miss the CPU's caches.
const maxBufferBytes = 4 << 20

// Config configures a Spool.
type Config struct {
	// Prefix is the path of the files, without the partition's number.
	Prefix string
	// If set, Keys encrypt the files.
	Keys *sealed.Keyring
	// BufferBytes is the memory for the buffers of all partitions, and ReadBytes the memory for one call of Read.
	BufferBytes, ReadBytes int64
}

// Extent is the written part of a partition. The zero value is an empty partition.
type Extent struct {
	// FileBytes is the length of the runs, and Bytes that of the keys and values in them.
	FileBytes int64 `json:"fileBytes,omitempty"`
	Bytes     int64 `json:"bytes,omitempty"`
}

// Spool is a set of partitions that are written in any order and read in key order. Add may be called concurrently,
// and so may the calls for different partitions.
type Spool struct {
	config      Config
	bufferBytes int
	partitions  []partition
	buffers     sync.Pool // of *buffer
	writers     sync.Pool // of *runWriter
}

type partition struct {
	mu       sync.Mutex
	buffer   *buffer // nil if empty
	extent   Extent
	unsynced bool
}

// buffer holds encoded pairs in the order of their arrival.
type buffer struct {
	data  []byte
	pairs []pairOffsets
	bytes int64 // of keys and values
}

type pairOffsets struct{ start, keyStart, keyEnd, end uint32 }

// New returns a spool with one partition for each extent. It does not access the files.
func New(c Config, extents []Extent) *Spool {
	s := &Spool{config: c, partitions: make([]partition, len(extents))}
	s.bufferBytes = int(min(c.BufferBytes/int64(len(extents)), maxBufferBytes))
	s.buffers.New = func() any { return new(buffer) }
	s.writers.New = func() any { return new(runWriter) }
	for n, extent := range extents {
		s.partitions[n].extent = extent
	}
	return s
}

// Partitions returns the number of partitions.
func (s *Spool) Partitions() int { return len(s.partitions) }

// Bytes returns the total length of the keys and values that a partition has flushed. Remove does not change it.
func (s *Spool) Bytes(n int) int64 { return s.partitions[n].extent.Bytes }

func (s *Spool) path(n int) string { return fmt.Sprintf("%s-%05d", s.config.Prefix, n) }

// Add copies a pair of up to 4 MiB into partition n. After an error, the spool must not be used.
func (s *Spool) Add(n int, key, value []byte) error {
	p, size := &s.partitions[n], len(key)+len(value)+2*binary.MaxVarintLen32
	p.mu.Lock()
	var full *buffer
	if p.buffer != nil && len(p.buffer.data)+size > s.bufferBytes {
		full, p.buffer = p.buffer, nil
	}
	if p.buffer == nil {
		p.buffer = s.buffers.Get().(*buffer)
	}
	b := p.buffer
	if need := len(b.data) + size; need > cap(b.data) { // append would grow in many small steps
		b.data = append(make([]byte, 0, max(need, min(8*need, s.bufferBytes))), b.data...)
	}
	start := len(b.data)
	b.data = record.AppendBytes(b.data, key)
	keyEnd := len(b.data)
	b.data = record.AppendBytes(b.data, value)
	b.pairs = append(b.pairs, pairOffsets{uint32(start), uint32(keyEnd - len(key)), uint32(keyEnd), uint32(len(b.data))})
	b.bytes += int64(len(key) + len(value))
	p.mu.Unlock()
	return s.writeRun(n, full)
}

// Flush writes a partition's buffer to its file. No call of Add may be in progress.
func (s *Spool) Flush(n int) error {
	b := s.partitions[n].buffer
	s.partitions[n].buffer = nil
	return s.writeRun(n, b)
}

// writeRun sorts a buffer, which may be nil, and appends it to a partition's file.
func (s *Spool) writeRun(n int, b *buffer) error {
	if b == nil {
		return nil
	}
	slices.SortFunc(b.pairs, func(x, y pairOffsets) int {
		return bytes.Compare(b.data[x.keyStart:x.keyEnd], b.data[y.keyStart:y.keyEnd])
	})
	w := s.writers.Get().(*runWriter)
	defer s.writers.Put(w)
	w.start(s.config.Keys, runHeaderBytes)
	for _, pair := range b.pairs {
		w.add(b.data[pair.start:pair.end])
	}
	w.endBlock()
	if w.err != nil {
		return w.err
	}
	binary.BigEndian.PutUint64(w.out, uint64(len(w.out)-runHeaderBytes))

	p := &s.partitions[n]
	p.mu.Lock()
	offset := p.extent.FileBytes
	p.extent = Extent{FileBytes: offset + int64(len(w.out)), Bytes: p.extent.Bytes + b.bytes}
	p.unsynced = true
	p.mu.Unlock()
	*b = buffer{data: b.data[:0], pairs: b.pairs[:0]}
	s.buffers.Put(b)

	// Files do not stay open, because there may be thousands.
	file, err := os.OpenFile(s.path(n), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(w.out, offset)
	return errors.Join(err, file.Close())
}

// Sync makes a partition's flushed runs durable, and returns their extent. The caller must sync the directory.
func (s *Spool) Sync(n int) (Extent, error) {
	p := &s.partitions[n]
	if !p.unsynced {
		return p.extent, nil
	}
	file, err := os.OpenFile(s.path(n), os.O_WRONLY, 0)
	if err != nil {
		return Extent{}, err
	}
	p.unsynced = false
	return p.extent, errors.Join(file.Sync(), file.Close())
}

// Remove deletes the file of a partition that is no longer needed.
func (s *Spool) Remove(n int) error {
	s.partitions[n].unsynced = false
	if err := os.Remove(s.path(n)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
