package consensus

import "slices"

// runBytes is the size up to which neighbouring entries are counted together, and so the precision of [logSizes].
const runBytes = 64 << 10

// logSizes records the sizes of a contiguous suffix of the log. It is not safe for concurrent use.
type logSizes struct {
	// horizon is how many bytes at the end of the log must be known. Older entries are forgotten, which bounds the
	// memory however long the log is.
	horizon uint64
	runs    []entryRun
	bytes   uint64 // of all runs
}

// entryRun is a series of consecutive entries, which are assumed to be equally large.
type entryRun struct{ first, entries, bytes uint64 }

// end returns the index that follows the run.
func (r entryRun) end() uint64 { return r.first + r.entries }

// first returns the lowest index whose size is known, or 0 if there is none.
func (s *logSizes) first() uint64 {
	if len(s.runs) == 0 {
		return 0
	}
	return s.runs[0].first
}

// add records an appended entry. If it does not follow the last one, all earlier entries are forgotten.
func (s *logSizes) add(index, bytes uint64) {
	if n := len(s.runs); n > 0 && s.runs[n-1].end() != index {
		s.runs, s.bytes = nil, 0
	}
	if n := len(s.runs); n == 0 || s.runs[n-1].bytes+bytes > runBytes {
		s.runs = append(s.runs, entryRun{first: index})
	}
	last := &s.runs[len(s.runs)-1]
	last.entries++
	last.bytes += bytes
	s.bytes += bytes
	for s.bytes-s.runs[0].bytes > s.horizon {
		s.dropRun()
	}
}

func (s *logSizes) dropRun() { s.runs, s.bytes = s.runs[1:], s.bytes-s.runs[0].bytes }

// prepend records older entries, given by their sizes from index last downwards. It ignores them unless they are the
// ones that precede the known entries.
func (s *logSizes) prepend(last uint64, sizes []uint64) {
	if len(s.runs) > 0 && s.first() != last+1 {
		return
	}
	older := logSizes{horizon: s.horizon}
	for i, size := range slices.Backward(sizes) {
		older.add(last-uint64(i), size)
	}
	s.runs, s.bytes = append(older.runs, s.runs...), older.bytes+s.bytes
}

// truncate forgets everything at or above from.
func (s *logSizes) truncate(from uint64) {
	for n := len(s.runs); n > 0 && s.runs[n-1].end() > from; n = len(s.runs) {
		last := &s.runs[n-1]
		s.bytes -= last.bytes
		if last.first >= from {
			s.runs = s.runs[:n-1]
			continue
		}
		last.bytes, last.entries = last.bytes*(from-last.first)/last.entries, from-last.first
		s.bytes += last.bytes
	}
}

// compact forgets the runs that end at or below to.
func (s *logSizes) compact(to uint64) {
	for len(s.runs) > 0 && s.runs[0].end() <= to+1 {
		s.dropRun()
	}
}

// fitting returns the lowest index from which the log has at most limit bytes, or 0 if all known entries fit. The limit
// must not exceed the horizon.
func (s *logSizes) fitting(limit uint64) uint64 {
	for _, r := range slices.Backward(s.runs) {
		if r.bytes > limit {
			return r.end() - limit*r.entries/r.bytes
		}
		limit -= r.bytes
	}
	return 0
}

// fitting is [logSizes.fitting] for the store's log. Entries from before Open count only once they are measured.
func (s *logStore) fitting(limit uint64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.sizes.fitting(limit)
}

// measure reads the sizes of the entries that were stored before Open, back to index from or until limit bytes are
// known. Appends continue meanwhile.
func (s *logStore) measure(from, limit uint64) error {
	s.mu.RLock()
	from, last, known := max(from, s.first, 1), s.last, s.sizes.bytes
	if first := s.sizes.first(); first > 0 {
		last = first - 1
	}
	s.mu.RUnlock()
	var sizes []uint64
	for index := last; index >= from && known <= limit; index-- {
		data, err := s.log.Get(index)
		if err != nil {
			return err
		}
		sizes, known = append(sizes, uint64(len(data))), known+uint64(len(data))
	}
	if len(sizes) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sizes.prepend(last, sizes)
	}
	return nil
}
