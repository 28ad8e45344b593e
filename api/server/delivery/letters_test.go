package delivery

import (
	"encoding/json"
	"testing"

	"vertebra/api/services/events"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

func TestLetterNamesItsWorkflowOrEventType(t *testing.T) {
	const eventType = "pds-change-of-gp-1"
	signal := []byte(`{"specversion":"1.0","type":"` + eventType + `"}`)
	for _, c := range []struct {
		notice events.Notice
		want   Letter
	}{
		{events.Notice{Workflow: "PATHOLOGY_RESULT", Body: []byte(`{"type":"document"}`)}, Letter{Workflow: "PATHOLOGY_RESULT"}},
		{events.Notice{Hook: "h", Body: signal}, Letter{EventType: eventType}},
		{events.Notice{Workflow: "W", Body: events.CloudEvent{Type: eventType}.Bundle("", "s")}, Letter{Workflow: "W", EventType: eventType}},
	} {
		d, err := newDelivery(c.notice)
		if err != nil {
			t.Fatal(err)
		}
		stored, _ := json.Marshal(jobapi.QueuedDelivery{Delivery: d})
		if got := describeLetter(jobapi.DeadLetter{}, record.Record{Body: stored}); got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
}

func TestAResentLetterKeepsItsAge(t *testing.T) {
	const happened, resent = 1000, 5000
	for name, want := range map[string]int64{letterName(happened, 3, "id"): happened, "": resent} {
		d, err := newDelivery(events.Notice{Letter: name})
		if err != nil {
			t.Fatal(err)
		}
		stored, _ := json.Marshal(jobapi.QueuedDelivery{Delivery: d, Since: resent})
		if got := describeLetter(jobapi.DeadLetter{Since: resent}, record.Record{Body: stored}); got.Since != want {
			t.Errorf("%q: first tried at %d, want %d", name, got.Since, want)
		}
	}
}
