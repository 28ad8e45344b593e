package e2e

import (
	"testing"

	"github.com/google/uuid"

	"vertebra/api/fhir"
	"vertebra/api/framework/ordering"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// orderRecord returns the record that orders the changes under a number.
func (s *spine) orderRecord(n string) (body string) {
	err := s.env().Store.View(s.t.Context(), record.Subject(n), func(r record.Reader) error {
		rec, _, err := r.Get(ordering.Key(fhir.Number(n)))
		body = string(rec.Body)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return body
}

func TestOnlyAChangeOfNumberCostsFurtherTransactions(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		rig := newClinicalRig(t)
		w := &raceWorld{t: t}
		w.addCentre(rig.spine)
		p := w.newTrial(conflictSet{})
		for i, c := range []struct {
			number       string
			transactions int
		}{{self, 1}, {p.survivor, 3}, {p.survivor, 1}, {p.merged, 3}, {p.merged, 1}} {
			status, transactions := p.sendCounting(raceWrite{request: func(*trial) raceRequest {
				return raceRequest{"user:clinician", "POST", scr + "/Bundle", summaryOf(c.number, uuid.NewString()), nil}
			}}, 0)
			if status != 201 || transactions != c.transactions {
				t.Errorf("upload %d: status %d after %d transactions, want %d", i, status, transactions, c.transactions)
			}
		}
		if stored := p.orderRecord(self); stored != "" {
			t.Errorf("a patient with one number has %s", stored)
		}
	})
}

func TestANewIdentityFinishesAChangeBeforeItCopies(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := &raceWorld{t: t}
		w.addCentre(newClinicalRig(t).spine)
		supersedes := documentConflicts()[0]
		p := w.newTrial(supersedes)
		const step = 4 // after two claims and the decision
		if status := p.sender(supersedes.writes[1], 0, cutOffAt(step))(); status < 500 {
			t.Fatalf("the unfinished supersede got %d", status)
		}
		n := p.expect(p.office("new-identity", adoptionArgs(p.survivor)), 200).Get(newPath).Str
		p.expect(p.pointers(n), 200, "total", "1")
	})
}
