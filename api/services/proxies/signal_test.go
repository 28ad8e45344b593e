package proxies

import (
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record/recordtest"
)

func TestSignalsNameOnlyUnrestrictedPractices(t *testing.T) {
	for security, want := range map[people.Security]string{
		people.Unrestricted:   `{"patient_ods_code":"A83008","proxy_ods_code":"B86016"}`,
		people.Restricted:     `{"patient_ods_code":"A83008"}`,
		people.VeryRestricted: `{"patient_ods_code":"A83008"}`,
	} {
		patient, proxy := testPair()
		patient.body = []byte(`{"generalPractitioner":[{"identifier":{"value":"A83008"}}]}`)
		proxy.body = []byte(`{"generalPractitioner":[{"identifier":{"value":"B86016"}}]}`)
		proxy.Security = security
		r, expired := testRole(), time.Date(2031, 1, 1, 0, 0, 0, 0, time.UTC)
		m, err := txn.Run(recordtest.New(), r.key.Subject, func(tx *txn.Tx) error { return r.review(tx, patient, proxy, expired) })
		if err != nil || len(m.Events) != 1 {
			t.Fatal(m.Events, err)
		}
		signal, err := fact.Parse(m.Events[0])
		if got := gjson.GetBytes(signal.Detail, "filtering").Raw; err != nil || got != want {
			t.Errorf("security %c: got %s, %v; want %s", security, got, err, want)
		}
	}
}
