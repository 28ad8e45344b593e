package deaths

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// People holds what the service needs from other services. The functions are pure, and read the person's shard.
type People struct {
	Index matching.Index
	// RecordDeath makes the person formally dead. date is deceasedDateTime, or empty.
	RecordDeath func(r record.Reader, patient record.Record, date string, now time.Time) (record.Mutation, error)
	// WithdrawDeath makes the person live again.
	WithdrawDeath func(r record.Reader, patient record.Record, now time.Time) (record.Mutation, error)
	// Activities lists the records that count as signs of life.
	Activities []Activity
}

// link is what a person's shard knows of registrations. It is one record, so that "the person has no other registration" is a
// condition on one version.
type link struct {
	// Registration is the one that the person has; empty for none.
	Registration string `json:"registration,omitempty"`
	// Caused is the death as that registration wrote it. It is nil where the person was known to be dead before.
	Caused *people.Death `json:"caused,omitempty"`
	// Written is the deceasedDateTime that the registration put in place of another source's.
	Written string `json:"written,omitempty"`
	// Results are those of the last step of each registration that has been here.
	Results []result `json:"results"`
}

// wrote reports whether the link's registration is the source of a deceasedDateTime.
func (l link) wrote(date string) bool {
	return l.Written == date || l.Caused != nil && l.Caused.Date == date
}

// result is what came of a step.
type result struct {
	Registration string    `json:"registration"`
	Step         uint64    `json:"step"`
	Outcome      string    `json:"outcome"`
	At           time.Time `json:"at"`
	// Into and Inherited are for the step that follows one which was moved.
	Into      fhir.Number   `json:"into,omitempty"`
	Inherited *people.Death `json:"inherited,omitempty"`
}

// The outcomes of a step. The words are stored.
const (
	recorded  = "recorded"
	withdrawn = "withdrawn"
	// moved: the number was merged into another.
	moved = "moved"
	// taken: the person has another registration.
	taken = "taken"
	// unfit: the number is no person's, or the person was born after the date of death.
	unfit = "unfit"
)

func linkKey(n fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(n), Table: record.DeathRegistrationIDs}
}

// take is the rule of the first step in a registration's plan. It takes a step once: a repeated one gets the same result, and
// one that arrives after a later one changes nothing.
func (p People) take(r record.Reader, g registration, now time.Time) (m record.Mutation, came result, err error) {
	s := g.Plan[0]
	var l link
	version, err := load(r, linkKey(s.Person), &l)
	if err != nil {
		return m, came, err
	}
	own := func(of result) bool { return of.Registration == g.Number }
	if at := slices.IndexFunc(l.Results, own); at >= 0 && l.Results[at].Step >= g.Done {
		return m, l.Results[at], nil
	}
	patient, found, err := r.Get(people.Key(s.Person))
	if err != nil {
		return m, came, err
	}
	holder, err := people.HolderOf(r, s.Person)
	if err != nil {
		return m, came, err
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
	case !found || holder.Invalidated:
		came.Outcome = unfit
	case l.Registration != "":
		came.Outcome = taken
	case s.Withdraw:
		if came.Outcome = withdrawn; ours {
			m, err = p.WithdrawDeath(r, patient, now)
		}
	case caused == nil && isBefore(g.DeathDate, fhir.MemberText(patient.Body, "birthDate")):
		came.Outcome = unfit
	default:
		next := formal(death, g.DeathDate)
		if came.Outcome, l.Registration = recorded, g.Number; ours || !death.Dead {
			l.Caused = &next
		} else if next.Date != death.Date || next.Date == written {
			l.Written = next.Date
		}
		if next != death {
			m, err = p.RecordDeath(r, patient, next.Date, now)
		}
	}
	if err != nil {
		return m, came, err
	}
	l.Results = remember(slices.DeleteFunc(l.Results, own), came)
	body, err := encode(l)
	m.Subject = record.Subject(s.Person)
	m.Reads = append(m.Reads, record.Read{Key: linkKey(s.Person), Version: version}, record.Read{Key: people.Key(s.Person), Version: patient.Version})
	m.Writes = append(m.Writes, record.Write{Key: linkKey(s.Person), Version: version + 1, Body: body})
	return m, came, err
}

// formal is what a person's record says once a registrar has given a date. A date that lacks the day leaves a recorded day that
// lies within it.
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
