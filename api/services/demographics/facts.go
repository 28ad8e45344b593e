package demographics

import (
	"encoding/json"
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// facts returns the events for a change to a Patient: one for each specific kind of change, and a general one. Events
// carry only the kind and version, and their details are read at delivery. was and is are the statuses before and
// after. detail is nil or fact.FromLoad.
func facts(number fhir.Number, version uint64, before, after *fhir.Value, was, is people.Status,
	now time.Time, detail []byte) []record.Event {
	of := record.Subject(number)
	var events []record.Event
	emit := func(kind string, changed bool) {
		if changed {
			events = append(events, fact.Fact{Kind: kind, Subject: of, Version: version, Detail: detail}.Event())
		}
	}
	left, home := homeOf(before), homeOf(after)
	emit(fact.AddressChange, normalisePostcode(left.Get("postalCode").Str()) != normalisePostcode(home.Get("postalCode").Str()) || !fhir.Equal(left.Get("line"), home.Get("line")))
	emit(fact.GPChange, !fhir.Equal(before.Get("generalPractitioner"), after.Get("generalPractitioner")) &&
		practiceOf(before, now) != practiceOf(after, now))
	emit(fact.Death, !fhir.Equal(before.Get("deceasedDateTime"), after.Get("deceasedDateTime")) ||
		!fhir.Equal(itemWithKey(before.Get("extension"), "url", extensionDeath), itemWithKey(after.Get("extension"), "url", extensionDeath)))
	emit(fact.FlagsChange, securityOf(before) != securityOf(after))
	if is.State != people.Live && was != is {
		change := fact.Fact{
			Kind: fact.NumberChange, Subject: of, Version: version, Related: string(is.MergedInto), Detail: detail,
		}
		events = append(events, change.Event())
	}
	emit(fact.RecordChange, true)
	return events
}

// homeOf returns the home address, or else the first address, or nil.
func homeOf(patient *fhir.Value) *fhir.Value {
	addresses := patient.Get("address")
	for _, a := range addresses.List() {
		if a.Get("use").Str() == "home" {
			return a
		}
	}
	return addresses.At(0)
}

// practiceOf returns a Patient's current practice, or "".
func practiceOf(patient *fhir.Value, now time.Time) string {
	return people.CurrentPractice(fhir.Object("generalPractitioner", patient.Get("generalPractitioner")).JSON(), now)
}

// securityOf returns a Patient's confidentiality code, which defaults to unrestricted.
func securityOf(patient *fhir.Value) string {
	if code := patient.Get("meta").Get("security").At(0).Get("code").Str(); code != "" {
		return code
	}
	return string(byte(people.Unrestricted))
}

// emitFacts emits the events for the change from p.Before to p.
func (p Person) emitFacts(tx *txn.Tx) error { return p.emitFactsWith(tx, nil) }

// emitFactsWith is like emitFacts, but gives the events a detail.
func (p Person) emitFactsWith(tx *txn.Tx, detail []byte) error {
	was, err := attributesOf(p.Before)
	if err != nil {
		return err
	}
	before, err := fhir.ParseJSON(p.Before.Body)
	if err != nil {
		return fmt.Errorf("demographics: stored Patient: %w", err)
	}
	after, err := fhir.ParseJSON(p.Body)
	if err != nil {
		return fmt.Errorf("demographics: loaded Patient: %w", err)
	}
	tx.Emit(facts(p.Number, p.Version, before, after, was.Status, p.Status, p.Now, detail)...)
	return nil
}

// facts returns the birth event of a newborn. Other new patients cause no event.
func (n NewPatient) facts(number fhir.Number) ([]record.Event, error) {
	if !n.newborn {
		return nil, nil
	}
	detail, err := json.Marshal(n.notification)
	if err != nil {
		return nil, fmt.Errorf("demographics: birth notification: %w", err)
	}
	birth := fact.Fact{Kind: fact.Birth, Subject: record.Subject(number), Version: 1, Related: string(n.mother), Detail: detail}
	return []record.Event{birth.Event()}, nil
}
