package summaries

import (
	"cmp"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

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

// states keeps its history, because a past permission may be questioned years later.
var states = txn.Table[state]{ID: record.SummaryStates, KeepHistory: true}

func stateKey(n fhir.Number) record.Key { return states.Key(record.Subject(n), "") }

func summaryKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.Summaries}
}

func eventKey(n fhir.Number, id string) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.SummaryEvents, Rest: id}
}

// Consent returns the refusal of a person who lets nobody see the summary.
func Consent(r record.Reader, n fhir.Number) error {
	_, err := permitted(r, n)
	return err
}

// permitted is readState, and the refusal of a person who lets nobody see the summary.
func permitted(r record.Reader, n fhir.Number) (state, error) {
	h, _, err := states.Get(r, stateKey(n))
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
	f := Found{state: h, number: n}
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

// isRegistered reports whether demographics has a patient with the NHS number.
func isRegistered(tx *txn.Tx, n fhir.Number) bool { return tx.Version(people.Key(n)) != 0 }

// accepted stores the outcome of a write, and returns its response: 201 without a body.
func accepted(tx *txn.Tx, request record.RequestID, version uint64) fhir.Answer {
	tx.SetOutcome(request, record.Outcome{Status: 201, Version: version, Subject: tx.Subject()})
	return fhir.Answer{Status: 201}
}

// Replay answers a repeated request whose first was written.
func Replay(_ record.Reader, o record.Outcome) (fhir.Answer, error) {
	return fhir.Answer{Status: int(o.Status)}, nil
}
