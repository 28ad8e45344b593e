package history

import (
	"testing"
	"time"

	"vertebra/api/services/prescriptions/message"
	"vertebra/api/services/summaries"
	"vertebra/bench/people"
)

var testUntil = time.Date(2026, 11, 20, 0, 0, 0, 0, time.UTC)

func TestPrescriptionMessagesAreValidAndOfRealisticSize(t *testing.T) {
	g := New(people.New(1))
	kinds, shapes := map[MessageKind]bool{}, map[string]bool{}
	var finished, bytes int
	for i := range 40 {
		patient := g.Patient(i)
		for p, err := range patient.Prescriptions(Years(1, testUntil)) {
			if err != nil {
				t.Fatal(err)
			}
			size := 0
			for _, m := range p.Messages {
				if err := message.Validate(m.Body, m.At); err != nil {
					t.Fatalf("%s of patient %d: %v", m.Kind, i, err)
				}
				if m.Kind == Order {
					checkOrder(t, m)
				}
				kinds[m.Kind], shapes[patient.practice.software] = true, true
				size += len(m.Body)
			}
			if p.Items == 2 && len(p.Messages) == 4 && p.Messages[3].Kind == Claim {
				finished, bytes = finished+1, bytes+size
			}
		}
	}
	if len(kinds) != 7 || len(shapes) != len(suppliers) {
		t.Errorf("%d suppliers sent the kinds %v", len(shapes), kinds)
	}
	t.Logf("%d finished prescriptions of two items have a mean of %d bytes", finished, bytes/finished)
	if mean := bytes / finished; mean < 29_000 || mean > 33_000 {
		t.Error("the mean is not about 31 kB")
	}
}

func checkOrder(t *testing.T, m Message) {
	t.Helper()
	b, err := message.ReadBundle(m.Body)
	if err != nil {
		t.Fatal(err)
	}
	if !(message.Signatures{Verified: true}).IsValid(m.Body) || b.NationalFaults() != nil {
		t.Fatalf("an order has an invalid signature, or the faults %v", b.NationalFaults())
	}
}

func TestSummariesAreValidAndOfRealisticSize(t *testing.T) {
	g := New(people.New(1))
	var count, bytes int
	for i := range 200 {
		for body := range g.Patient(i).Summaries(Years(1, testUntil)) {
			if _, err := summaries.ParseUpload(body); err != nil {
				t.Fatalf("patient %d: %v", i, err)
			}
			count, bytes = count+1, bytes+len(body)
		}
	}
	t.Logf("%d summaries have a mean of %d bytes", count, bytes/count)
	if mean := bytes / count; mean < 14_000 || mean > 18_000 {
		t.Error("the mean is not about 16 kB")
	}
}
