package events

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Restrictions are checked when a notification is created. Package delivery checks them again when it is handed over.

// markForRecheck records the patients to check at delivery. It exempts the signals that are sent because of a
// restriction or an invalidation.
func (o *eventContext) markForRecheck(notices []Notice) []Notice {
	about := o.toRecheck()
	if about == nil {
		return notices
	}
	for i := range notices {
		notices[i].RecheckPatients, notices[i].NeedsRecheck = about, o.people.now.standing.Status.State == people.Superseded
	}
	return notices
}

// toRecheck returns those patients.
func (o *eventContext) toRecheck() (about []string) {
	if o.namesOnlyNumber() {
		return nil
	}
	for _, number := range [...]string{string(o.fact.Subject), o.people.after.number} { // mother and baby differ in a birth
		if _, ok := fhir.ParseNumber(number); ok && !slices.Contains(about, number) {
			about = append(about, number)
		}
	}
	if o.fromRetained() {
		about = append(about, o.message.Retained)
	}
	return about
}

// ShouldWithhold reports whether any of the notification's patients is now restricted or invalidated, following merges. get
// returns the current record, or the zero record if there is none.
func (n Notice) ShouldWithhold(get func(record.Key) (record.Record, error)) (bool, error) {
	for _, number := range n.RecheckPatients {
		for range people.MaxMerged + 1 { // bounded in case of a cycle
			rec, err := get(record.Key{Subject: record.Subject(number), Table: record.Demographics})
			if err != nil {
				return false, err
			}
			if rec.Version == 0 {
				break
			}
			standing, err := people.AccessStatusOf(rec)
			if err != nil {
				return false, err
			}
			if p := (person{version: rec.Version, standing: standing}); p.restricted() || p.invalidated() {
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
