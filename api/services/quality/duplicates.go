package quality

import (
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// duplicateScore is the minimum score of a possible duplicate. Scores are not symmetric, so pairs that reach
	// candidateScore are scored in both directions.
	duplicateScore, candidateScore = 0.90, 0.80
	// maxDuplicates limits the duplicates stored for one patient.
	maxDuplicates = 10
)

// tasks returns the tasks that check one patient, process a slot's queue, and count all patients.
func (s *server) tasks() map[record.Table]service.Task {
	return map[record.Table]service.Task{
		record.Quality: func(_ record.Reader, key record.Key, _ time.Time) (service.Job, error) {
			return func(ctx context.Context) service.Timer {
				return resultTimer(s.check(ctx, fhir.Number(key.Subject), time.Now()))
			}, nil
		},
		record.QualityQueues: s.processQueue,
		record.QualitySummaries: func(record.Reader, record.Key, time.Time) (service.Job, error) {
			return func(ctx context.Context) service.Timer {
				_, err := s.count(ctx, true)
				return resultTimer(err)
			}, nil
		},
	}
}

// resultTimer returns the timer for a job that writes its own record. An error causes a retry.
func resultTimer(err error) service.Timer {
	return func(*txn.Tx, record.Key, time.Time) error { return err }
}

// detailsOf returns the details by which a patient's duplicates are found.
func detailsOf(patient []byte) matching.Details {
	fields := people.FieldsOf(patient)
	d := matching.StoredDetails(fields.Demographics())
	d.BirthOrder = fields.BirthOrder()
	return d
}

// subject is the patient of a check, as the check has read them.
type subject struct {
	number fhir.Number
	state  state
	// into is set for a superseded number. details and resident are then empty, as for an invalidated one.
	into     fhir.Number
	details  matching.Details
	resident matching.Resident
	// mothers holds every NHS number of the mother, if the patient's birth was notified.
	mothers []fhir.Number
}

// readSubject reads the patient of a check from data that is up to age old.
func (s *server) readSubject(ctx context.Context, n fhir.Number, age time.Duration) (subject, error) {
	own := subject{number: n}
	err := s.env.Store.Within(age)(ctx, record.Subject(n), func(r record.Reader) error {
		holder, err := people.HolderOf(r, n)
		if err != nil {
			return err
		}
		var patient record.Record
		if own.state, patient, err = currentState(r, n); err != nil {
			return err
		}
		own.into = holder.Into
		if holder.Known && holder.Into == "" && !holder.Invalidated {
			own.details = detailsOf(patient.Body)
			own.resident, err = matching.ResidentOf(patient, s.env.Now())
		}
		return err
	})
	return own, err
}

// check updates a patient's possible duplicates, and schedules a check for each one added or removed. It sees
// every write that was acknowledged before began, so the checks of one job can share their read barriers.
func (s *server) check(ctx context.Context, n fhir.Number, began time.Time) error {
	own, err := s.readSubject(ctx, n, time.Since(began))
	if err != nil {
		return err
	}
	read := own.state
	if err := s.settleReports(ctx, n, read.Reports); err != nil {
		return err
	}
	search := s.matcher
	if read.Asked == 0 { // otherwise the search must be newer than the request that this check will clear
		search.Age = time.Since(began)
	}
	found, err := search.OtherCandidates(ctx, n, own.details, maxDuplicates)
	if err != nil {
		return err
	}
	near, err := s.findNear(ctx, &own, search.Age)
	if err != nil {
		return err
	}
	others := slices.Clone(read.Duplicates)
	for _, c := range found {
		if c.Score >= candidateScore {
			others = appendNew(others, c.Number)
		}
	}
	var duplicates []fhir.Number
	for _, other := range appendNew(others, near...) {
		// Whether a postcode is crowded decides only which pairs are found, so the checks of a listed pair agree.
		listed := slices.Contains(read.Duplicates, other)
		is, err := s.areDuplicates(ctx, own, other, listed || slices.Contains(near, other))
		if err != nil {
			return err
		}
		is = is && len(duplicates) < maxDuplicates
		if is {
			duplicates = append(duplicates, other)
		}
		if is == listed {
			continue
		}
		if err := s.updateOther(ctx, other, n, is); err != nil {
			return err
		}
	}
	on := today(s.env.Now())
	overdue := read.Since[implausibleAge] == 0 && read.TooOld.reachedBy(on) || read.Leaves.reachedBy(on)
	if read.Asked == 0 && slices.Equal(duplicates, read.Duplicates) && !overdue {
		return nil // the usual case after a load
	}
	return s.update(ctx, n, func(mine *state) {
		if mine.Asked != read.Asked || mine.Identity != read.Identity { // changed during the check
			duplicates = slices.Compact(slices.Sorted(slices.Values(slices.Concat(duplicates, mine.Duplicates))))
			mine.Duplicates = duplicates[:min(len(duplicates), maxDuplicates)]
			mine.requestCheck()
			return
		}
		mine.setDuplicates(duplicates, today(s.env.Now()))
		mine.Asked = 0
	})
}

// appendNew appends the numbers that the list lacks.
func appendNew(list []fhir.Number, numbers ...fhir.Number) []fhir.Number {
	for _, n := range numbers {
		if !slices.Contains(list, n) {
			list = append(list, n)
		}
	}
	return list
}

// updateOther adds n to another patient's possible duplicates, or removes it. A change schedules that patient's check.
func (s *server) updateOther(ctx context.Context, other, n fhir.Number, add bool) error {
	return s.update(ctx, other, func(theirs *state) {
		rest := slices.DeleteFunc(slices.Clone(theirs.Duplicates), func(d fhir.Number) bool { return d == n })
		if add && len(rest) < maxDuplicates {
			rest = append(rest, n)
		}
		if len(rest) != len(theirs.Duplicates) {
			theirs.setDuplicates(rest, today(s.env.Now()))
			theirs.requestCheck()
		}
	})
}

// areDuplicates reports whether two patients are similar or, if orNear is set, a near match, and are not known to be two
// people.
func (s *server) areDuplicates(ctx context.Context, own subject, other fhir.Number, orNear bool) (bool, error) {
	are, err := s.areSimilar(ctx, own.number, other, own.details)
	if err != nil {
		return false, err
	}
	if !are && orNear {
		if are, err = s.areNear(ctx, own, other); err != nil {
			return false, err
		}
	}
	if !are {
		return false, nil
	}
	distinct, err := s.areDistinct(ctx, own.number, other)
	return !distinct, err
}

// areSimilar reports whether either patient's details find the other. own holds the details of n. The checks of both
// patients make the same two comparisons, so they agree.
func (s *server) areSimilar(ctx context.Context, n, other fhir.Number, own matching.Details) (bool, error) {
	forth, err := s.matcher.Score(ctx, other, own)
	if err != nil || forth.Number != other {
		return false, err
	}
	theirs := detailsOf(forth.Patient)
	back, err := s.matcher.Score(ctx, n, theirs)
	if err != nil || back.Number != n {
		return false, err
	}
	similar, err := s.finds(ctx, own, forth)
	if err == nil && !similar {
		return s.finds(ctx, theirs, back)
	}
	return similar, err
}

// finds reports whether a candidate who was scored for the details is a possible duplicate.
func (s *server) finds(ctx context.Context, d matching.Details, person matching.Candidate) (bool, error) {
	if person.Score < duplicateScore {
		return false, nil
	}
	c, err := s.matcher.CompareRecord(ctx, d, person)
	return c.IsPossibleDuplicate(), err
}

// areDistinct reports whether the back office has found two patients to be different people, under any of their NHS
// numbers.
func (s *server) areDistinct(ctx context.Context, a, b fhir.Number) (distinct bool, err error) {
	view := s.env.Store.Within(0)
	var others []fhir.Number
	err = view.Each(ctx, a, func(r record.Reader, of people.Holder) error {
		noted, err := people.NotDuplicates(r, of.Number)
		others = append(others, noted...)
		return err
	})
	if err == nil && len(others) > 0 {
		err = view.Each(ctx, b, func(_ record.Reader, of people.Holder) error {
			distinct = distinct || slices.Contains(others, of.Number)
			return nil
		})
	}
	return distinct, ignoreCircle(err)
}

// ruledOut returns the numbers that the back office finds, in this transaction, to belong to other people.
func ruledOut(tx *txn.Tx) (others []fhir.Number) {
	for _, w := range tx.Pending().Writes {
		if other, is := people.NotDuplicateOf(w.Key); is && w.Version != 0 && w.Key.Subject == tx.Subject() {
			others = append(others, other)
		}
	}
	return others
}

// onDecision clears a possible duplicate in the transaction in which the back office rules it out. It also requests a
// check if the transaction deletes a related person, who may be the mother.
func onDecision(tx *txn.Tx, now time.Time) error {
	others := ruledOut(tx)
	unlinks := slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool {
		return w.Key.Table == record.RelatedPersons && w.Version == 0
	})
	if others == nil && !unlinks {
		return nil
	}
	s, patient, err := currentState(tx, fhir.Number(tx.Subject()))
	if err != nil || patient.Version == 0 {
		return err
	}
	s.dropDuplicates(others, today(now))
	return s.write(tx, now, true, patient.Version)
}

// NeedChecks reports which of a screen's new Patients may have a duplicate among the others. A check of any other would
// change nothing, because a duplicate reaches duplicateScore in at least one direction.
func NeedChecks(patients [][]byte, screen matching.Screen) []bool {
	marked := make([]bool, len(patients))
	for i, patient := range patients {
		detailsOf(patient).MarkSimilar(screen, i, duplicateScore, marked)
	}
	return marked
}

// RequestCheck schedules a duplicate check of the transaction's patient.
func RequestCheck(tx *txn.Tx, now time.Time) error {
	s, patient, err := currentState(tx, fhir.Number(tx.Subject()))
	if err != nil || patient.Version == 0 {
		return err
	}
	s.requestCheck()
	return s.write(tx, now, false, patient.Version)
}

// update changes a patient's state in a transaction.
func (s *server) update(ctx context.Context, n fhir.Number, change func(*state)) error {
	return updateState(ctx, s.env.Store, n, s.env.Now(), change)
}

func updateState(ctx context.Context, store service.Store, n fhir.Number, now time.Time, change func(*state)) error {
	return store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
		state, patient, err := currentState(tx, n)
		if err != nil || patient.Version == 0 {
			return err
		}
		change(&state)
		return state.write(tx, now, true, patient.Version)
	})
}
