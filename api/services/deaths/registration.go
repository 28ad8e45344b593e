package deaths

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/job"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The statuses of a registration, the reasons for being unresolved in addition to matching outcomes, and the ways of
// resolving it. The values are stored and appear in responses.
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
	// resumeAfter is the delay before a timer finishes an interrupted plan.
	resumeAfter = 5 * time.Second
	// retryDays is how long matching is retried for a registration without a match.
	retryDays = 30
	// maxRemembered limits the stored event IDs, resolutions and step results. Older events are recognised by their
	// time.
	maxRemembered = 50
)

// registration is the stored state of a death registration.
type registration struct {
	Number string `json:"number"`
	// Status and Reason take effect, and become visible, when Plan is complete.
	Status string `json:"status"`
	Reason string `json:"reason,omitempty"`
	// Doubts says why a doubtful registration was not recorded for the person in Meant.
	Doubts []matching.Doubt `json:"doubts,omitempty"`
	// Received is the arrival time of the first event, and Changed that of the latest event or resolution.
	Received time.Time `json:"received"`
	Changed  time.Time `json:"changed"`
	// Newest is the registrar's timestamp of the latest applied event. Seen holds recent event IDs.
	Newest time.Time `json:"newest"`
	Seen   []string  `json:"seen"`

	Subject   json.RawMessage `json:"subject,omitempty"`
	DeathDate string          `json:"deathDate,omitempty"`

	// Person is the linked patient, and Recorded is the time of linking. An unresolved registration may also be linked.
	Person   fhir.Number `json:"person,omitempty"`
	Recorded time.Time   `json:"recorded,omitzero"`
	// Meant is the patient that the details last matched. It outlives the link.
	Meant    fhir.Number  `json:"meant,omitempty"`
	Way      string       `json:"way,omitempty"`
	Verdicts []resolution `json:"verdicts,omitempty"`

	// Plan holds the pending steps, and Done counts the completed ones.
	Plan []step `json:"plan,omitempty"`
	Done uint64 `json:"done,omitempty"`

	// version is the version that was read, or 0 for a new registration.
	version uint64
}

// step records or withdraws a death in one transaction on the patient's shard.
type step struct {
	Person   fhir.Number `json:"person"`
	Withdraw bool        `json:"withdraw,omitempty"`
	// Inherited is the death that this registration wrote under a number since merged into Person.
	Inherited *people.Death `json:"inherited,omitempty"`
	Hops      int           `json:"hops,omitempty"`
}

func registrationKey(number string) record.Key {
	return registrations.Key(record.Subject("death/"+number), "")
}

var registrations = txn.Table[registration]{
	ID: record.DeathRegistrations,
	Encode: func(g registration, w *record.Write) error {
		w.Document = g.document()
		for _, p := range profile().Postings(w.Document) {
			w.Postings = append(w.Postings, record.Posting(p))
		}
		return txn.EncodeVerbatim(g, w) // a repeated event is compared with the stored subject
	},
}

func readRegistration(r record.Reader, key record.Key) (g registration, err error) {
	g, version, err := registrations.Get(r, key)
	g.version = version
	return g, err
}

// details returns the details for matching, which are empty if the subject was erased.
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

// hasApplied reports whether an event is a duplicate or out of date.
func (g registration) hasApplied(e event) bool {
	return g.version != 0 && (!e.at.After(g.Newest) || slices.Contains(g.Seen, e.id))
}

// appendBounded returns a copy of list with item appended, keeping the last maxRemembered items.
func appendBounded[T any](list []T, item T) []T {
	return append(slices.Clone(list[max(0, len(list)+1-maxRemembered):]), item)
}

// setStatus sets the status and plans the steps. Unless the status is unresolved, the death is first withdrawn from any
// other linked patient.
func (g *registration) setStatus(status, reason string, person fhir.Number) {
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
		g.setStatus(matched, "", person)
		return
	}
	g.setStatus(unresolved, doubtful, "")
	g.Meant, g.Doubts = person, doubts
}

// advance removes the first step from the plan, and applies its result.
func (g *registration) advance(came result) {
	first := g.Plan[0]
	g.Plan, g.Done = slices.Clone(g.Plan[1:]), g.Done+1
	if came.Outcome == recorded {
		g.Person = first.Person
		if g.Recorded.IsZero() {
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
		g.setStatus(unresolved, alreadyRegistered, "")
	default:
		g.setStatus(unresolved, string(matching.None), "")
	}
}

// due returns the time of the registration's next task, if it has one.
func (g registration) due(now time.Time) (time.Time, bool) {
	switch {
	case len(g.Plan) > 0:
		return now.Add(resumeAfter), true
	case g.Status == dismissed:
		return calendar.AddYears(g.Changed, 1), g.Subject != nil
	case g.Status == unresolved && g.Reason == string(matching.None):
		days := max(now.Sub(g.Changed), 0)/day + 1
		return g.Changed.Add(days * day), days <= retryDays
	}
	return time.Time{}, false
}

// write stores the registration. It returns job.ErrSuperseded if that has changed since it was read.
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
