package deaths

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The statuses of a registration, the reasons of an unresolved one beside the outcomes of matching, and the ways in which one
// was decided. The words are stored and answered.
const (
	matched    = "matched"
	unresolved = "unresolved"
	cancelled  = "cancelled"
	dismissed  = "dismissed"

	partialDate       = "partial-date"
	alreadyRegistered = "already-registered"
	noLongerFits      = "no-longer-fits"
	doubtful          = "doubtful"

	atOnce = "at-once"
	later  = "later"
	byHand = "by-hand"
)

const (
	day = 24 * time.Hour
	// resumeAfter is when the registration's shard takes over steps that the call has not finished.
	resumeAfter = 5 * time.Second
	// retryDays is for how long a registration that found no person is matched again.
	retryDays = 30
	// maxRemembered bounds the ids of events and the verdicts that a registration keeps. An older event is known by its time.
	maxRemembered = 50
)

// registration is the stored state of one.
type registration struct {
	Number string `json:"number"`
	// Status and Reason are what holds once Plan is done. Until then they are not shown.
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"`
	// Doubts says why a doubtful registration was not recorded for the person in Meant.
	Doubts []matching.Doubt `json:"doubts,omitempty"`
	// Received is when the first event came, Changed when the last event or verdict did.
	Received time.Time `json:"received"`
	Changed  time.Time `json:"changed"`
	// Newest is the time that the newest applied event gives itself, and Seen are the ids of the last ones.
	Newest time.Time `json:"newest"`
	Seen   []string  `json:"seen"`

	Subject   json.RawMessage `json:"subject,omitempty"`
	DeathDate string          `json:"deathDate,omitempty"`

	// Person is the one whose link names this registration, and Recorded since when. An unresolved registration may have one too.
	Person   fhir.Number `json:"person,omitempty"`
	Recorded time.Time   `json:"recorded,omitzero"`
	// Meant is the last person that the details were taken for. It stays when the link goes.
	Meant    fhir.Number `json:"meant,omitempty"`
	Way      string      `json:"way,omitempty"`
	Verdicts []verdict   `json:"verdicts,omitempty"`

	// Plan is what is still to be done with people, and Done counts the steps before it.
	Plan []step `json:"plan,omitempty"`
	Done uint64 `json:"done,omitempty"`

	// version is that of the record that was read; 0 for none.
	version uint64
}

// step is one decision in a person's shard: to record the death, or to withdraw it.
type step struct {
	Person   fhir.Number `json:"person"`
	Withdraw bool        `json:"withdraw,omitempty"`
	// Inherited is the death that this registration had caused under a number which was merged into Person since.
	Inherited *people.Death `json:"inherited,omitempty"`
	Hops      int           `json:"hops,omitempty"`
}

func registrationKey(number string) record.Key {
	return registrations.Key(record.Subject("death/"+number), "")
}

// encode leaves < and & as they are, so that a subject is read back as the same bytes.
func encode[T any](value T, w *record.Write) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(value)
	w.Body = b.Bytes()
	return err
}

var registrations = txn.Table[registration]{
	ID: record.DeathRegistrations,
	Encode: func(g registration, w *record.Write) error {
		w.Document = g.document()
		for _, p := range profile().Postings(w.Document) {
			w.Postings = append(w.Postings, record.Posting(p))
		}
		return encode(g, w)
	},
}

func readRegistration(r record.Reader, key record.Key) (g registration, err error) {
	g, version, err := registrations.Get(r, key)
	g.version = version
	return g, err
}

// details are what is matched of the subject; none where it was erased.
func (g registration) details() (matching.Details, error) {
	if g.Subject == nil {
		return matching.Details{}, nil
	}
	subject, err := fhir.ParseJSON(g.Subject)
	if err == nil {
		var d matching.Details
		if d, err = parseSubject(subject, g.Changed.Add(day)); err == nil {
			return d, nil
		}
	}
	return matching.Details{}, fmt.Errorf("%w: the subject of a registration", txn.ErrCorrupt)
}

// hasApplied reports whether an event is a repeated one, or was overtaken.
func (g registration) hasApplied(e event) bool {
	return g.version != 0 && (!e.at.After(g.Newest) || slices.Contains(g.Seen, e.id))
}

// remember appends to a bounded list, and leaves the list that it is given as it is.
func remember[T any](list []T, item T) []T {
	return append(slices.Clone(list[max(0, len(list)+1-maxRemembered):]), item)
}

// become sets the status. Unless that is unresolved, the plan withdraws the death from any person but the one that it is for now.
func (g *registration) become(status, reason string, person fhir.Number) {
	g.Status, g.Reason, g.Doubts, g.Plan = status, reason, nil, nil
	if status != unresolved && g.Person != "" && g.Person != person {
		g.Plan = append(g.Plan, step{Person: g.Person, Withdraw: true})
	}
	if status == matched {
		g.Plan, g.Meant = append(g.Plan, step{Person: person}), person
	}
}

// confirm matches the registration to the person if there are no doubts. Otherwise it leaves the registration to the
// back office, and no record changes.
func (g *registration) confirm(person fhir.Number, doubts []matching.Doubt) {
	if len(doubts) == 0 {
		g.become(matched, "", person)
		return
	}
	g.become(unresolved, doubtful, "")
	g.Meant, g.Doubts = person, doubts
}

// advance takes the first step off the plan, given what came of it in the person's shard.
func (g *registration) advance(came result) {
	first := g.Plan[0]
	g.Plan, g.Done = slices.Clone(g.Plan[1:]), g.Done+1
	if came.Outcome == recorded {
		if g.Person = first.Person; g.Recorded.IsZero() {
			g.Recorded = came.At
		}
		return
	}
	g.Person = ""
	if came.Outcome == moved && first.Hops < people.MaxHops {
		g.Plan = slices.Insert(g.Plan, 0, step{came.Into, first.Withdraw, came.Inherited, first.Hops + 1})
		return
	}
	g.Recorded = time.Time{}
	switch {
	case first.Withdraw:
	case came.Outcome == taken:
		g.become(unresolved, alreadyRegistered, "")
	default:
		g.become(unresolved, string(matching.None), "")
	}
}

// due is when the registration's shard has something to do; false for never.
func (g registration) due(now time.Time) (time.Time, bool) {
	switch {
	case len(g.Plan) > 0:
		return now.Add(resumeAfter), true
	case g.Status == dismissed:
		return g.Changed.AddDate(1, 0, 0), g.Subject != nil
	case g.Status == unresolved && g.Reason == string(matching.None):
		days := max(now.Sub(g.Changed), 0)/day + 1
		return g.Changed.Add(days * day), days <= retryDays
	}
	return time.Time{}, false
}

// write is the rule that stores the registration in place of the version that was read.
func (g registration) write(tx *txn.Tx, now time.Time) error {
	key := registrationKey(g.Number)
	if tx.Version(key) != g.version {
		return job.ErrSuperseded
	}
	var timer []record.Posting
	if at, is := g.due(now); is {
		timer = append(timer, record.Due(at))
	}
	registrations.Put(tx, key, g, timer...)
	return nil
}
