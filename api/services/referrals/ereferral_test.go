package referrals

import (
	"errors"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// usedAlias is a shard in which one subject has every record.
type usedAlias struct {
	service.Empty
	subject record.Subject
}

func (u usedAlias) Get(key record.Key) (record.Record, bool, error) {
	if key.Subject != u.subject {
		return record.Record{}, false, nil
	}
	return record.Record{Key: key, Version: 1}, true, nil
}

func TestAUsedBookingReferenceIsSkipped(t *testing.T) {
	const number = "9990000018"
	previous := ""
	for range 2 {
		ubrn, err := addUBRN(txn.Begin(usedAlias{subject: ubrnName(previous).Subject()}, number), [32]byte{})
		if err != nil || ubrn == previous || !ubrnPattern.MatchString(ubrn) || !ubrnName(ubrn).InSlotOf(number) {
			t.Fatalf("got %q, %v after %q", ubrn, err, previous)
		}
		previous = ubrn
	}
}

func FuzzEReferralRequests(f *testing.F) {
	const (
		patient  = `{"system":"` + ersPatientSystem + `","value":"9990000018"}`
		clinic   = `{"identifier":{"system":"` + ersServiceSystem + `","value":"1"}}`
		start    = `{"resourceType":"Parameters","parameter":[`
		criteria = start + `{"name":"priority","valueCode":"URGENT"},{"name":"specialty","valueCoding":{"code":"A"}}]}`
	)
	f.Add(start + `{"name":"patient","valueIdentifier":` + patient + `},{"name":"searchCriteria","resource":` + criteria + `},
		{"name":"shortlist","resource":{"resourceType":"List","contained":[` + criteria + `],"entry":[{"item":` + clinic + `}]}}]}`)
	f.Add(start + `{"name":"listType","valueCode":"AWAITING_BOOKING"},{"name":"service","valueReference":` + clinic + `}]}`)
	f.Add(start + `{"name":"rejectionReason","valueCode":"A"},{"name":"rejectionComments","valueString":"B"},null]}`)
	f.Add(`{"resourceType":"Appointment","status":"booked","start":"2026-11-23T10:00:00Z","end":"2026-11-23T10:10:00Z",
		"slot":[{"reference":"Slot/1"}],"incomingReferral":[{"reference":"ReferralRequest/1/_history/1"}],
		"participant":[{"actor":` + clinic + `},{"actor":{"identifier":` + patient + `}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		check := func(_ any, err error) {
			issue, ok := errors.AsType[*fhir.Issue](err)
			if err != nil && (!ok || issue.Status/100 != 4 || issue.Status == 422 && issue.Expression == nil) {
				t.Errorf("%#v is not a client error that names a field", err)
			}
		}
		body := []byte(text)
		check(parseServiceSearch(body))
		check(parseSlotChoice(body))
		check(parseDecision(body, "rejection", receiver))
		check(parseWorklist(body, nil, sender))
		check(parseSlotPage(parameters{"schedule.actor:HealthcareService": {"1"}, "page": {text}}))
		n, chosen, err := parseNewReferral(body)
		check(n, err)
		if err == nil {
			if _, postings := (state{Number: string(n), Status: "active", Choice: chosen}).worklistEntry(); len(postings) != 1 {
				t.Errorf("a new referral has %d worklist postings", len(postings))
			}
		}
	})
}
