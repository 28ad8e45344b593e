package deaths

import (
	"context"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// The doubts that this package adds to those of matching.Confirm.
const (
	doubtSignOfLife matching.Doubt = "sign-of-life"
	doubtDeathDate  matching.Doubt = "date-of-death"
	// doubtNoMatch is reported only by the review of recorded deaths.
	doubtNoMatch matching.Doubt = "no-match"
	// doubtWithheld replaces the doubts about a very restricted person in responses.
	doubtWithheld matching.Doubt = "withheld"
)

const (
	// activityGraceDays is how long after the date of death an activity may begin without counting as a sign of life.
	activityGraceDays = 3
	// maxDaysApart is how far the registered date of death may be from a date that another source has recorded.
	maxDaysApart = 31
)

// Activity is a kind of record that shows that its person was alive.
type Activity struct {
	Table record.Table
	// Began returns the FHIR dateTime at which the activity began, or "" if the record is no sign of life.
	Began func(record.Record) string
}

// explanation is a doubt as the back office and operators see it.
type explanation struct {
	Code matching.Doubt `json:"code"`
	Text string         `json:"text"`
}

// explain returns the doubts about a person with their texts. Each doubt reveals something of the record, so those
// about a very restricted person are withheld.
func explain(doubts []matching.Doubt, security people.Security) (all []explanation) {
	if len(doubts) > 0 && security == people.VeryRestricted {
		doubts = []matching.Doubt{doubtWithheld}
	}
	texts := map[matching.Doubt]string{
		matching.DoubtSex:          "The registered sex contradicts the gender in the record.",
		matching.DoubtFurtherNames: "The registration and the record each have a given name that the other lacks.",
		matching.DoubtNumber:       "The NHS number in the registration is not this person's.",
		matching.DoubtGivenName:    "The first given name is missing or differs from the one in the record.",
		matching.DoubtFamilyName:   "The family name is missing or differs from the one in the record.",
		matching.DoubtOtherPerson:  "The details describe another person exactly, so the NHS number may be the wrong one.",
		matching.DoubtPostcode:     "There is no NHS number, and the postcode is missing or is not one of this person's.",
		matching.DoubtRestricted:   "There is no NHS number, and a restricted person's postcode is not compared.",
		doubtSignOfLife:            "A vaccination or an encounter began more than 3 days after the date of death.",
		doubtDeathDate:             "Another source recorded a date of death that is more than 31 days away.",
		doubtNoMatch:               "The details do not match this person under the current rules.",
		doubtWithheld:              "The reasons are withheld because the record is very restricted.",
	}
	for _, doubt := range doubts {
		all = append(all, explanation{doubt, texts[doubt]})
	}
	return all
}

// doubts returns every reason not to record the registration's death for the person.
func (s *server) doubts(ctx context.Context, g registration, d matching.Details, person matching.Candidate) ([]matching.Doubt, error) {
	identity, err := s.matcher.Confirm(ctx, d, person)
	if err != nil {
		return nil, err
	}
	dates, err := s.dateDoubts(ctx, g, person.Number)
	return append(identity, dates...), err
}

// dateDoubts returns what contradicts the registration's date of death in the records of a person, under all of the
// person's NHS numbers. It returns none for a registration without a full date.
func (s *server) dateDoubts(ctx context.Context, g registration, n fhir.Number) (doubts []matching.Doubt, err error) {
	died, dated := calendar.ParseDay(g.DeathDate)
	if !dated {
		return nil, nil
	}
	var current people.Death
	var own []link
	alive := false
	err = s.env.Store.Within(0).Each(ctx, n, func(r record.Reader, of people.Holder) (err error) {
		l, _, err := links.Get(r, linkKey(of.Number))
		if err != nil {
			return err
		}
		if l.Registration == g.Number {
			own = append(own, l)
		}
		if of.Into == "" {
			patient, _, err := r.Get(people.Key(of.Number))
			if err != nil {
				return err
			}
			current = people.DeathOf(patient.Body)
		}
		if !alive {
			alive, err = s.people.showsLife(r, of.Number, died)
		}
		return err
	})
	for _, l := range own {
		if l.wrote(current.Date) {
			current = people.Death{} // a correction may move the registration's own date by any distance
		}
	}
	if alive {
		doubts = append(doubts, doubtSignOfLife)
	}
	if isFarFrom(current.Day(), died) {
		doubts = append(doubts, doubtDeathDate)
	}
	return doubts, err
}

// showsLife reports whether an activity under an NHS number began too long after the day of death.
func (p People) showsLife(r record.Reader, n fhir.Number, died calendar.Day) (bool, error) {
	for _, activity := range p.Activities {
		for rec, err := range r.Scan(record.Subject(n), activity.Table) {
			if err != nil {
				return false, err
			}
			if isSignOfLife(activity.Began(rec), died) {
				return true, nil
			}
		}
	}
	return false, nil
}

// isSignOfLife reports whether a FHIR dateTime is more than activityGraceDays after the day of death, counted in
// British calendar days. A partial date stands for its first day.
func isSignOfLife(began string, died calendar.Day) bool {
	at, ok := calendar.Parse(began)
	return ok && at.First() > died.AddDays(activityGraceDays)
}

// isFarFrom reports whether every day of a FHIR date is more than maxDaysApart from the day of death.
func isFarFrom(date string, died calendar.Day) bool {
	first, last, ok := calendar.ParseDays(date)
	return ok && (last < died.AddDays(-maxDaysApart) || first > died.AddDays(maxDaysApart))
}
