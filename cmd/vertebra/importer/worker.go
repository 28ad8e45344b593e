package importer

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/load"
	"vertebra/api/server/offline"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/spool"
)

// dateBytes is the length of a birth date.
const dateBytes = len(time.DateOnly)

// worker processes one partition at a time.
type worker struct {
	engine  *offline.Engine
	encoder storage.KeyEncoder
	spools  [spoolCount]*spool.Spool
	// now is the engine's time in Unix microseconds.
	now int64
	// groupBytes limits the records of one birth date that are held in memory.
	groupBytes int64
	// counts holds the totals since the last checkpoint.
	counts     Counts
	key, value []byte // scratch
}

// readGroups reads a partition, and calls end after each series of keys that share their first prefixBytes.
func readGroups(s *spool.Spool, n, prefixBytes int, visit func(key, value []byte) error, end func() error) error {
	var prefix []byte
	err := s.Read(n, func(key, value []byte) error {
		if !bytes.HasPrefix(key, prefix) {
			if err := end(); err != nil {
				return err
			}
		}
		prefix = append(prefix[:0], key[:prefixBytes]...)
		return visit(key, value)
	})
	if err != nil {
		return err
	}
	return end()
}

// load loads the seeds in a partition of the given spool. It moves those of the numbers in groups to byGroup instead.
func (w *worker) load(ctx context.Context, from, n int, groups mergeGroups, taken takenIDs) error {
	merges := map[record.Subject][]byte{} // the position of each number's last merge
	visit := func(key, value []byte) error {
		at := key[numberBytes:]
		if taken[string(at)] {
			w.counts.Bad++
			return w.addFinding(findingRejection, at, takenReason)
		}
		if group, merged := groups[number(key)]; merged {
			w.key = append(append(w.key[:0], group[:]...), at...)
			return addGrouped(w.spools[byGroup], numberBytes, w.key, value)
		}
		d := record.Decoder{Rest: value}
		merged := d.Bytes()
		rejection, err := w.engine.Load(ctx, d.Rest)
		switch {
		case rejection != nil && err == nil:
			w.counts.Bad++
			err = w.addFinding(findingRejection, at, load.Reason(rejection))
		case offline.IsRecord(d.Rest):
			w.counts.Others++
		case len(merged) > 0:
			merges[record.Subject(merged)] = bytes.Clone(at)
		}
		if err != nil {
			return err
		}
		return w.encode(w.engine.TakeHistory())
	}
	return readGroups(w.spools[from], n, numberBytes, visit, func() error {
		for subject, at := range merges {
			if issue := w.engine.CheckMerge(subject); issue != nil {
				if err := w.addFinding(findingWarning, at, load.MergeWarning(load.Reason(issue))); err != nil {
					return err
				}
			}
		}
		clear(merges)
		return w.engine.Drain(w.sortByBirth)
	})
}

func (w *worker) addFinding(kind byte, at []byte, reason string) error {
	return w.spools[findings].Add(0, append([]byte{kind}, at...), []byte(reason))
}

// sortByBirth passes a subject's records on to the duplicate checks, and encodes those that the checks do not need.
func (w *worker) sortByBirth(subject record.Subject, versions []offline.Version) error {
	if slices.ContainsFunc(versions, func(v offline.Version) bool { return v.Key.Table == record.Demographics }) {
		w.counts.People++
	}
	if err := w.sortByPostcode(subject, versions); err != nil {
		return err
	}
	birth := offline.BirthDate(versions)
	if birth == "" {
		return w.encode(versions)
	}
	isClinical := func(v offline.Version) bool { return w.engine.IsClinical(v.Key.Table) }
	for i := range versions {
		if !isClinical(versions[i]) {
			continue
		}
		if err := w.encode(versions[i : i+1]); err != nil {
			return err
		}
	}
	versions = slices.DeleteFunc(versions, isClinical)
	w.key, w.value = appendBirthKey(w.key[:0], birth, subject, recordsSuffix), offline.AppendVersions(w.value[:0], versions)
	return addGrouped(w.spools[byBirth], dateBytes, w.key, w.value)
}

// match runs the duplicate checks of a partition of byBirth, and encodes its records. It leaves the checks of a birth
// date to the cluster if its patients do not fit in memory.
func (w *worker) match(ctx context.Context, n int) error {
	var size int64 // of the current birth date
	// near has the near matches of the patients in the engine, and next those of the patient whose records follow.
	near, next := map[record.Subject][]fhir.Number{}, []fhir.Number(nil)
	finish := func() (err error) {
		if size > w.groupBytes {
			err = w.engine.PostponeChecks()
		} else {
			err = w.engine.CheckDuplicates(ctx)
		}
		if err != nil {
			return err
		}
		for _, subject := range slices.Sorted(maps.Keys(near)) {
			if err := w.engine.AddDuplicates(subject, near[subject]); err != nil {
				return err
			}
		}
		clear(near)
		if err := w.encode(w.engine.TakeHistory()); err != nil {
			return err
		}
		return w.engine.Drain(func(_ record.Subject, versions []offline.Version) error { return w.encode(versions) })
	}
	visit := func(key, value []byte) error {
		subject, suffix := record.Subject(key[dateBytes:][:numberBytes]), key[dateBytes+numberBytes:]
		if string(suffix) != recordsSuffix {
			next = append(next, fhir.Number(suffix[:numberBytes]))
			return nil
		}
		if next != nil {
			near[subject], next = next, nil
		}
		versions, err := offline.DecodeVersions(subject, bytes.Clone(value))
		if err != nil {
			return err
		}
		w.engine.Add(subject, versions)
		if size += int64(len(value)); size > w.groupBytes && ctx.Err() == nil {
			return finish()
		}
		return ctx.Err()
	}
	return readGroups(w.spools[byBirth], n, dateBytes, visit, func() error {
		defer func() { size = 0 }()
		return finish()
	})
}

// encode adds the stored keys of final versions to byKey.
func (w *worker) encode(versions []offline.Version) error {
	for i := range versions {
		v := &versions[i]
		if v.IsDue(w.now) {
			w.counts.Postponed++
		}
		stored := v.Write
		storage.Compress(&stored)
		if err := w.encoder.Encode(&stored, v.Index, v.Time); err != nil {
			return err
		}
	}
	return nil
}
