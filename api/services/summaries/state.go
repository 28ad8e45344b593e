package summaries

import (
	"cmp"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/sender"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Permission is a patient's decision on whether their summary may be viewed.
type Permission string

// The permissions. Yes is a legacy value that behaves like Ask.
const (
	Ask Permission = "Ask"
	Yes Permission = "Yes"
	No  Permission = "No"
)

// state is stored apart from the summary, so that a find or a denial reads about 100 bytes instead of 50 KB.
type state struct {
	// Permission is empty if it has never been set.
	Permission Permission `json:"permission,omitempty"`
	// Current is the identifier of the current summary; empty when there is none.
	Current string `json:"current,omitempty"`
	// Patient is the id of the Patient in it.
	Patient string `json:"patient,omitempty"`
	// If set, SetFor is another of the patient's NHS numbers, for which Permission was sent. Own is then the permission
	// that this number had before.
	SetFor fhir.Number `json:"setFor,omitempty"`
	Own    Permission  `json:"own,omitempty"`
	// Others lists the identifiers of further summaries that count until the next upload. A former identity with several
	// NHS numbers can bring them.
	Others []string `json:"others,omitempty"`
}

// refused reports whether the patient has forbidden both viewing and uploading.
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

// otherKey returns the key of the body of a summary that state.Others lists.
func otherKey(n fhir.Number, id string) record.Key { return eventKey(n, id+"/other") }

// consent returns an error if the patient has withheld permission.
func consent(r record.Reader, n fhir.Number) error {
	_, err := permitted(r, n)
	return err
}

// permitted returns the state, and an error if the patient has withheld permission.
func permitted(r record.Reader, n fhir.Number) (state, error) {
	h, _, err := states.Get(r, stateKey(n))
	if err == nil && h.refused() {
		err = consentRefused()
	}
	return h, err
}

// Latest describes the current summary under one NHS number.
type Latest struct {
	state
	number fhir.Number
	// at is the time of the upload, or the timestamp if loaded is set, in Unix microseconds.
	at int64
	// loaded is set if an operator loaded the summary, or if it arrived after a newer one under another number.
	loaded bool
	// uploader is the result of sender.Of for the caller who uploaded it. It is empty if an earlier release stored it.
	uploader string
}

// ReadLatest describes the current summary under an NHS number. It fails if the patient has withheld permission.
func ReadLatest(r record.Reader, n fhir.Number) (Latest, error) {
	h, err := permitted(r, n)
	if err != nil {
		return Latest{state: h, number: n}, err
	}
	return latestOf(r, n, h)
}

// latestOf describes the summary that a state names.
func latestOf(r record.Reader, n fhir.Number, h state) (Latest, error) {
	f := Latest{state: h, number: n}
	if f.Current == "" {
		return f, nil
	}
	mark, _, err := r.Get(eventKey(n, f.Current))
	f.at, f.uploader = mark.Time, string(mark.Attributes)
	if made, none := strconv.ParseInt(string(mark.Body), 10, 64); none == nil {
		f.at, f.loaded = min(f.at, made), true
	}
	return f, err
}

// parties returns the caller who uploaded the summary.
func (f Latest) parties() people.Parties {
	organisation, application := sender.Parts(f.uploader)
	return people.Parties{Organisation: organisation, Application: application}
}

// Newer reports whether f takes precedence over another result. Any result does over the zero value.
func (f Latest) Newer(than Latest) bool {
	return than.number == "" || cmp.Or(cmp.Compare(f.at, than.at), cmp.Compare(f.Current, than.Current)) > 0
}

// isRegistered reports whether demographics has a patient with the NHS number.
func isRegistered(tx *txn.Tx, n fhir.Number) bool { return tx.Version(people.Key(n)) != 0 }

// accepted stores the outcome of a write, and returns its response: 201 without a body.
func accepted(tx *txn.Tx, request record.RequestID, version uint64) fhir.Response {
	tx.SetOutcome(request, record.Outcome{Status: 201, Version: version, Subject: tx.Subject()})
	return fhir.Response{Status: 201}
}

// Replay returns the response to a retry.
func Replay(_ record.Reader, o record.Outcome) (fhir.Response, error) {
	return fhir.Response{Status: int(o.Status)}, nil
}
