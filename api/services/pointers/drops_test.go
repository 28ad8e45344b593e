package pointers_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir/fhirtest"
	"vertebra/api/framework/access"
	"vertebra/api/services/pointers"
	"vertebra/lab/testenv"
)

// ignoredIn returns the fields of a new pointer that are named as ignored, after checking that every other field is
// stored or acted on.
func ignoredIn(t *testing.T, name, body string) []string {
	t.Helper()
	request := parse(t, body)
	organisation := request.Get("custodian").Get("identifier").Get("value").Str()
	header := headers(organisation, "allow-all-pointer-types")
	q, err := pointers.ParseRequester(access.Headers(func(name string) (string, bool) {
		for have, value := range header {
			if strings.EqualFold(have, name) {
				return value, true
			}
		}
		return "", false
	}))
	if err != nil {
		t.Fatal(name, err)
	}
	write := func(body []byte) (string, []string) {
		s := newService()
		if q, err = pointers.Authorise(s, q); err != nil {
			t.Fatal(name, err)
		}
		draft, err := pointers.ParseUpsert(body, q)
		if err != nil {
			return "rejected", nil
		}
		s.call(t, producing(organisation, "PUT", "/DocumentReference", string(body)))
		stored := s.call(t, producing(organisation, "GET", "/DocumentReference/"+string(draft.ID), ""))
		return stored.text, draft.IgnoredFields(q.KeepDates)
	}
	effect, named := write([]byte(body))
	if parse(t, effect).Get("resourceType").Str() != "DocumentReference" {
		t.Fatalf("%s is not stored: %s", name, effect)
	}
	for _, path := range fhirtest.SilentDrops("DocumentReference", request, write) {
		if path != "DocumentReference.meta.lastUpdated" { // FHIR leaves it to the server
			t.Errorf("%s: %s is dropped silently", name, path)
		}
	}
	return named
}

func TestNoFieldIsDroppedSilently(t *testing.T) {
	if got := ignoredIn(t, "plain", pointer(t, "Y05868", "Y05868-1", ada)); got != nil {
		t.Errorf("a plain pointer has the ignored fields %v", got)
	}
	got := ignoredIn(t, "extended", pointer(t, "Y05868", "Y05868-1", ada, "date", `"2020-02-29T00:00:00Z"`, "colour", `"red"`,
		"content.0.attachment.pages", `3`, "extension", `[{"url":"https://example.org/a","valueString":"kept"}]`))
	want := []string{"DocumentReference.content[0].attachment.pages", "DocumentReference.date", "DocumentReference.colour"}
	if !slices.Equal(got, want) {
		t.Errorf("the ignored fields are %v, want %v", got, want)
	}
}

func TestNoFieldOfAnExampleIsDroppedSilently(t *testing.T) {
	folder := testenv.External(t, "examples", "demographics-and-pointers", "nrl", "documentreference")
	files, err := filepath.Glob(filepath.Join(folder, "*.json"))
	if err != nil || len(files) == 0 {
		t.Fatal("no examples", err)
	}
	for _, file := range files {
		body, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Log(filepath.Base(file), ignoredIn(t, filepath.Base(file), string(body)))
	}
}
