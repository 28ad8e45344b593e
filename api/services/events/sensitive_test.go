package events_test

import (
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// Filters never reveal a restricted patient's current or former practice, even for a delayed event.
func TestNoFilterFindsTheSensitive(t *testing.T) {
	for _, c := range []struct{ name, before, after, now, want string }{
		{"flagged", "U", "R", "R", "ALL"},
		{"flagged more", "R", "V", "V", "ALL"},
		{"flagged no more", "R", "U", "U", "ALL NEW"},
		{"flagged again before it is told", "R", "U", "R", "ALL"},
		{"flagged no more before it is told", "U", "R", "U", "ALL"},
	} {
		s := newShelf()
		s.load(t, "", patient(number, "LS9 9AA", "OLD", c.before))
		for mailbox, filter := range map[string]string{"ALL": "", "OLD": " AND gpcode='OLD'", "NEW": " AND gpcode='NEW'", "NONE": " AND gpcode=''", "DOTTED": " AND filtering.gpcode='OLD'"} {
			s.subscribeSignals(t, "eventType='patientflags-change-1'"+filter, "mesh://"+mailbox+"?workflow_id=W")
		}
		s.load(t, "", patient(number, "LS9 9AA", "NEW", c.after))
		happened := s.events
		s.load(t, "", patient(number, "LS9 9AB", "NEW", c.now))
		s.events = happened
		if got := mailboxes(s.told(t, len(happened))); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// A published signal about a restricted patient is suppressed, whichever field names the patient.
func TestRestrictedPublicationsAreSuppressed(t *testing.T) {
	const patients = "https://api.service.nhs.uk/personal-demographics/FHIR/R4/Patient/"
	for about, want := range map[string]string{
		`"subject":"` + number + `"`:                                   "",
		`"subject":"https://fhir.nhs.uk/Id/nhs-number|` + number + `"`: "",
		`"dataref":"` + patients + number + `"`:                        "",
		`"dataref":"` + patients + number + `/_history/2"`:             "",
		`"subject":"A83008","dataref":"` + patients + number + `"`:     "",
		`"dataref":"https://example.org/R4/Immunization?patient.identifier=https://fhir.nhs.uk/Id/nhs-number%7C` + number + `&_include=x"`: "",
		`"dataref":"https://example.org/FHIR/R4/Task/` + number + `"`:                                                                      "A",
	} {
		s := newShelf()
		s.load(t, "", patient(number, "LS9 9AA", "Y1", "R"))
		s.subscribeSignals(t, "eventType='gpreg-change-gp-req-1' AND gpcode='Y1'", "mesh://A?workflow_id=W")
		e, err := events.ParseCloudEvent([]byte(`{"id":"1","source":"s","specversion":"1.0","type":"gpreg-change-gp-req-1","time":"2025-06-01T12:00:00Z",` +
			`"filtering":{"gpcode":"Y1"},` + about + `}`))
		if err != nil {
			t.Fatal(err)
		}
		s.update(t, func(tx *txn.Tx) { events.PublishSignal(tx, e, record.RequestID{}) })
		if got := mailboxes(s.told(t, 1)); got != want {
			t.Errorf("%s: %q, want %q", about, got, want)
		}
	}
}

// A delayed notification is withheld only if the patient, mother or baby has since been restricted or invalidated,
// under any number.
func TestHiddenSince(t *testing.T) {
	const child = "9990000042"
	kept := func(*testing.T, *shelf) {}
	flag := func(whom, code string) func(*testing.T, *shelf) {
		return func(t *testing.T, s *shelf) { s.load(t, "", patient(whom, "LS9 9AA", "Y1", code)) }
	}
	withdraw := func(t *testing.T, s *shelf) { s.load(t, `,"invalidated":true`, patient(number, "LS9 9AA", "Y1", "U")) }
	birth := func(t *testing.T, s *shelf) { s.birth(t, number) }
	published := func(t *testing.T, s *shelf) { s.publish(t, number) }
	moves := func(t *testing.T, s *shelf) { s.load(t, "", patient(number, "LS1 6AE", "Y1", "U")) }
	secret := flag(number, "R")
	for _, c := range []struct {
		name               string
		happens, meanwhile func(*testing.T, *shelf)
		hidden             bool
	}{
		{"nothing since", published, kept, false},
		{"a message", published, flag(number, "R"), true},
		{"somebody else", published, flag(otherNumber, "R"), false},
		{"withdrawn", published, withdraw, true},
		{"merged", published, func(t *testing.T, s *shelf) { s.merge(t, number, otherNumber) }, false},
		{"merged into somebody sensitive", published, func(t *testing.T, s *shelf) {
			s.merge(t, number, otherNumber)
			flag(otherNumber, "V")(t, s)
		}, true},
		{"a circle", published, func(t *testing.T, s *shelf) {
			s.merge(t, number, otherNumber)
			s.merge(t, otherNumber, number)
		}, false},
		{"a birth", birth, kept, false},
		{"the mother", birth, flag(number, "R"), true},
		{"the child", birth, flag(child, "R"), true},
		{"a signal", moves, flag(number, "R"), true},
		{"that somebody is sensitive", secret, flag(number, "V"), false},
	} {
		s := newShelf()
		s.load(t, "", patient(number, "LS9 9AA", "Y1", "U"))
		s.load(t, "", patient(otherNumber, "LS9 9AA", "Y1", "U"))
		s.subscribe(t, explicit+"vaccinations-1&MessageHeader.event=pds-birth-notification-1", "A")
		s.subscribeSignals(t, "eventType='pds-record-change-2'", "mesh://B?workflow_id=W")
		s.subscribeSignals(t, "eventType='patientflags-change-1'", "mesh://C?workflow_id=W")
		before := len(s.events)
		c.happens(t, s)
		waiting := s.notices(t, before)
		c.meanwhile(t, s)
		for _, n := range waiting {
			hidden, err := n.ShouldWithhold(func(key record.Key) (record.Record, error) {
				rec, _, err := s.Get(key)
				return rec, err
			})
			if err != nil || hidden != c.hidden {
				t.Errorf("%s: to %s: hidden %v, %v", c.name, n.Mailbox, hidden, err)
			}
		}
		if len(waiting) == 0 {
			t.Errorf("%s: nothing waits", c.name)
		}
	}
}

// The surviving record determines whether the notification of a merge is withheld, even without a delay.
func TestMergedIntoTheHidden(t *testing.T) {
	for _, c := range []struct{ name, pds, code string }{
		{"merged into somebody sensitive", `,"supersededBy":"` + otherNumber + `"`, "R"},
		{"merged into anybody", `,"supersededBy":"` + otherNumber + `"`, "U"},
		{"moved", "", "R"},
	} {
		s := newShelf()
		s.load(t, "", patient(number, "LS9 9AA", "Y1", "U"))
		s.load(t, "", patient(otherNumber, "LS9 9AA", "Y1", c.code))
		s.subscribe(t, explicit+"pds-change-of-address-1", "A")
		s.subscribeSignals(t, "eventType='pds-record-change-2'", "mesh://B?workflow_id=W")
		before := len(s.events)
		s.load(t, c.pds, patient(number, "LS1 6AE", "Y1", "U"))
		merged := c.name != "moved"
		notices := s.notices(t, before)
		for _, n := range notices {
			hidden, err := n.ShouldWithhold(func(key record.Key) (record.Record, error) {
				rec, _, err := s.Get(key)
				return rec, err
			})
			if err != nil || n.NeedsRecheck != merged || hidden != (merged && c.code == "R") {
				t.Errorf("%s: to %s: elsewhere %v, hidden %v, %v", c.name, n.Mailbox, n.NeedsRecheck, hidden, err)
			}
		}
		if len(notices) == 0 {
			t.Errorf("%s: nobody is told", c.name)
		}
	}
}

// The signal of a restriction matches only on the NHS number and changed_security. No message or later change follows it.
func TestRestrictionIsSignalled(t *testing.T) {
	s := newShelf()
	s.load(t, "", patient(number, "LS9 9AA", "Y1", "U"))
	s.subscribe(t, explicit+"pds-record-change-1", "MESSAGE")
	for mailbox, term := range map[string]string{
		"NUMBER": "nhsnumber=" + number, "SECURITY": "changed_security=True", "GP": "gpcode=Y1",
		"REGISTERED": "registeredgpodscode=Y1", "MOVED": "changed_address=True", "NAME": "changed_name=False",
	} {
		s.subscribeSignals(t, "eventType=pds-record-change-2 AND "+term, "mesh://"+mailbox+"?workflow_id=W")
	}
	s.events = nil
	s.load(t, "", patient(number, "LS9 9AB", "Y1", "R"))
	s.load(t, "", patient(number, "LS9 9AD", "Y1", "R"))
	if got := mailboxes(s.told(t, len(s.events))); got != "NUMBER SECURITY" {
		t.Errorf("told %q", got)
	}
}
