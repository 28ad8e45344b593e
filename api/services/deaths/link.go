package deaths

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// People holds what the service needs from other services. The functions run in transactions on the patient's shard.
type People struct {
	Index matching.Index
	// RecordDeath records a formal death. date is the value of deceasedDateTime, or "".
	RecordDeath func(tx *txn.Tx, patient record.Record, date string, now time.Time) error
	// WithdrawDeath reverses RecordDeath.
	WithdrawDeath func(tx *txn.Tx, patient record.Record, now time.Time) error
	// Activities lists the records that count as signs of life.
	Activities []Activity
}

// link connects a patient to a registration. It is a single record in the patient's shard, so that one precondition
// ensures that the patient has no other registration.
type link struct {
	// Registration is the number of the patient's registration, or "". people.HasRegisteredDeath reads it too.
	Registration string `json:"registration,omitempty"`
	// Caused is the death that the registration wrote. It is nil if the patient was already recorded as dead.
	Caused *people.Death `json:"caused,omitempty"`
	// Written is the deceasedDateTime that the registration put in place of another source's.
	Written string `json:"written,omitempty"`
	// Results holds the latest result for each registration, which makes steps idempotent.
	Results []result `json:"results"`
}

// wrote reports whether the link's registration is the source of a deceasedDateTime.
func (l link) wrote(date string) bool {
	return l.Written == date || l.Caused != nil && l.Caused.Date == date
}

// result is the outcome of a step.
type result struct {
	Registration string    `json:"registration"`
	Step         uint64    `json:"step"`
	Outcome      string    `json:"outcome"`
	At           time.Time `json:"at"`
	// Into and Inherited define the next step if the outcome is moved.
	Into      fhir.Number   `json:"into,omitempty"`
	Inherited *people.Death `json:"inherited,omitempty"`
}

// The outcomes of a step. The values are stored.
const (
	recorded  = "recorded"
	withdrawn = "withdrawn"
	// moved means that the NHS number was merged into another.
	moved = "moved"
	// taken means that the patient has another registration.
	taken = "taken"
	// ineligible means that the number is unknown or invalidated, or that the patient was born after the date of death.
	ineligible = "unfit"
)

var links = txn.Table[link]{ID: record.DeathRegistrationIDs, Encode: txn.EncodeVerbatim[link]}

func linkKey(n fhir.Number) record.Key { return people.DeathLinkKey(n) }

// applyStep applies the first step of a registration's plan to the patient. A repeated step returns its stored result, and a
// step that arrives after a later one changes nothing.
func (p People) applyStep(tx *txn.Tx, g registration, now time.Time) (came result, err error) {
	s := g.Plan[0]
	l, _, err := links.Get(tx, linkKey(s.Person))
	if err != nil {
		return came, err
	}
	own := func(of result) bool { return of.Registration == g.Number }
	if at := slices.IndexFunc(l.Results, own); at >= 0 && l.Results[at].Step >= g.Done {
		return l.Results[at], nil
	}
	patient, found, err := tx.Get(people.Key(s.Person))
	if err != nil {
		return came, err
	}
	holder, err := people.HolderOf(tx.Untracked(), s.Person)
	if err != nil {
		return came, err
	}
	caused, written := s.Inherited, ""
	if l.Registration == g.Number {
		caused, written = l.Caused, l.Written
		l.Registration, l.Caused, l.Written = "", nil, ""
	}
	death := people.DeathOf(patient.Body)
	// A death that a load or a PATCH has written since is not this registration's.
	ours := caused != nil && *caused == death && l.Registration == ""
	came = result{Registration: g.Number, Step: g.Done, At: now}
	switch {
	case holder.Into != "":
		came.Outcome, came.Into, came.Inherited = moved, holder.Into, caused
		if ours { // the death follows the link, or an unmerge would bring it back after a cancellation
			err = p.WithdrawDeath(tx, patient, now)
		}
	case !found || holder.Invalidated:
		came.Outcome = ineligible
	case l.Registration != "":
		came.Outcome = taken
	case s.Withdraw:
		came.Outcome = withdrawn
		if ours {
			err = p.WithdrawDeath(tx, patient, now)
		}
	case caused == nil && people.DiedBeforeBirth(fhir.StringField(patient.Body, "birthDate"), g.DeathDate):
		came.Outcome = ineligible
	default:
		next := formal(death, g.DeathDate)
		came.Outcome, l.Registration = recorded, g.Number
		if ours || !death.Dead {
			l.Caused = &next
		} else if next.Date != death.Date || next.Date == written {
			l.Written = next.Date
		}
		if next != death {
			err = p.RecordDeath(tx, patient, next.Date, now)
		}
	}
	if err != nil {
		return came, err
	}
	l.Results = appendBounded(slices.DeleteFunc(l.Results, own), came)
	links.Put(tx, linkKey(s.Person), l)
	return came, nil
}

// formal returns the death to record for a registrar's date. A partial date keeps a recorded day that falls within it.
func formal(known people.Death, date string) people.Death {
	_, full := fhir.ParseDay(date)
	switch {
	case strings.HasPrefix(known.Day(), date) && (known.Formal || !full):
		date = known.Date
	case full:
		date += "T00:00:00+00:00"
	}
	return people.Death{Dead: true, Formal: true, Date: date}
}
