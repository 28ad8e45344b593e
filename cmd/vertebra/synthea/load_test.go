package synthea

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/tidwall/gjson"
)

const (
	ida = `{"resourceType":"Patient","id":"ida","name":[{"family":"Marlow","given":["Ida"]}],
		"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"999 500 0008"}]}`
	asthma = `{"resourceType":"Condition","id":"c1","identifier":[{"value":"local"}],
		"subject":{"reference":"Patient/ida","display":"Ida"},"asserter":{"reference":"urn:uuid:ida"},
		"encounter":{"reference":"urn:uuid:e1"},"recorder":{"reference":"Practitioner?identifier=urn:staff|7"}}`
	flu = `{"resourceType":"Immunization","id":"v1","status":"not-done","patient":{"reference":"urn:uuid:ida"},
		"vaccineCode":{"text":"Flu","coding":[{"system":"http://hl7.org/fhir/sid/cvx","code":"140"}]},
		"occurrenceDateTime":"2021-03-04T22:00:00-05:00"}`
)

// loadText loads a folder with one data file into a target that accepts every line.
func loadText(ctx context.Context, text string) (report Report, batches [][]byte, err error) {
	accept := func(_ context.Context, lines []byte) (map[int64]string, error) {
		batches = append(batches, lines)
		return nil, nil
	}
	junk := &fstest.MapFile{Data: []byte("}")}
	folder := fstest.MapFS{
		"fhir/a.JSON": {Data: []byte(text)}, "fhir/empty.ndjson": {},
		"fhir/._a.json": junk, "fhir/notes.txt": junk, "fhir_stu3/a.json": junk,
	}
	report, err = Load(ctx, folder, Target{accept, accept})
	return report, batches, err
}

func TestConversion(t *testing.T) {
	for _, c := range []struct{ resource, path, want string }{
		{asthma, "identifier.#.value", `["c1","local"]`},
		{asthma, "subject.identifier.value", "9995000008"},
		{asthma, "asserter.identifier.value", "9995000008"},
		{asthma, "encounter", `{"identifier":{"system":"` + idSystem + `","value":"e1"}}`},
		{asthma, "recorder", `{"identifier":{"system":"urn:staff","value":"7"}}`},
		{flu, "contained.0.identifier.0.value", "9995000008"},
		{flu, "occurrenceDateTime", "2021-03-05T03:00:00+00:00"},
		{flu, "protocolApplied.0.targetDisease.#.coding.0.code", `["6142004"]`},
		{flu, "extension.0.valueCodeableConcept.text", "Flu"},
		{flu, "status", "not-done"},
	} {
		_, batches, err := loadText(t.Context(), "\ufeff"+c.resource+"\r\n"+ida)
		if err != nil || len(batches) != 2 {
			t.Fatalf("%d batches, error %v", len(batches), err)
		}
		if got := gjson.GetBytes(batches[1], c.path).String(); got != c.want {
			t.Errorf("%s is %s, want %s", c.path, got, c.want)
		}
	}
}

func TestSkippedResourcesAreExplained(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{strings.Replace(asthma, "Patient/ida", "Patient/una", 1), "its patient is missing"},
		{strings.Replace(asthma, "Patient/ida", "Group/ida", 1), "its patient is missing"},
		{strings.Replace(ida, "0008", "0032", 1) + asthma + flu, "same id has other details"},
		{strings.Replace(asthma, `"id":"c1",`, "", 1), "it has no id"},
		{strings.Replace(asthma, `"local"`, "local", 1), "not valid JSON"},
		{strings.Replace(asthma, "local", strings.Repeat("x", 1<<20), 1), "over 1048576 bytes"},
		{strings.Replace(flu, "140", "83", 1), "CVX code 83"},
		{strings.Replace(flu, "cvx", "ndc", 1), "no CVX code"},
		{`{} {}`, "skipped 2 other, first at fhir/a.JSON:2: it is not a FHIR resource"},
	} {
		report, batches, err := loadText(t.Context(), ida+c.text)
		if err != nil || len(batches) != 1 || !strings.Contains(report.String(), c.want) {
			t.Errorf("want only a patient, and %q; got %d batches, error %v and\n%s", c.want, len(batches), err, report)
		}
	}
}

func TestLoadStops(t *testing.T) {
	for text, want := range map[string]string{asthma: "has a FHIR Patient", ida + flu[:50]: "fhir/a.JSON: the value"} {
		if _, _, err := loadText(t.Context(), text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := loadText(ctx, ida); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled load returned %v", err)
	}
}

func TestBatchesAreBounded(t *testing.T) {
	large := strings.Replace(asthma, "local", strings.Repeat("x", batchBytes/8), 1)
	for resource, perBatch := range map[string]int{asthma: batchLines, large: 8} {
		report, batches, err := loadText(t.Context(), ida+strings.Repeat(resource, perBatch+1))
		if err != nil || len(batches) != 3 {
			t.Fatalf("%d batches, error %v", len(batches), err)
		}
		if lines := bytes.Count(batches[1], []byte("\n")); lines != perBatch || report.counts["Condition"].loaded != lines+1 {
			t.Errorf("a batch has %d lines, want %d; report:\n%s", lines, perBatch, report)
		}
	}
}

// FuzzLoad checks that each resource that is counted as loaded was sent as one line of valid JSON.
func FuzzLoad(f *testing.F) {
	f.Add(asthma + flu)
	f.Add(`{"entry":[{"resource":` + flu + `}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		report, batches, err := loadText(t.Context(), ida+text)
		uncounted := 0
		for line := range bytes.Lines(bytes.Join(batches, nil)) {
			uncounted++
			if !gjson.ValidBytes(line) {
				t.Errorf("sent %q", line)
			}
		}
		for _, c := range report.counts {
			uncounted -= c.loaded
		}
		if err == nil && uncounted != 0 {
			t.Errorf("the report is off by %d:\n%s", uncounted, report)
		}
	})
}
