package identity

import (
	"slices"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

func TestOnlyAChangeOfNominationReachesTheRecords(t *testing.T) {
	w, survivor, merged := newWorld(t), testNumbers[0], testNumbers[1]
	var calls []string
	batches := 0
	w.Records[0].Life.Renominate = func(tx *txn.Tx, change people.NominationChange, _ time.Time) (bool, error) {
		call := change.From.Pharmacy + ">" + change.To.Pharmacy
		if fhir.Number(tx.Subject()) == merged {
			call = "merged " + call
		}
		calls = append(calls, call)
		batches--
		return batches > 0, nil
	}
	nominate := func(pharmacy string) {
		w.must(survivor, func(tx *txn.Tx) error {
			err := patientWrite("", false)(tx)
			tx.Pending().Writes[0].Body = []byte(`{"extension":[{"url":"x/Extension-UKCore-NominatedPharmacy",` +
				`"valueReference":{"identifier":{"value":"` + pharmacy + `"}}}]}`)
			return err
		})
	}
	expect := func(name string, want ...string) {
		w.runTasks(testNumbers...)
		if !slices.Equal(calls, want) || len(w.keys(survivor, record.IdentityOperations)) > 0 {
			t.Errorf("%s: %q, want %q and no task", name, calls, want)
		}
		calls = nil
	}
	nominate("A")
	nominate("a")
	expect("the same pharmacy")
	nominate("B")
	expect("one number", "A>B")
	batches = 3
	nominate("C")
	expect("many records", "B>C", "B>C", "B>C")
	w.put(merged, survivor, false)
	nominate("D")
	nominate("E")
	expect("two changes", "C>D", "D>E", "C>D", "D>E", "merged C>D", "merged D>E")
	nominate("F")
	w.put(merged, "", false)
	expect("an unmerge", "E>F", "E>F")
}
