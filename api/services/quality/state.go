package quality

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// state is what is stored beside a Patient. There is one for every person, so its members have short names.
type state struct {
	// Since has the day on which each issue came up, by its number; 0 for one that the person does not have. Issues that come
	// with time alone may be missing: issuesOn adds them.
	Since     [issueKinds]day `json:"s"`
	TooOld    day             `json:"o,omitempty"`
	Changed   day             `json:"c"`
	Confirmed day             `json:"f,omitempty"`
	Practice  string          `json:"p,omitempty"`
	// Gone: the person is dead, or the number superseded or invalidated. There are no issues then.
	Gone       bool `json:"g,omitempty"`
	Restricted bool `json:"r,omitempty"`
	// Serious is whether there was a serious issue when the state was written.
	Serious bool `json:"x,omitempty"`
	// Identity is a hash of what duplicates are found by, and Duplicates are those that were found.
	Identity   uint32        `json:"i"`
	Duplicates []fhir.Number `json:"d,omitempty"`
	// Asked, unless it is 0, is the version of the record that last asked for duplicates to be looked for.
	Asked uint64 `json:"a,omitempty"`

	// stored is the record as it was read. It has its key also where there was none.
	stored record.Record
	// later puts the check that was asked for off until the next round.
	later bool
}

// checkRound is how often changed people are checked for duplicates. The checks of a round share log entries, and a person who is
// changed several times in one is checked once.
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

// stale is the day from which the record counts as unconfirmed.
func (s state) stale() day { return dayOf(max(s.Changed, s.Confirmed).date().AddDate(3, 0, 0)) }

// issuesOn returns the person's issues on a day, and since when each is there.
func (s state) issuesOn(d day) (all issues, since [issueKinds]day) {
	if s.Gone {
		return 0, since
	}
	since = s.Since
	if since[implausibleAge] == 0 && s.TooOld.hasCome(d) {
		since[implausibleAge] = s.TooOld
	}
	if s.stale().hasCome(d) {
		since[unconfirmed] = s.stale()
	}
	for i := range issueKinds {
		all = all.with(i, since[i] != 0)
	}
	return all, since
}

// after returns the state once a version of the Patient is written on a day.
func (s state) after(patient record.Record, on day) (state, error) {
	standing, err := people.StandingOf(patient)
	if err != nil {
		return s, err
	}
	p := people.ParticularsOf(patient.Body)
	_, before := s.issuesOn(on)
	found, tooOld := assess(p)
	s.Gone, s.Restricted = standing.Status.State != people.Live || people.DeathOf(patient.Body).Dead, standing.Security != people.Unrestricted
	s.TooOld, s.Changed, s.Practice, s.Since = tooOld, on, "", [issueKinds]day{}
	if isPractice(p.Practice) {
		s.Practice = p.Practice
	}
	found = found.with(implausibleAge, tooOld.hasCome(on)).with(possibleDuplicate, len(s.Duplicates) > 0)
	for i := range issueKinds {
		if found.has(i) && !s.Gone {
			if s.Since[i] = before[i]; before[i] == 0 {
				s.Since[i] = on
			}
		}
	}
	identity := append([]string{string([]byte{byte(standing.Status.State), byte(standing.Security)}), p.Family, p.Gender, p.Birth, p.Postcode}, p.Given...)
	s.Identity = uint32(xxhash.Sum64String(strings.Join(identity, "\x00")))
	return s, nil
}

// isPractice reports whether a text can be an ODS code in upper case.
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

// ask has the person's shard look for duplicates as soon as the state is written.
func (s *state) ask() { s.Asked = s.stored.Version + 1 }

// write adds the state to a mutation, unless it is stored just so. With tell set, subscribers hear of a first serious issue, or that
// the last has gone. version is the Patient's.
func (s state) write(tx *txn.Tx, now time.Time, tell bool, version uint64) error {
	all, since := s.issuesOn(today(now))
	s.Since[implausibleAge] = since[implausibleAge]
	if is := all&serious != 0; is != s.Serious {
		if s.Serious = is; tell {
			tx.Emit(fact.Fact{Kind: fact.QualityChange, Of: s.stored.Key.Subject, Version: version}.Event())
		}
	}
	body, err := json.Marshal(s)
	if err != nil || bytes.Equal(body, s.stored.Body) {
		return err
	}
	w := record.Write{Key: s.stored.Key, Version: s.stored.Version + 1, Body: body, Document: s.document()}
	for _, p := range profile().Postings(w.Document) {
		w.Postings = append(w.Postings, record.Posting(p))
	}
	switch {
	case s.Asked != 0 && s.later:
		w.Postings = append(w.Postings, record.Due(now.Truncate(checkRound).Add(checkRound)))
	case s.Asked != 0:
		w.Postings = append(w.Postings, record.Due(now))
	case !s.Gone && s.TooOld != 0 && !all.has(implausibleAge):
		w.Postings = append(w.Postings, record.Due(s.TooOld.date()))
	}
	tx.Require(w.Key, s.stored.Version)
	tx.Put(w)
	return nil
}

// follow keeps the state in step with a Patient that a mutation writes. A client's change is told, and duplicates are looked for in
// the next round, for a new person at once. A load, which has neither a request id nor events, is not told, and waits in its slot's queue.
func follow(tx *txn.Tx, now time.Time) error {
	m := tx.Pending()
	at := slices.IndexFunc(m.Writes, func(w record.Write) bool { return w.Key.Table == record.Demographics && w.Version != 0 })
	if at < 0 {
		return nil
	}
	w := m.Writes[at]
	old, err := readState(tx.Untracked(), w.Key.Subject)
	if err != nil {
		return err
	}
	s, err := old.after(record.Record{Attributes: w.Attributes, Body: w.Body}, today(now))
	if err != nil {
		return err
	}
	loaded := m.Request.IsZero() && len(m.Events) == 0
	switch {
	case old.stored.Version != 0 && s.Identity == old.Identity:
	case loaded:
		err = enqueue(tx, w.Key.Subject, now)
	default:
		s.ask()
	}
	if err != nil {
		return err
	}
	s.later = old.stored.Version != 0 && len(m.Events) > 0
	return s.write(tx, now, !loaded, w.Version)
}

// current returns a person's state and Patient, with the condition that the Patient stays. The state of a person whom the backfill
// has not reached is worked out. Without a Patient its version is 0.
func current(r record.Reader, n fhir.Number) (s state, patient record.Record, err error) {
	patient, found, err := r.Get(people.Key(n))
	if err != nil || !found {
		return s, patient, err
	}
	if s, err = readState(r, record.Subject(n)); err == nil && s.stored.Version == 0 {
		s, err = s.after(patient, today(time.UnixMicro(patient.Time)))
		all, _ := s.issuesOn(s.Changed)
		s.Serious = all&serious != 0
		s.ask()
	}
	return s, patient, err
}

// backfill gives a person whom an earlier build stored a state, as a load would have on that day.
func backfill(of record.Record) (record.Subject, txn.Func) {
	n := fhir.Number(of.Key.Subject)
	return of.Key.Subject, func(tx *txn.Tx) error {
		s, patient, err := current(tx, n)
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
