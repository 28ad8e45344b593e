package storage

import "slices"

// PreloadSketches caches the sketches of the first run of a field at or after the value from, as two searches would. It
// returns the value from which to continue, or nil if there is no such run or the cache is nearly full. open must return
// a new view of the same shard each time.
func PreloadSketches(open func() (*View, error), field uint16, from []byte, s Summariser) ([]byte, error) {
	v, err := open()
	if err != nil {
		return nil, err
	}
	value, postings, err := v.firstRun(field, from)
	cache, key := v.shard.store.sketches, runKey{v.shard, field, string(value)}
	v.Close()
	if err != nil || postings == 0 || !cache.hasSpace() {
		return nil, err
	}
	next := slices.Concat(value, []byte{0})
	if postings < cache.minRun {
		return next, nil
	}
	cache.register(key, postings, s)
	if v, err = open(); err != nil { // only a view from after the registration may fill the run
		return nil, err
	}
	defer v.Close()
	rejectAll := Sieve{
		Summariser: s,
		MayMatch:   func(*Sketch) bool { return false },
		Prefilter:  func([]byte) bool { return false },
		Progress:   func(int, int) error { return nil },
	}
	for _, err := range v.Sift(field, value, rejectAll) {
		if err != nil {
			return nil, err
		}
	}
	return next, nil
}

// firstRun returns the lowest value of a field at or after from, and the number of postings that have it.
func (v *View) firstRun(field uint16, from []byte) (value []byte, postings int, _ error) {
	for p, err := range v.Postings(field, from, nil) {
		if err != nil {
			return nil, 0, err
		}
		if postings == 0 {
			value = slices.Clone(p.Value)
		} else if !slices.Equal(p.Value, value) {
			break
		}
		postings++
	}
	return value, postings, nil
}
