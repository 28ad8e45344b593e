package history

import (
	"bytes"
	"slices"
	"testing"

	"vertebra/bench/people"
)

func TestUseHasALongTail(t *testing.T) {
	const patients = 50_000
	g, uses, total := New(people.New(1)), make([]int, patients), 0
	for i := range uses {
		uses[i] = g.use(i)
		total += uses[i]
	}
	slices.Sort(uses)
	if mean := total / patients; mean < 70 || mean > 90 || uses[patients/2] > mean/3 || uses[patients-1] < 50*mean {
		t.Errorf("in ten years the mean is %d prescriptions, the median %d and the most %d", mean, uses[patients/2],
			uses[patients-1])
	}
}

// A file that is generated later must not bring the same events again under other IDs.
func TestLaterSpanRepeatsPrescriptions(t *testing.T) {
	g := New(people.New(1))
	patient := 0
	for g.use(patient) != 320 || g.Patient(patient).dead {
		patient++
	}
	orders := map[string][]byte{}
	for p := range g.Patient(patient).Prescriptions(Years(1, testUntil)) {
		orders[p.ID] = p.Messages[0].Body
	}
	repeated := 0
	for p := range g.Patient(patient).Prescriptions(Years(1, testUntil.AddDate(0, 0, 45))) {
		if p.Messages[0].At.Before(testUntil) {
			repeated++
			if !bytes.Equal(orders[p.ID], p.Messages[0].Body) {
				t.Fatalf("prescription %d differs", repeated)
			}
		}
	}
	if repeated < 10 {
		t.Errorf("only %d prescriptions were compared", repeated)
	}
}

func TestPrescriptionIDsAreUnique(t *testing.T) {
	p, seen := New(people.New(1)).Patient(0), map[string]bool{}
	for _, p.index = range []uint64{0, 1, 2, people.MaxPeople - 1} {
		for days := range 800 {
			for ordinal := range 32 {
				seen[p.prescriptionID(testUntil.AddDate(0, 0, -days), ordinal)] = true
			}
		}
	}
	if len(seen) != 4*800*32 {
		t.Errorf("%d distinct IDs", len(seen))
	}
}
