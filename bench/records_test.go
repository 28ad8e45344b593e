package bench

import (
	"bytes"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/services/pointers"
	"vertebra/api/services/summaries"
)

// Generated records are valid, deterministic and about the requested patient.
func TestRecords(t *testing.T) {
	records := NewRecords(7)
	for i := range 20 {
		lines, err := records.AppendPointers(nil, i)
		again, _ := records.AppendPointers(nil, i)
		if err != nil || !bytes.Equal(lines, again) || bytes.Count(lines, []byte("\n")) != PointersEach {
			t.Fatalf("%d: %v", i, err)
		}
		for line := range bytes.Lines(lines) {
			draft, _, err := pointers.ParseLoad(line)
			if err != nil || string(draft.Person) != string(records.people.Number(i)) {
				t.Fatalf("pointer of %d: %v", i, err)
			}
		}
		summary := records.AppendSummary(nil, i)
		upload, err := summaries.ParseUpload(summary)
		if err != nil || string(upload.Subject()) != string(records.people.Number(i)) {
			t.Fatalf("summary of %d: %v", i, err)
		}
		if id := gjson.GetBytes(summary, "identifier.value").Str; id != records.SummaryID(i) || len(summary) < summaryBytes || len(summary) > summaryBytes*11/10 {
			t.Errorf("summary of %d has %d bytes and the id %s", i, len(summary), id)
		}
	}
}

func TestRecordJudge(t *testing.T) {
	r := &recordRequest{kind: askPointers, number: "9990000018"}
	for body, right := range map[string]bool{
		`{"resourceType":"Bundle","total":3,"link":"9990000018"}`: true,
		`{"resourceType":"Bundle","total":4,"link":"9990000018"}`: true,
		`{"resourceType":"Bundle","total":2,"link":"9990000018"}`: false,
		`{"resourceType":"Bundle","total":3,"link":"9990000026"}`: false,
		``: false,
	} {
		if got := r.check([]byte(body)).fault == ""; got != right {
			t.Errorf("%s: right %t", body, got)
		}
	}
	for _, kind := range []recordKind{askSummary, askAll} {
		if (&recordRequest{kind: kind, number: "9990000018"}).check([]byte(`{"total":0}`)).fault == "" {
			t.Errorf("kind %d takes nothing for an answer", kind)
		}
	}
}
