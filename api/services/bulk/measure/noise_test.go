package measure

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tidwall/gjson"
)

// survey is a clinical audit of many alike practices.
type survey struct {
	// initial is the filter of the initial population, and secret the key of the noise.
	initial, secret string
	// Each practice has patients in both the initial population and the denominator, and cases in the numerator.
	patients, cases int
}

const surveyedPractices = 500

// run returns each listed practice's reported counts. The first patients of a practice are the same in every survey.
func (s survey) run(t *testing.T) map[string][]int64 { return s.runWith(t, func(*Tally) {}) }

// runWith is like run, but lets change alter the tally before it is reported.
func (s survey) runWith(t *testing.T, change func(*Tally)) map[string][]int64 {
	g := stratified
	g.Populations[Initial].Include = []string{s.initial}
	tally := NewTally([]Group{g})
	for practice := range uint64(surveyedPractices) {
		hashes := rand.New(rand.NewPCG(practice, 0))
		for i := range s.patients {
			member := Fingerprint{Member: hashes.Uint64(), Records: hashes.Uint32()}
			tally.Add(fmt.Sprint("A", practice), 0, Initial, member)
			tally.Add(fmt.Sprint("A", practice), 0, Denominator, member)
			if i < s.cases {
				tally.Add(fmt.Sprint("A", practice), 0, Numerator, member)
			}
		}
	}
	change(tally)
	checkRoundTrip(t, tally)
	var out bytes.Buffer
	if err := (Report{Tally: tally, Secret: []byte(s.secret)}).Write(&out); err != nil {
		t.Fatal(err)
	}
	reported := map[string][]int64{}
	for _, stratum := range gjson.GetBytes(out.Bytes(), "entry.0.resource.group.0.stratifier.0.stratum").Array() {
		practice := stratum.Get("value.text").Str
		for _, count := range stratum.Get("population.#.count").Array() {
			reported[practice] = append(reported[practice], count.Int())
		}
	}
	return reported
}

// Two reports differ by one patient in each practice, whose numerator is at the edge of its rounding. Every result of
// comparing them must be common both when that patient has the diagnosis and when they do not.
func TestADifferenceProvesNothingAboutOnePatient(t *testing.T) {
	for name, c := range map[string]struct {
		cases  int
		filter string
	}{
		"other criteria":                 {7, "Patient?age=ge40"},
		"a patient who has joined since": {7, "Patient?age=ge41"},
		"no other case":                  {0, "Patient?age=ge40"},
	} {
		without := survey{"Patient?age=ge41", "key", 20, c.cases}.run(t)
		for diagnosed := range 2 {
			differ := 0
			for practice, with := range (survey{c.filter, "key", 21, c.cases + diagnosed}).run(t) {
				if with[Numerator] != without[practice][Numerator] {
					differ++
				}
			}
			if share := float64(differ) / surveyedPractices; share < 0.35 || share > 0.65 {
				t.Errorf("%s: %.2f of the numerators differ when the patient has %d diagnoses", name, share, diagnosed)
			}
		}
	}
}

func TestNoiseRepeatsOnlyForTheSameAudit(t *testing.T) {
	first := survey{"Patient?age=ge41", "key", 12, 7}
	report := first.run(t)
	for again, same := range map[survey]bool{
		first: true, {"Patient?age=ge41", "other key", 12, 7}: false, {"Patient?age=gt40", "key", 12, 7}: false,
	} {
		if got := maps.EqualFunc(again.run(t), report, slices.Equal); got != same {
			t.Errorf("%+v gives the same report: %t", again, got)
		}
	}
}

func TestNoisyCountsAreNestedAndNearTheTruth(t *testing.T) {
	for _, n := range []int{1, 2, 3, 8, 12, 13} {
		reported := survey{"Patient", "key", n, n}.run(t)
		if mayBeOmitted := n <= maxNoise; mayBeOmitted != (len(reported) < surveyedPractices) {
			t.Errorf("%d of the practices with %d patients are listed", len(reported), n)
		}
		for _, got := range reported {
			nested := slices.IsSortedFunc(got, func(a, b int64) int { return int(b - a) })
			near := got[0] <= int64(round(uint32(n+maxNoise))) && got[len(got)-1] >= int64(round(uint32(max(0, n-maxNoise))))
			if !nested || !near {
				t.Fatalf("%d patients in every population are reported as %v", n, got)
			}
		}
	}
}

// After a change to one patient, the counts of many practices must move both ways, whatever that change was.
func TestAChangedCountDoesNotLocateTheChange(t *testing.T) {
	s := survey{"Patient", "key", 22, 12}
	before := s.run(t)
	for name, change := range map[string]func(*Tally){
		"a record changes": func(t *Tally) { t.rows["A0"][0].records++ },
		"a patient joins":  func(t *Tally) { t.Add("A0", 0, Initial, Fingerprint{Member: 1}) },
	} {
		after := s.runWith(t, change)
		for _, population := range []int{Initial, Numerator} {
			moves := map[int64]int{}
			for practice, counts := range after {
				moves[counts[population]-before[practice][population]]++
			}
			if moves[-5] < surveyedPractices/20 || moves[5] < surveyedPractices/20 {
				t.Errorf("%s: population %d moves by %v", name, population, moves)
			}
		}
	}
}

// Practices with the same true count must keep different averages, however often records change.
func TestRepeatsDoNotAverageTheNoiseAway(t *testing.T) {
	seeds := newNoise([]byte("key"), Period{}, stratified)
	const repeats, truth = 300, 50
	errors := map[int]int{}
	for practice := range uint64(60) {
		c := cell{counts: counts{2 * truth, 2 * truth, truth}, members: practice}
		sum := 0.0
		for records := range uint32(repeats) {
			sum += float64(seeds.apply(c, cell{records: records})[Numerator])
		}
		errors[int(math.Round(sum/repeats))-truth]++
	}
	if errors[-1] < 10 || errors[1] < 10 {
		t.Errorf("the averages differ from the truth by %v", errors)
	}
}
