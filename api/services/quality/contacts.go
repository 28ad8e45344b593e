package quality

import (
	"bytes"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// assessContacts returns the issues of a patient's phone numbers and email address.
func assessContacts(c people.Contacts) issues {
	return issues(0).
		with(noMobile, c.Mobile == "").
		with(noEmail, c.Email == "").
		with(badPhone, slices.ContainsFunc(c.Phones, isBadPhone))
}

func isBadPhone(phone string) bool {
	digits := 0
	for _, r := range phone {
		if '0' <= r && r <= '9' {
			digits++
		}
	}
	return digits < 10 || digits > 15
}

// contactEnds holds the first day without a mobile number, without an email address and without a bad phone number, if
// the patient has one and all of that kind end. The issues then change without a write.
type contactEnds struct {
	Mobile   day `json:"m,omitempty"`
	Email    day `json:"e,omitempty"`
	BadPhone day `json:"b,omitempty"`
}

// contactIssues returns the issues of a Patient's contact details while none has ended, and the days on which they
// change.
func contactIssues(patient people.Fields) (found issues, ends contactEnds) {
	contacts := patient.Contacts(time.Time{})
	found = assessContacts(contacts)
	for had := found; !contacts.Until.IsZero(); {
		first := today(contacts.Until.Add(-1)) + 1 // a detail counts on the day on which it ends
		contacts = patient.Contacts(contacts.Until)
		has := assessContacts(contacts)
		for i, changes := range map[issue]*day{noMobile: &ends.Mobile, noEmail: &ends.Email, badPhone: &ends.BadPhone} {
			if has.has(i) != had.has(i) {
				*changes = first
			}
		}
		had = has
	}
	return found, ends
}

// apply changes the days on which issues began, as of day d.
func (e contactEnds) apply(since *[issueKinds]day, d day) {
	if e.Mobile.reachedBy(d) {
		since[noMobile] = e.Mobile
	}
	if e.Email.reachedBy(d) {
		since[noEmail] = e.Email
	}
	if e.BadPhone.reachedBy(d) {
		since[badPhone] = 0
	}
}

// change returns a set of issues as of day d.
func (e contactEnds) change(has issues, d day) issues {
	has = has.with(noMobile, e.Mobile.reachedBy(d)).with(noEmail, e.Email.reachedBy(d))
	return has &^ issues(0).with(badPhone, e.BadPhone.reachedBy(d))
}

// backfillContacts adds the ends of contact details to a state that an earlier release wrote.
func backfillContacts(of record.Record) (record.Subject, txn.Func) {
	if !bytes.Contains(of.Body, []byte(`"end"`)) || people.ContactsOf(of.Body, time.Time{}).Until.IsZero() {
		return "", nil
	}
	return of.Key.Subject, func(tx *txn.Tx) error {
		s, patient, err := currentState(tx, fhir.Number(of.Key.Subject))
		if err != nil || s.stored.Version == 0 || s.Gone {
			return err
		}
		_, s.ContactEnds = contactIssues(people.FieldsOf(patient.Body))
		return s.write(tx, time.UnixMicro(patient.Time), false, patient.Version)
	}
}
