package e2e

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// TestIncrementsAddUpForEveryType draws writes of every exported kind of record, deletions and life events. After each
// round, an earlier export with its increments must equal a full export.
func TestIncrementsAddUpForEveryType(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var kinds []*lifeKind
		for _, declared := range catalogue().Personal() {
			if declared.Export.Resources != nil {
				kinds = append(kinds, &lifeKind{declared.RecordType, lifeDrivers()[declared.Table]})
			}
		}
		w := newLifeWorld(t, 1, kinds)
		received, since := map[string]string{}, ""
		compare := func() {
			increment := w.extract("app:bulk", "/$export?_outputFormat=ndjson"+since)
			increment.applyTo(received)
			since = increment.since()
			full := w.extract("app:bulk", "/$export").applyTo(map[string]string{})
			all := maps.Clone(full)
			maps.Copy(all, received)
			for name := range all {
				if received[name] != full[name] {
					t.Errorf("%s: the client has\n%s\nand a full export\n%s", name, received[name], full[name])
				}
			}
			w.stopAtFailure()
		}
		for range testenv.Size(8, 30) {
			w.replenish()
			for _, kind := range kinds {
				w.writeRecord(kind, w.draw((*lifeNumber).isValid))
			}
			for _, r := range w.records {
				if r.id != "" && w.rng.IntN(4) == 0 {
					w.withdraw(r)
				}
			}
			possible := slices.DeleteFunc(w.lifeEvents(), func(e lifeEvent) bool {
				return e.name == "new identity" || !slices.ContainsFunc(w.numbers, e.applies) // its checks allow no deletions
			})
			event := possible[w.rng.IntN(len(possible))]
			n := w.draw(event.applies)
			w.story = append(w.story, event.name+": "+n.number)
			event.run(n)
			w.settle()
			compare()
		}
		w.replenish()
		compare()
		adopted := w.draw(func(n *lifeNumber) bool { return n.isVisible() && !w.isDead(n) })
		w.expect(w.office("new-identity", adoptionArgs(adopted.number)), 200)
		compare()
		for year := 1; year <= 9; year++ { // timers delete prescriptions and ended referrals
			w.story = append(w.story, fmt.Sprint("year ", year))
			w.pass(350 * 24 * time.Hour)
			compare()
		}
	})
}

// withdraw deletes, replaces or revokes a record, if its service has such a request. The record may be gone already.
func (w *lifeWorld) withdraw(r *lifeRecord) {
	const documents = producerPath + "/DocumentReference"
	switch table := r.kind.Table; {
	case table == record.Pointers && w.rng.IntN(2) == 0:
		w.body(w.send("user:clinician", "DELETE", documents+"/"+r.id, ""))
	case table == record.Pointers:
		w.body(w.send("user:clinician", "POST", documents, ownPointer(r.under.survivor().number,
			"relatesTo", `[{"code":"replaces","target":{"identifier":{"value":"`+r.id+`"}}}]`)))
	case table == record.Immunisations:
		w.body(w.send("app:imms", "DELETE", imms+"/"+r.id, ""))
	case table == record.Referrals:
		w.body(w.send("app:bars:X27", "POST", bars+"/$process-message",
			referralMessage(r.under.number, updating(r.id, "revoked")...), barsHeaders("X27", centre)...))
	}
}

// A prescription is purged a year after its deletion, which is within the time that an increment may span.
func TestAPurgedPrescriptionIsListedAsDeletedOnce(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newLifeWorld(t, 1, nil)
		w.replenish()
		n := w.numbers[0]
		if err := w.order(&lifeRecord{under: n, serial: w.tick()}); err != nil {
			t.Fatal(err)
		}
		const export, day = "/$export?_type=MedicationRequest", 24 * time.Hour
		var before exportResult
		for next := w.extract("app:bulk", export); len(next.output) > 0; next = w.extract("app:bulk", export) {
			before = next
			w.pass(20 * day)
		}
		w.pass(day)
		after := w.extract("app:bulk", export)
		w.pass(370 * day)
		w.expect(w.get(recordPath+n.number+"/$everything?_type=MedicationRequest"), 200,
			`entry.#(resource.resourceType=="MedicationRequest")`, "")
		if got := len(w.extract("app:bulk", export+before.since()).deleted); got == 0 || got != len(before.output) {
			t.Errorf("%d deletions since the last export with the prescription, want %d", got, len(before.output))
		}
		w.has(w.extract("app:bulk", export+after.since()), nil, nil)
	})
}
