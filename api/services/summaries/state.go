package summaries

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// ErrCorruptState is returned for a state record that this package did not write.
var ErrCorruptState = errors.New("summaries: corrupt state")

// Permission is a person's answer to whether the summary may be seen.
type Permission string

// The permissions. Yes is of old and means what Ask does.
const (
	Ask Permission = "Ask"
	Yes Permission = "Yes"
	No  Permission = "No"
)

// state is what is known of a person's summary without reading it: a find, and every
// refusal, reads a hundred bytes and not fifty thousand.
type state struct {
	// Permission is as it was set; empty when nobody has.
	Permission Permission `json:"permission,omitempty"`
	// Current is the identifier of the current summary; empty when there is none.
	Current string `json:"current,omitempty"`
	// Patient is the id of the Patient in it.
	Patient string `json:"patient,omitempty"`
}

// refused reports whether the person's summary may be neither seen nor added to. An
// alert changes nothing about that.
func (s state) refused() bool { return s.Permission == No }

func stateKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.SummaryStates}
}

func summaryKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.Summaries}
}

func eventKey(n fhir.Number, id string) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.SummaryEvents, Rest: id}
}

// held is a person's state as it was read.
type held struct {
	state
	read record.Read
}

func readState(r record.Reader, n fhir.Number) (held, error) {
	rec, found, err := r.Get(stateKey(n))
	if err != nil || !found {
		return held{read: record.Read{Key: stateKey(n)}}, err
	}
	h := held{read: record.Read{Key: stateKey(n), Version: rec.Version}}
	if err := json.Unmarshal(rec.Body, &h.state); err != nil {
		return held{}, fmt.Errorf("%w: %d bytes", ErrCorruptState, len(rec.Body)) // the error's own text may quote them
	}
	return h, nil
}

// Consent returns the refusal of a person who lets nobody see the summary.
func Consent(r record.Reader, n fhir.Number) error {
	_, err := permitted(r, n)
	return err
}

// permitted is readState, and the refusal of a person who lets nobody see the summary.
func permitted(r record.Reader, n fhir.Number) (held, error) {
	h, err := readState(r, n)
	if err == nil && h.refused() {
		err = ConsentRefused()
	}
	return h, err
}

// Found is what a person has of a summary under one number. Of those under several numbers the newest
// is the person's.
type Found struct {
	state
	number fhir.Number
	// at is when the summary came, in microseconds since 1970, or was made, where it was loaded.
	at int64
}

// Look finds what there is under a number. A refusal of the person is an error.
func Look(r record.Reader, n fhir.Number) (Found, error) {
	h, err := permitted(r, n)
	f := Found{state: h.state, number: n}
	if err != nil || f.Current == "" {
		return f, err
	}
	mark, _, err := r.Get(eventKey(n, f.Current))
	f.at = mark.Time
	if made, none := strconv.ParseInt(string(mark.Body), 10, 64); none == nil {
		f.at = min(f.at, made)
	}
	return f, err
}

// Newer reports whether f counts rather than what was found before; anything does rather than the zero Found.
func (f Found) Newer(than Found) bool {
	return than.number == "" || cmp.Or(cmp.Compare(f.at, than.at), cmp.Compare(f.Current, than.Current)) > 0
}

// write is the state's next version. Its history stays: who was allowed to see the
// summary, and until when, is asked for years later.
func (h held) write(next state) (record.Write, error) {
	body, err := json.Marshal(next)
	return record.Write{Key: h.read.Key, Version: h.read.Version + 1, KeepHistory: true, Body: body}, err
}

// person returns the condition that the number is somebody's. What is written about a
// number that nobody has would be found by nobody.
func person(r record.Reader, n fhir.Number, unknown error) (record.Read, error) {
	key := record.Key{Subject: record.Subject(n), Table: record.Demographics}
	rec, found, err := r.Get(key)
	if err == nil && !found {
		err = unknown
	}
	return record.Read{Key: key, Version: rec.Version}, err
}

// accepted is the answer to everything that is written: 201 and no body.
func accepted() fhir.Answer { return fhir.Answer{Status: 201} }

// Replay answers a repeated request whose first was written.
func Replay(o record.Outcome) fhir.Answer { return fhir.Answer{Status: int(o.Status)} }

func outcome(n fhir.Number, version uint64) record.Outcome {
	return record.Outcome{Status: 201, Version: version, Subject: record.Subject(n)}
}
