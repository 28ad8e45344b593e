package measure

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
)

var stratified = Group{Stratifier: `{"text":"practice"}`}

// reportOf returns the groups of a report, which must be valid FHIR.
func reportOf(t *testing.T, tally *Tally) gjson.Result {
	t.Helper()
	var out bytes.Buffer
	if err := (Report{ID: "1", Measure: "urn:measure", Tally: tally}).Write(&out); err != nil {
		t.Fatal(err)
	}
	if err := validate.JSON(schema.R4, out.Bytes()); err != nil {
		t.Fatalf("%v: %s", err, &out)
	}
	return gjson.GetBytes(out.Bytes(), "entry.0.resource.group")
}

// figures returns the counts of a group or stratum, followed by its score or by the reason for a missing numerator.
func figures(v gjson.Result) string {
	return v.Get("population.#.count").Raw + v.Get("measureScore.value").Raw +
		v.Get("population.2._count.extension.0.valueCode").Str
}

func TestSmallNumbersAreProtected(t *testing.T) {
	for c, want := range map[counts]string{
		{1, 0, 0}: "[5,0,0]", {2, 1, 0}: "[5,5]masked", {7, 7, 7}: "[5,5]masked", {8, 8, 0}: "[10,10,0]0",
		{13, 12, 1}: "[15,10,5]0.5", {22, 18, 17}: "[20,20,15]0.75", {90_000_003, 8, 8}: "[90000005,10,10]1",
	} {
		g := reportOf(t, &Tally{[]Group{stratified}, map[string][]cell{"A1": {{counts: c}}}}).Get("0")
		if total, stratum := figures(g), figures(g.Get("stratifier.0.stratum.0")); total != want || stratum != want {
			t.Errorf("%v: got %s and %s, want %s", c, total, stratum, want)
		}
	}
}

func TestTotalsAndStrata(t *testing.T) {
	tally := NewTally([]Group{stratified, {}, stratified})
	for _, practice := range []string{"C1", "", "A1"} {
		tally.Add(practice, 0, Initial, Fingerprint{})
		tally.Add(practice+"0", 1, Initial, Fingerprint{})
	}
	groups := reportOf(t, tally)
	for path, want := range map[string]string{
		"#.population.0.count": "[5,5,0]", "0.stratifier.0.stratum.#.value.text": `["A1","C1","none"]`,
		"1.stratifier": "", "2.stratifier.0.stratum": "",
	} {
		if got := groups.Get(path).Raw; got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}

func checkRoundTrip(t *testing.T, tally *Tally) {
	t.Helper()
	var stored bytes.Buffer
	for line := range tally.Lines() {
		stored.Write(append(line, '\n'))
	}
	if again, err := ReadTally(&stored, tally.groups); !reflect.DeepEqual(again, tally) {
		t.Errorf("the tally changed in storage: %v", err)
	}
}

// largestWrite records the size of the largest write.
type largestWrite int

func (w *largestWrite) Write(b []byte) (int, error) {
	*w = max(*w, largestWrite(len(b)))
	return len(b), nil
}

func TestFullTally(t *testing.T) {
	tally, rng := NewTally([]Group{stratified, {}}), rand.New(rand.NewPCG(1, 2))
	for i := range maxPractices {
		sizes := counts{rng.Uint32N(4500), rng.Uint32N(100), rng.Uint32N(10)}
		tally.row(fmt.Sprint("A", i))[0] = cell{sizes, rng.Uint32(), rng.Uint64()}
	}
	var none Fingerprint
	if !tally.Add("", 0, Initial, none) || !tally.Add("A1", 0, Initial, none) || !tally.Add("B1", 1, Initial, none) {
		t.Error("a full tally rejects a patient who adds no practice")
	}
	if tally.Add("B1", 0, Initial, Fingerprint{}) {
		t.Error("a full tally accepts another practice")
	}
	checkRoundTrip(t, tally)
	var largest largestWrite
	if err := (Report{Tally: tally}).Write(&largest); err != nil || largest > 64<<10 {
		t.Errorf("the report is not streamed: a write of %d bytes, %v", largest, err)
	}
}

func FuzzReadTally(f *testing.F) {
	for _, text := range []string{"A1 3 2 1\nnone 1 0 0\n", "A1 3 2 1", "A1 3 2\n", "A1 3 2 -1\n", "A1 3 2 1 / 77\n"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if tally, err := ReadTally(strings.NewReader(text), []Group{stratified}); err == nil {
			checkRoundTrip(t, tally)
		}
	})
}
