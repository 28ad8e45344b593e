package harness

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
)

// reread returns the population as its records describe it.
func reread(t *testing.T, all Population) Population {
	t.Helper()
	var file bytes.Buffer
	if err := all.write(&file); err != nil {
		t.Fatal(err)
	}
	got, err := ReadPopulation(&file)
	if err != nil || len(got) != len(all) {
		t.Fatalf("read %d of %d patients: %v", len(got), len(all), err)
	}
	for i, p := range got {
		if want := all[i]; p.Number != want.Number || p.BirthDate != want.BirthDate || p.Family != want.Family || p.Live != want.Live {
			t.Fatalf("patient %d differs from the record", i)
		}
	}
	return got
}

func TestPopulationsDifferInDensity(t *testing.T) {
	dense := NationalPopulation(1, 400)
	control, placeholder := reread(t, dense.Spread(1)).perBirthDate(), reread(t, dense.WithPlaceholder()).perBirthDate()
	if got := reread(t, dense).perBirthDate(); got != 100 || control > 1.1 || placeholder != 400 {
		t.Errorf("people per birth date: dense %v, control %v, placeholder %v", got, control, placeholder)
	}
}

func TestDuplicatesHaveUnusedNumbers(t *testing.T) {
	all := NationalPopulation(0, 200) // the seed from which the copies take their numbers
	_, copies := all.duplicates(10)
	numbers := map[fhir.Number]bool{}
	for _, p := range reread(t, slices.Concat(all, copies)) {
		numbers[p.Number] = true
	}
	if len(numbers) != 210 {
		t.Errorf("%d distinct NHS numbers, want 210", len(numbers))
	}
}

func TestDuplicateMustBeFlaggedOnBothRecords(t *testing.T) {
	originals, copies := NationalPopulation(1, 50).duplicates(5)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code := "possible-duplicate"
		if n := fhir.Number(path.Base(r.URL.Path)); n == originals[0].Number || n == copies[1].Number {
			code = "no-email"
		}
		fmt.Fprintf(w, `{"issues":[{"code":"no-mobile"},{"code":%q}]}`, code)
	}))
	defer server.Close()
	if n, err := countFlagged(t.Context(), server.Listener.Addr().String(), originals, copies); n != 3 || err != nil {
		t.Errorf("countFlagged = %d, %v; want 3", n, err)
	}
}

func TestDensityReport(t *testing.T) {
	results := DensityResults{
		{Name: "control", Load: 40 * time.Second, Burst: phase(1, 1, 5, 0)},
		{Name: "dense", Load: time.Minute, Planted: 2, Flagged: 1,
			Quiet: phase(2*time.Millisecond, 1, 0, 0), DuringLoad: phase(6*time.Millisecond, 1, 0, 7)},
	}
	var table strings.Builder
	if err := results.WriteMarkdown(&table); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"| load, s | 40.0 | 60.0 | 1.50 |", "| read p99 during the load / quiet | - | 3.0 | |"} {
		if !strings.Contains(table.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &table)
		}
	}
	if got, want := fmt.Sprint(results.Err()), "dense: only 1 of 2 duplicates were flagged\ndense: 7 requests failed: not sent"; got != want {
		t.Errorf("Err = %q, want %q", got, want)
	}
}

func FuzzReadPopulation(f *testing.F) {
	for _, p := range NationalPopulation(1, 4) {
		f.Add(p.AppendLine(nil))
	}
	f.Add([]byte("\n{\"resource\":1}"))
	f.Fuzz(func(t *testing.T, file []byte) {
		all, _ := ReadPopulation(bytes.NewReader(file))
		for _, p := range all.WithPlaceholder() {
			if !bytes.Contains(p.Resource, []byte(`"1900-01-01"`)) || p.Number == "" {
				t.Errorf("accepted an unusable patient: %s", p.Resource)
			}
		}
	})
}
