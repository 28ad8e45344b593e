package submissions

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/fhirtest"
)

const infusion = `{"resourceType":"Procedure","identifier":[{"system":"urn:visits","value":"p-1"}],"status":"completed",` +
	`"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9995939339"}},` +
	`"performedPeriod":{"start":"2026-10-01T09:00:00Z","end":"2026-10-01T10:00:00Z"},"usedReference":[{"reference":"#m"}],` +
	`"contained":[{"resourceType":"Medication","id":"m","batch":{"lotNumber":"5503"}}]}`

// reportOf returns the entries that a report has for the given lines, after it has been stored and read back.
func reportOf(t *testing.T, texts ...string) []string {
	t.Helper()
	var written, read report
	for i, text := range texts {
		l := line{text: []byte(text)}
		if why := l.parse("RR8"); why != 0 {
			written.add(int64(i+1), lineResult{outcome: rejected, reason: why}, l.notes...)
		}
	}
	stored, err := json.Marshal(&written)
	if err == nil {
		err = json.Unmarshal(stored, &read)
	}
	if err != nil || len(stored) > 3*maxNoteBytes {
		t.Fatalf("%d bytes: %v", len(stored), err)
	}
	return strings.Split(strings.TrimSpace(string(read.ndjson())), "\n")[1:]
}

func TestReportNamesInvalidFields(t *testing.T) {
	t.Parallel()
	got := reportOf(t,
		infusion,
		strings.Replace(infusion, `"5503"`, "5503", 1),
		strings.Replace(infusion, "2026-10-01T10", "2026-02-30T10", 1),
		strings.NewReplacer(`"completed"`, `"done"`, `"5503"`, "5503").Replace(infusion),
		`{"resourceType":"Condition","identifier":[{"value":"1"}],"status":"entered-in-error"}`,
	)
	const lot = ` Procedure.contained[0].batch.lotNumber must be a string."}`
	if len(got) != 3 || got[0] != `{"line":2,"code":"content","text":"The line is not valid FHIR R4.`+lot ||
		!strings.HasPrefix(got[1], `{"line":3,"code":"date",`) || !strings.HasSuffix(got[1], ` Field: Procedure.performedPeriod.end."}`) ||
		!strings.Contains(got[2], "Procedure.status must be one of") || !strings.HasSuffix(got[2], lot) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

func TestNotesOfAReportAreBounded(t *testing.T) {
	t.Parallel()
	texts := make([]string, 4000)
	for i := range texts {
		texts[i] = strings.Replace(infusion, `"usedReference"`, fmt.Sprintf(`"%s%d"`, strings.Repeat("q", 60), i), 1)
	}
	got := reportOf(t, texts...)
	if len(got) != len(texts) || !strings.Contains(got[0], "qqq0 is not a field") || strings.Contains(got[len(got)-1], "qqq") {
		t.Errorf("%d entries, from %s to %s", len(got), got[0], got[len(got)-1])
	}
}

// TestAcceptedLinesAreNotValidatedAgain checks that an unmatched line from an earlier release can still be matched.
func TestAcceptedLinesAreNotValidatedAgain(t *testing.T) {
	t.Parallel()
	l := line{text: []byte(strings.Replace(infusion, `"5503"`, "5503", 1)), retried: true}
	if why := l.parse("RR8"); why != 0 {
		t.Errorf("reason %d", why)
	}
}

func TestDamagedLinesAreRejected(t *testing.T) {
	t.Parallel()
	for _, valid := range []string{infusion, traced} {
		resource, err := fhir.ParseJSON([]byte(valid))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range fhirtest.Damages(resource, fhirtest.Tolerance{SeveralNumbers: true}) {
			if l := (line{text: d.JSON()}); l.parse("RR8") == 0 && d.Invalid {
				t.Errorf("%s is accepted", d)
			}
		}
	}
}

// BenchmarkLine measures the parsing of a line, and the part of it that is validation.
func BenchmarkLine(b *testing.B) {
	b.Run("parse", func(b *testing.B) {
		for b.Loop() {
			if l := (line{text: []byte(infusion)}); l.parse("RR8") != 0 {
				b.Fatal(l.notes)
			}
		}
	})
	b.Run("validate", func(b *testing.B) {
		resource, _ := fhir.ParseJSON([]byte(infusion))
		for b.Loop() {
			contentRules.Check(resource)
		}
	})
}
