package edge

import (
	"strconv"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

func TestFaultCountsAreBoundedAndQuoteNoInput(t *testing.T) {
	t.Parallel()
	faults := validate.Resource(schema.R4, fhir.Object("resourceType", "Patient", "Ada.Quincey", true, "Hart", true))
	counts, now := newFaultCounts(), time.Unix(0, 0)
	for i := range 2 * maxFaultCounts {
		now = now.Add(time.Second)
		counts.add(now, strconv.Itoa(i), "summaries", faults, false)
		counts.add(now.Add(time.Millisecond), "busy", "summaries", faults, false)
	}
	rows := counts.list()
	want := FaultCount{Application: "busy", Service: "summaries", Rule: "unknown-field", Rejected: 2 * maxFaultCounts,
		Last: now.Add(time.Millisecond), Field: "Patient"}
	if len(rows) != maxFaultCounts || rows[0] != want {
		t.Errorf("got %d rows, and first %+v", len(rows), rows[0])
	}
}
