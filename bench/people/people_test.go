package people_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"flag"
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"vertebra/api/fhir"
	"vertebra/bench/people"
	"vertebra/lab/property"
	"vertebra/lab/testenv"
)

// A seed's output must not change, so that benchmarks of different builds are comparable.
func TestGolden(t *testing.T) {
	g := people.New(7).WithNationalDensity(false)
	sum := sha256.New()
	var first strings.Builder
	for i := range 5000 {
		line := g.Person(i).AppendLine(nil)
		sum.Write(line)
		if i < 3 {
			first.Write(append(line, '\n'))
		}
	}
	got := first.String() + "sha256 of 5000 lines: " + hex.EncodeToString(sum.Sum(nil)) + "\n"
	const file = "testdata/seed7.golden"
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("the people of seed 7 are others now; -rewrite if that is meant\ngot  %s\nwant %s", got, want)
	}
}

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

// TestNumbersAreUnique walks a whole band and the edges of the next ones.
func TestNumbersAreUnique(t *testing.T) {
	const band = 900_000
	g := people.New(3)
	seen := make(map[fhir.Number]bool, band)
	check := func(i int) {
		n := g.Number(i)
		if _, ok := fhir.ParseNumber(string(n)); !ok || seen[n] {
			t.Fatalf("person %d has a number that is invalid or somebody else's", i)
		}
		if i < band && string(n[:3]) != "999" {
			t.Fatalf("person %d is outside the test range", i)
		}
		seen[n] = true
	}
	for i := 0; i < band; i += 1 + i%7 {
		check(i)
	}
	for i := band; i < band+1000; i++ {
		check(i)
	}
	check(people.MaxPeople - 1)
}

func TestNumberIsThePersonsNumber(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		g := people.New(rapid.Uint64().Draw(t, "seed"))
		i := rapid.IntRange(0, people.MaxPeople-1).Draw(t, "i")
		p := g.Person(i)
		if p.Number != g.Number(i) {
			t.Fatalf("Number and Person differ at %d", i)
		}
		if again := people.New(g.Seed()).Person(i); string(again.Resource) != string(p.Resource) {
			t.Fatalf("person %d is not the same twice", i)
		}
		check(t, p)
	})
}

// check verifies the invariants of a generated patient.
func check(t interface{ Fatalf(string, ...any) }, p people.Person) {
	line := p.AppendLine(nil)
	var v map[string]any
	if !utf8.Valid(line) || json.Unmarshal(line, &v) != nil {
		t.Fatalf("not JSON: %s", line)
	}
	if _, err := fhir.ParseJSON(line); err != nil {
		t.Fatalf("not strict JSON: %v: %s", err, line)
	}
	if _, ok := fhir.ParseDay(p.BirthDate); !ok || p.BirthDate > "2025-12-31" {
		t.Fatalf("born on %q", p.BirthDate)
	}
	if p.Family == "" || len(p.Given) == 0 || len(p.Given) > 5 {
		t.Fatalf("named %v %q", p.Given, p.Family)
	}
}

// The population has the documented proportions.
func TestRates(t *testing.T) {
	n := testenv.Size(20_000, 60_000)
	g := people.New(1)
	counts := map[string]int{}
	families := map[string]int{}
	for i := range n {
		p := g.Person(i)
		line := string(p.AppendLine(nil))
		for name, text := range map[string]string{
			"dead": `"deceasedDateTime"`, "history": `"history"`, "merged": `"supersededBy"`, "withdrawn": `"invalidated"`,
			"restricted": `"code":"R"`, "very": `"code":"V"`, "twin": `"multipleBirthInteger"`, "temp": `"use":"temp"`,
			"email": `"system":"email"`, "nominated": "NominatedPharmacy",
		} {
			if strings.Contains(line, text) {
				counts[name]++
			}
		}
		families[p.Family]++
		if p.BirthDate > "2007-12-31" {
			counts["child"]++
		}
	}
	for name, per10000 := range map[string][2]int{
		"dead": {300, 1500}, "history": {3000, 5500}, "merged": {2, 12}, "withdrawn": {1, 9}, "restricted": {3, 15},
		"very": {1, 6}, "twin": {20, 200}, "temp": {40, 400}, "email": {2500, 7500}, "nominated": {3000, 5000}, "child": {1200, 3000},
	} {
		if got := counts[name] * 10_000 / n; got < per10000[0] || got > per10000[1] {
			t.Errorf("%s: %d of 10,000, want between %d and %d", name, got, per10000[0], per10000[1])
		}
	}
	if smiths := families["Smith"] * 10_000 / n; smiths < 50 || smiths > 250 {
		t.Errorf("%d Smiths of 10,000", smiths)
	}
	if len(families) < 1000 {
		t.Errorf("only %d family names", len(families))
	}
}

func TestHouseholdsShare(t *testing.T) {
	g := people.New(2)
	shared := 0
	for i := 0; i < 4000; i += 4 {
		if g.Person(i).Postcode == g.Person(i+1).Postcode {
			shared++
		}
	}
	if shared < 500 || shared > 950 {
		t.Errorf("%d of 1,000 first pairs live together", shared)
	}
}

func TestAdult(t *testing.T) {
	g := people.New(5)
	for i := range 3000 {
		n := g.Number(i)
		p := g.Adult(n)
		check(t, p)
		if p.Number != n || p.PDS != nil || p.BirthDate > "2005-12-31" || strings.Contains(string(p.Resource), "deceased") ||
			!strings.Contains(string(p.Resource), `"code":"U"`) || !p.Live {
			t.Fatalf("no plain adult: %s", p.AppendLine(nil))
		}
	}
}

func BenchmarkPerson(b *testing.B) {
	g := people.New(1)
	b.ReportAllocs()
	size := 0
	for i := range b.N {
		size += len(g.Person(i).Resource)
	}
	b.ReportMetric(float64(size)/float64(b.N), "bytes/person")
}
