package quality

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// state is the quality record of a patient. Every patient has one, so the JSON names are short.
type state struct {
	// Since holds the day on which each issue began, or 0. Time-based issues may be missing; issuesOn adds them.
	Since     [issueKinds]day `json:"s"`
	TooOld    day             `json:"o,omitempty"`
	Changed   day             `json:"c"`
	Confirmed day             `json:"f,omitempty"`
	Practice  string          `json:"p,omitempty"`
	// If set, Leaves is the first day on which the patient is no longer registered with Practice.
	Leaves      day         `json:"l,omitempty"`
	ContactEnds contactEnds `json:"e,omitzero"`
	// Gone marks a deceased, superseded or invalidated patient, who has no issues unless there are Reports.
	Gone       bool `json:"g,omitempty"`
	Restricted bool `json:"r,omitempty"`
	// Serious is whether there was a serious issue when the state was written.
	Serious bool `json:"x,omitempty"`
	// Identity is a hash of the details used to find Duplicates.
	Identity   uint32        `json:"i"`
	Duplicates []fhir.Number `json:"d,omitempty"`
	// Reports holds the duplicates that clients have reported, and Mothers the numbers under which birth notifications
	// name the patient's mother. Both wait for versions.Release11, because an older node would drop them.
	Reports []report      `json:"t,omitempty"`
	Mothers []fhir.Number `json:"m,omitempty"`
	// Asked is the version of this record that requested the pending duplicate check, or 0.
	Asked uint64 `json:"a,omitempty"`

	// stored is the record as it was read. Its key is set even if it did not exist.
	stored record.Record
	// later postpones the pending check to the next round.
	later bool
}

// checkRound is the interval between duplicate checks of changed patients. The checks in a round share log entries, and
// several changes to a patient need only one.
const checkRound = 10 * time.Second

func readState(r record.Reader, person record.Subject) (s state, err error) {
	key := record.Key{Subject: person, Table: record.Quality}
	rec, found, err := r.Get(key)
	if err == nil && found {
		s, err = txn.DecodeJSON[state](rec)
	}
	s.stored = record.Record{Key: key, Version: rec.Version, Body: bytes.Clone(rec.Body)}
	return s, err
}

// stale returns the day on which the record becomes unconfirmed.
func (s state) stale() day {
	return dayOf(calendar.Birthday(calendar.Day(max(s.Changed, s.Confirmed)), 3, calendar.Years))
}

// issuesOn returns the patient's issues on a day, and when each began.
func (s state) issuesOn(d day) (all issues, since [issueKinds]day) {
	if !s.Gone {
		since = s.sinceOn(d)
	}
	for _, r := range s.Reports {
		if since[possibleDuplicate] == 0 || r.Day < since[possibleDuplicate] {
			since[possibleDuplicate] = r.Day
		}
	}
	for i := range issueKinds {
		all = all.with(i, since[i] != 0)
	}
	return all, since
}

// sinceOn returns Since with the time-based issues of a day.
func (s state) sinceOn(d day) [issueKinds]day {
	since := s.Since
	if since[implausibleAge] == 0 && s.TooOld.reachedBy(d) {
		since[implausibleAge] = s.TooOld
	}
	if s.Leaves.reachedBy(d) {
		since[noPractice] = s.Leaves
	}
	s.ContactEnds.apply(&since, d)
	if s.stale().reachedBy(d) {
		since[unconfirmed] = s.stale()
	}
	return since
}

// after returns the state that results from writing a Patient on the given day.
func (s state) after(patient *people.Version, on day) state {
	p := patient.Demographics()
	_, before := s.issuesOn(on)
	registration := patient.Registration(on.start())
	found, tooOld := assess(p, registration.Practice)
	ofContacts, ends := contactIssues(patient.Fields)
	found, s.ContactEnds = found|ofContacts, ends
	s.Gone, s.Restricted = patient.Status.State != people.Live || patient.Death().Dead, patient.Security != people.Unrestricted
	s.TooOld, s.Changed, s.Practice, s.Since = tooOld, on, "", [issueKinds]day{}
	if isPractice(registration.Practice) {
		s.Practice = registration.Practice
	}
	s.Leaves = 0
	if !registration.Ends.IsZero() && !s.Gone {
		s.Leaves = today(registration.Ends)
	}
	found = found.with(implausibleAge, tooOld.reachedBy(on)).with(possibleDuplicate, len(s.Duplicates) > 0)
	for i := range issueKinds {
		if found.has(i) && !s.Gone {
			s.Since[i] = before[i]
			if before[i] == 0 {
				s.Since[i] = on
			}
		}
	}
	identity := append([]string{string([]byte{byte(patient.Status.State), byte(patient.Security)}), p.Family, p.Gender, p.Birth, p.Postcode}, p.Given...)
	if order := patient.BirthOrder(); order > 1 { // most patients keep the hash of earlier releases
		identity = append(identity, strconv.Itoa(order))
	}
	if !p.HasAddress || bytes.Count(patient.Address, []byte(`"postalCode"`)) > 1 {
		identity = append(identity, matching.CurrentPostcodes(patient.Fields, on.start())...)
	}
	if patient.Status.State == people.Invalidated { // an erasure must leave only what the last check needs
		s.Mothers, s.Reports = nil, withoutTexts(s.Reports)
	}
	s.Identity = uint32(xxhash.Sum64String(strings.Join(identity, "\x00")))
	return s
}

// isPractice reports whether code has the form of an upper-case ODS code.
func isPractice(code string) bool {
	return code != "" && len(code) <= 20 && !strings.ContainsFunc(code, func(r rune) bool { return (r < 'A' || r > 'Z') && (r < '0' || r > '9') })
}

// setDuplicates replaces the possible duplicates.
func (s *state) setDuplicates(numbers []fhir.Number, on day) {
	switch s.Duplicates = numbers; {
	case len(numbers) == 0 || s.Gone:
		s.Since[possibleDuplicate] = 0
	case s.Since[possibleDuplicate] == 0:
		s.Since[possibleDuplicate] = on
	}
}

// dropDuplicates removes possible duplicates and their reports. It requests a check, so that one in progress cannot
// restore them.
func (s *state) dropDuplicates(others []fhir.Number, on day) {
	s.Reports = slices.DeleteFunc(s.Reports, func(r report) bool { return slices.Contains(others, r.Other) })
	s.setDuplicates(slices.DeleteFunc(s.Duplicates, func(d fhir.Number) bool { return slices.Contains(others, d) }), on)
	s.requestCheck()
}

// requestCheck requests a duplicate check, which runs after the state is written.
func (s *state) requestCheck() { s.Asked = s.stored.Version + 1 }

// write stores the state if it has changed. If emit is set, it emits an event when the first serious issue appears or
// the last one is resolved. version is the Patient's.
func (s state) write(tx *txn.Tx, now time.Time, emit bool, version uint64) error {
	all, since := s.issuesOn(today(now))
	s.Since[implausibleAge] = since[implausibleAge]
	if s.Leaves.reachedBy(today(now)) {
		s.Since[noPractice], s.Practice, s.Leaves = s.Leaves, "", 0
	}
	if is := all&serious != 0; is != s.Serious {
		s.Serious = is
		if emit {
			tx.Emit(fact.Fact{Kind: fact.QualityChange, Subject: s.stored.Key.Subject, Version: version}.Event())
		}
	}
	body, err := json.Marshal(s)
	if err != nil || bytes.Equal(body, s.stored.Body) {
		return err
	}
	s.put(tx, body, all, now)
	return nil
}

// put stores the state's encoding with its postings and timer. all holds the issues at now.
func (s state) put(tx *txn.Tx, body []byte, all issues, now time.Time) {
	w := record.Write{Key: s.stored.Key, Version: s.stored.Version + 1, Body: body, Document: s.document()}
	for _, p := range profile().Postings(w.Document) {
		w.Postings = append(w.Postings, record.Posting(p))
	}
	switch {
	case s.Asked != 0 && s.later:
		w.Postings = append(w.Postings, record.Due(now.Truncate(checkRound).Add(checkRound)))
	case s.Asked != 0:
		w.Postings = append(w.Postings, record.Due(now))
	case s.Leaves != 0 && (s.Leaves < s.TooOld || s.TooOld == 0 || all.has(implausibleAge)):
		w.Postings = append(w.Postings, record.Due(s.Leaves.start()))
	case !s.Gone && s.TooOld != 0 && !all.has(implausibleAge):
		w.Postings = append(w.Postings, record.Due(s.TooOld.start()))
	}
	tx.Require(w.Key, s.stored.Version)
	tx.Put(w)
}

// onMutation updates the state in any transaction that writes a Patient. A client's change may emit an event, and is
// checked for duplicates in the next round, or at once for a new patient. A load, recognised by having no request ID
// and only a load's events, emits nothing and joins its slot's queue.
func onMutation(tx *txn.Tx, patients []people.Change, now time.Time) error {
	if len(patients) == 0 {
		return onDecision(tx, now)
	}
	m, subject, patient := tx.Pending(), record.Subject(patients[0].Number), &patients[0].After
	old, err := readState(tx.Untracked(), subject)
	if err != nil {
		return err
	}
	s := old.after(patient, today(now))
	if others := ruledOut(tx); others != nil { // as an unmerge does
		s.dropDuplicates(others, today(now))
	}
	announced := slices.ContainsFunc(m.Events, func(e record.Event) bool { return !fact.IsFromLoad(e) })
	loaded := m.Request.IsZero() && !announced
	switch {
	case old.stored.Version != 0 && s.Identity == old.Identity:
	case loaded:
		err = enqueue(tx, subject, now)
	default:
		s.requestCheck()
	}
	if err != nil {
		return err
	}
	s.later = old.stored.Version != 0 && announced
	return s.write(tx, now, !loaded, patient.ID)
}

// currentState returns a patient's state and Patient record, whose version is 0 if it does not exist. It computes the state
// if the backfill has not yet stored one.
func currentState(r record.Reader, n fhir.Number) (s state, patient record.Record, err error) {
	patient, found, err := r.Get(people.Key(n))
	if err != nil || !found {
		return s, patient, err
	}
	if s, err = readState(r, record.Subject(n)); err == nil && s.stored.Version == 0 {
		var version people.Version
		version, err = people.VersionOf(patient)
		s = s.after(&version, today(time.UnixMicro(patient.Time)))
		all, _ := s.issuesOn(s.Changed)
		s.Serious = all&serious != 0
		s.requestCheck()
	}
	return s, patient, err
}

// backfill creates the state of a patient stored by an earlier release, as a load would have done at the time.
func backfill(of record.Record) (record.Subject, txn.Func) {
	n := fhir.Number(of.Key.Subject)
	return of.Key.Subject, func(tx *txn.Tx) error {
		s, patient, err := currentState(tx, n)
		if err != nil || patient.Version == 0 || s.stored.Version != 0 {
			return err
		}
		then := time.UnixMicro(patient.Time)
		s.Asked = 0
		if err = enqueue(tx, record.Subject(n), then); err == nil {
			err = s.write(tx, then, false, patient.Version)
		}
		return err
	}
}

// backfillLeaves adds the end of a registration to a state that an earlier release wrote. If that day has passed, the
// state's timer then removes the practice.
func backfillLeaves(of record.Record) (record.Subject, txn.Func) {
	var always time.Time
	if people.CurrentRegistration(of.Body, always).Ends.IsZero() {
		return "", nil
	}
	n := fhir.Number(of.Key.Subject)
	return of.Key.Subject, func(tx *txn.Tx) error {
		s, patient, err := currentState(tx, n)
		registration := people.CurrentRegistration(patient.Body, always)
		if err != nil || s.stored.Version == 0 || s.Gone || s.Practice != registration.Practice || registration.Ends.IsZero() {
			return err
		}
		s.Leaves = today(registration.Ends)
		return s.write(tx, time.UnixMicro(patient.Time), false, patient.Version)
	}
}
