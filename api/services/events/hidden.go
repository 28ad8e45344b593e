package events

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// A notice is judged when it is made, and most are given at once. One that has to wait, for days or until an
// operator sends it again, is judged again when it is given. So is any of a number that was merged: whether the person is
// hidden the record of the retained number says.

// judgedAgain notes in notices whom they tell of. That somebody sensitive has other flags is told for that very reason.
func (o *occasion) judgedAgain(notices []Notice) []Notice {
	if o.about(person.sensitive) {
		return notices
	}
	var about []string
	for _, number := range [...]string{string(o.fact.Of), o.people.after.number} { // a birth is of the mother, and about the child
		if _, ok := fhir.ParseNumber(number); ok && !slices.Contains(about, number) {
			about = append(about, number)
		}
	}
	if o.fromRetained() {
		about = append(about, o.message.Retained)
	}
	for i := range notices {
		notices[i].About, notices[i].Elsewhere = about, o.people.now.standing.Status.State == people.Superseded
	}
	return notices
}

// Hidden reports whether anybody whom the notice tells of has become sensitive or withdrawn since it was made, under
// the number that theirs was merged into too. get reads a record as it is now: a zero one where there is none.
func (n Notice) Hidden(get func(record.Key) (record.Record, error)) (bool, error) {
	for _, number := range n.About {
		for range people.MaxMerged + 1 { // a circle hides nobody
			rec, err := get(record.Key{Subject: record.Subject(number), Table: record.Demographics})
			if err != nil {
				return false, err
			}
			if rec.Version == 0 {
				break
			}
			standing, err := people.StandingOf(rec)
			if err != nil {
				return false, err
			}
			if p := (person{version: rec.Version, standing: standing}); p.sensitive() || p.withdrawn() {
				return true, nil
			}
			into, merged := people.SupersededBy(rec)
			if !merged {
				break
			}
			number = string(into)
		}
	}
	return false, nil
}
