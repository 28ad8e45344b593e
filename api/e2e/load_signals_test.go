package e2e

import (
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/api/services/events"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// loadLine loads a line as the Locator does.
func (s *spine) loadLine(line string) error {
	seed, err := demographics.ParseLine([]byte(line), s.Now(), demographics.LineOptions{})
	if err != nil {
		return err
	}
	return seed.Store(func(at record.Subject, fn txn.Func) error {
		_, err := s.Update(s.t.Context(), at, record.RequestID{}, s.edge.Rule(at, fn))
		return err
	})
}

func TestALoadSignalsItsChangesButSendsNoMessages(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		f := s.follower("app:mns", "B86016A")
		const deathSignal = "pds-death-notification-2"
		for _, kind := range []string{recordSignal, flagsSignal, numberSignal, deathSignal, "data-quality-change-1"} {
			f.subscribe(201, kind)
		}
		a, hidden := harold, george
		s.expect(sendAdmin(s.edge, "POST", "/admin/v1/organisations", `{"ods":"A83008","asids":["200000000115"]}`), 200)
		s.pass(2 * time.Second)
		subscription := `{"resourceType":"Subscription","status":"requested","reason":"Care",
			"contact":[{"system":"url","use":"work",
				"value":"https://directory.spineservices.nhs.uk/STU3/Organization/B86016"}],
			"channel":{"type":"message","endpoint":"B86016A"},
			"criteria":"/Bundle?type=message&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|` + a.number +
			`&MessageHeader.event=pds-change-of-address-1&MessageHeader.event=pds-record-change-1"}`
		s.expect(s.ask("nems:A83008", "POST", "/nems/STU3/Subscription", subscription,
			"Content-Type", "application/fhir+json", "fromASID", "200000000115", "toASID", "200000000116",
			"InteractionID", events.CreateInteraction.ID), 201)
		moved := a.with("postcode", "LS1 6AE", "given", "Unknown")
		for _, step := range []struct {
			line string
			want []string
		}{
			{a.plain(), nil},
			{hidden.line("R", "", ""), nil},
			{moved.plain(), []string{recordSignal}},
			{moved.plain(), nil},
			{hidden.with("postcode", "LS1 6AE").line("R", "", ""), nil},
			{moved.line("U", `,"deceasedDateTime":"2024-05-02"`, ""), []string{recordSignal, deathSignal}},
			{a.line("R", "", ""), []string{recordSignal, flagsSignal}},
		} {
			if err := s.loadLine(step.line); err != nil {
				t.Fatal(err)
			}
			f.expectSignals("type", step.want...)
		}
	})
}
