package deaths

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestStepOutcomes(t *testing.T) {
	const number, date = "9990000018", "2020-05-01T00:00:00+00:00"
	const dead = `{"deceasedDateTime":"` + date + `"}`
	caused := people.DeathOf([]byte(dead))
	for name, c := range map[string]struct {
		patient       string
		status        people.Status
		link          link
		withdraw      bool
		outcome, call string
	}{
		"living patient":   {patient: `{}`, outcome: recorded, call: date},
		"unknown number":   {outcome: ineligible},
		"invalidated":      {patient: `{}`, status: people.Status{State: people.Invalidated}, outcome: ineligible},
		"born later":       {patient: `{"birthDate":"2021-01-01"}`, outcome: ineligible},
		"merged":           {patient: `{}`, status: people.Status{State: people.Superseded, MergedInto: "9990000026"}, outcome: moved},
		"registered twice": {patient: dead, link: link{Registration: "2"}, outcome: taken},
		"repeated step":    {patient: `{}`, link: link{Results: []result{{Registration: "1", Outcome: taken}}}, outcome: taken},
		"withdraws its own death": {patient: dead, link: link{Registration: "1", Caused: &caused},
			withdraw: true, outcome: withdrawn, call: "withdraw"},
		"keeps an earlier death": {patient: dead, link: link{Registration: "1"}, withdraw: true, outcome: withdrawn},
		"keeps a replaced death": {patient: `{"deceasedDateTime":"2020-06-01"}`, link: link{Registration: "1", Caused: &caused},
			withdraw: true, outcome: withdrawn},
	} {
		body, err := json.Marshal(c.link)
		attributes, err2 := people.Attributes{AccessStatus: people.AccessStatus{Status: c.status, Security: people.Unrestricted}}.Bytes()
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		records := []record.Record{{Key: linkKey(number), Version: 1, Body: body}}
		if c.patient != "" {
			records = append(records, record.Record{Key: people.Key(number), Version: 1, Attributes: attributes, Body: []byte(c.patient)})
		}
		var call string
		p := People{
			RecordDeath:   func(_ *txn.Tx, _ record.Record, on string, _ time.Time) error { call = on; return nil },
			WithdrawDeath: func(*txn.Tx, record.Record, time.Time) error { call = "withdraw"; return nil },
		}
		g := registration{Number: "1", DeathDate: "2020-05-01", Plan: []step{{Person: number, Withdraw: c.withdraw}}}
		got, err := p.applyStep(txn.Begin(recordtest.New(records...), number), g, noon)
		if err != nil || got.Outcome != c.outcome || call != c.call {
			t.Errorf("%s: got %q, %q, %v; want %q, %q", name, got.Outcome, call, err, c.outcome, c.call)
		}
	}
}

func TestFormalDate(t *testing.T) {
	const informal = "2020-05-01T09:30:00+00:00"
	for registered, want := range map[string]string{
		"": informal, "2020": informal, "2020-05": informal, "2020-06": "2020-06", "2020-05-01": "2020-05-01T00:00:00+00:00",
	} {
		if got := formal(people.Death{Dead: true, Date: informal}, registered); got.Date != want || !got.Formal {
			t.Errorf("%q: got %+v, want %s", registered, got, want)
		}
	}
}
