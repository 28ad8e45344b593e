package spool

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
)

// Read calls visit for each flushed pair of partition n, in key order. Equal keys are in no particular order. The
// slices are valid until visit returns.
func (s *Spool) Read(n int, visit func(key, value []byte) error) error {
	extent := s.partitions[n].extent
	if extent.FileBytes == 0 {
		return nil
	}
	file, err := os.OpenFile(s.path(n), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close() // it holds only temporary writes
	var stopped error
	runs, err := listRuns(file, extent.FileBytes)
	if err == nil {
		runs, err = s.reduce(file, runs)
	}
	if err == nil {
		err = s.merge(file, runs, func(r *runReader) error {
			extent.Bytes -= int64(len(r.key) + len(r.value))
			stopped = visit(r.key, r.value)
			return stopped
		})
	}
	if stopped == nil && (err != nil || extent.Bytes != 0) {
		return fmt.Errorf("%s: %w", file.Name(), cmp.Or(err, ErrCorrupt))
	}
	return stopped
}

// listRuns returns the runs in the first size bytes of a file.
func listRuns(file *os.File, size int64) (runs []section, _ error) {
	r := runReader{file: file, unread: section{end: size}}
	for r.unread.start < size {
		header, err := r.read(runHeaderBytes)
		if err != nil {
			return nil, err
		}
		length := binary.BigEndian.Uint64(header)
		if length == 0 || length > uint64(size-r.unread.start) {
			return nil, ErrCorrupt
		}
		runs = append(runs, section{r.unread.start, r.unread.start + int64(length)})
		r.unread.start += int64(length)
	}
	return runs, nil
}

// reduce merges runs until one block of each fits in Config.ReadBytes. It writes beyond the partition's extent, so a
// checkpoint stays valid.
func (s *Spool) reduce(file *os.File, runs []section) ([]section, error) {
	limit := max(2, int(s.config.ReadBytes/(2*blockBytes)))
	var w runWriter
	for len(runs) > limit {
		count, end := min(limit, len(runs)-limit+1), runs[len(runs)-1].end
		merged := section{end, end}
		drain := func() error {
			if len(w.out) == 0 || w.err != nil {
				return w.err
			}
			written, err := file.WriteAt(w.out, merged.end)
			merged.end, w.out = merged.end+int64(written), w.out[:0]
			return err
		}
		w.start(s.config.Keys, 0)
		if err := s.merge(file, runs[:count], func(r *runReader) error { w.add(r.pair); return drain() }); err != nil {
			return nil, err
		}
		w.endBlock()
		if err := drain(); err != nil {
			return nil, err
		}
		runs = append(runs[count:], merged)
	}
	return runs, nil
}

// merge calls visit for each pair of the runs, in key order.
func (s *Spool) merge(file *os.File, runs []section, visit func(*runReader) error) error {
	heap := make([]*runReader, len(runs))
	for i := len(runs) - 1; i >= 0; i-- {
		r, err := openRun(file, runs[i], s.config.Keys)
		if err != nil {
			return err
		}
		if more, err := r.next(); !more {
			return cmp.Or(err, ErrCorrupt) // no run is empty
		}
		heap[i] = r
		siftDown(heap, i)
	}
	for len(heap) > 0 {
		if err := visit(heap[0]); err != nil {
			return err
		}
		more, err := heap[0].next()
		if err != nil {
			return err
		}
		if !more {
			heap[0] = heap[len(heap)-1]
			heap = heap[:len(heap)-1]
		}
		siftDown(heap, 0)
	}
	return nil
}

// siftDown restores the order of a min-heap below position i.
func siftDown(heap []*runReader, i int) {
	for child := 2*i + 1; child < len(heap); i, child = child, 2*child+1 {
		if child+1 < len(heap) && bytes.Compare(heap[child+1].key, heap[child].key) < 0 {
			child++
		}
		if bytes.Compare(heap[i].key, heap[child].key) <= 0 {
			return
		}
		heap[i], heap[child] = heap[child], heap[i]
	}
}
