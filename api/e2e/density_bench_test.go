//go:build unix

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api/services/prescriptions"
)

// These benchmarks compare a request about a small group with the same request about a very large one:
//
//	go test ./api/e2e -run '^$' -bench Dense -benchtime 20x

func processCPU(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// benchmarkRequest reports the CPU time of the whole process for the first request, and for each later one. It first
// waits for indexing and compaction to subside.
// If set, change runs before each later request, and its time does not count.
func (s *spine) benchmarkRequest(b *testing.B, name string, change, request func()) {
	b.Run(name, func(b *testing.B) {
		s.t = b
		since, used := time.Now(), processCPU(b)
		s.await("an idle node", func() bool {
			elapsed, before := time.Since(since), used
			if elapsed < 300*time.Millisecond {
				return false
			}
			since, used = time.Now(), processCPU(b)
			return used-before < elapsed/10
		})
		request()
		warm := processCPU(b)
		var changing time.Duration
		b.ReportAllocs()
		for b.Loop() {
			if change != nil {
				before := processCPU(b)
				b.StopTimer()
				change()
				b.StartTimer()
				changing += processCPU(b) - before
			}
			request()
		}
		b.ReportMetric((processCPU(b)-warm-changing).Seconds()*1000/float64(b.N), "cpu-ms/op")
		b.ReportMetric((warm-used).Seconds()*1000, "first-cpu-ms")
	})
	s.t = b
}

func (s *spine) benchmarkGet(b *testing.B, name, as, path string, values ...string) {
	s.benchmarkList(b, name, nil, as, path, values...)
}

// benchmarkList is like benchmarkGet for a list that changes between the requests.
func (s *spine) benchmarkList(b *testing.B, name string, change func(), as, path string, values ...string) {
	s.benchmarkRequest(b, name, change, func() { s.expect(s.ask(as, "GET", path, ""), 200, values...) })
}

// atSizes runs a benchmark on a new node for each size.
func atSizes(b *testing.B, small, large int, run func(b *testing.B, s *spine, n int)) {
	for _, n := range []int{small, large} {
		b.Run(fmt.Sprint(n), func(b *testing.B) { run(b, newSpine(b), n) })
	}
}

const anyBirthDate = "&birthdate=ge1930-01-01&birthdate=le2020-01-01"

func BenchmarkDensePractice(b *testing.B) {
	atSizes(b, 500, 50_000, func(b *testing.B, s *spine, n int) {
		s.load(details{citizenNumber(n), "Quincey", "Ann", "female", "1984-03-02", "LS1 6AE"}.line("U", mobileOnly, ""))
		change := s.fillPractice(n)
		const issues = qualityPath + "/issues?practice=A83008"
		s.benchmarkList(b, "issues", change, oldGP, issues, "people.#", "100")
		s.benchmarkList(b, "rare-issue", change, oldGP, issues+"&code=placeholder-name", "people.#", "0")
		s.benchmarkList(b, "summary", change, oldGP, qualityPath+"/summary?practice=A83008", "people", fmt.Sprint(n+1))
		s.benchmarkGet(b, "search", oldGP, pds+"/Patient?family=Quincey&general-practitioner=A83008"+anyBirthDate,
			"total", "1")
		change = s.fillWorkList(n, n-100)
		s.benchmarkGet(b, "open-tasks", newGP, gpTasks+ofOwner+"B86016&status=requested", "total", "100")
		s.benchmarkList(b, "all-tasks", change, newGP, gpTasks+ofOwner+"B86016", "total", fmt.Sprint(n))
	})
}

func BenchmarkDenseDeathList(b *testing.B) {
	atSizes(b, 500, 50_000, func(b *testing.B, s *spine, n int) {
		change := s.fillDeathList(n)
		s.benchmarkList(b, "page", change, backOffice, deathsPath, "total", fmt.Sprint(n), "registrations.#", "50")
	})
}

// BenchmarkDensePharmacy measures nominated releases. Each consumes 25 prescriptions, so -benchtime must be a count
// below 40. To drain the large pharmacy, use -bench DensePharmacy/waiting/100000 -benchtime 3999x.
func BenchmarkDensePharmacy(b *testing.B) {
	body := withJSON(prescriptionMessage(b, "release.json"), "parameter.0", "")
	run := func(name string, fill func(s *spine, n int)) {
		b.Run(name, func(b *testing.B) {
			atSizes(b, 1000, 100_000, func(b *testing.B, s *spine, n int) {
				fill(s, n)
				s.benchmarkRequest(b, "release", nil, func() {
					resp := s.ask("user:dispenser", "POST", eps+"/Task/$release",
						withJSON(body, "id", `"`+uuid.NewString()+`"`), "Content-Type", "application/fhir+json")
					s.expect(resp, 200, "parameter.0.resource.total", fmt.Sprint(prescriptions.MaxNominated))
				})
			})
		})
	}
	run("waiting", func(s *spine, n int) { s.fillPharmacy(n, 0, time.Second) })
	run("same-second", func(s *spine, n int) { s.fillPharmacy(n, 0, 0) })
	run("nearly-drained", func(s *spine, n int) { s.fillPharmacy(n, n-1000, time.Second) })
}

// syntheticName returns a distinct name for each i below 10,000.
func syntheticName(i int) string {
	return "A" + strings.NewReplacer("0", "bar", "1", "den", "2", "fil", "3", "gom", "4", "lut", "5", "mas", "6", "nep",
		"7", "rik", "8", "sov", "9", "tum").Replace(fmt.Sprintf("%04d", i*7919%10_000))
}

func BenchmarkDensePostcode(b *testing.B) {
	atSizes(b, 40, 2000, func(b *testing.B, s *spine, n int) {
		s.load(details{citizenNumber(n), "Quincey", "Ann", "female", "2004-03-02", "LS2 9JT"}.plain())
		for i := range n - 1 { // a hall of residence, whose students were born within three years
			birth := time.Date(2003, 1, 1+i%1095, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
			s.load(details{citizenNumber(i), syntheticName(i), syntheticName(i + n), "female", birth, "LS2 9JT"}.plain())
		}
		s.pass(time.Minute)
		const search, day = pds + "/Patient?family=Quincey&address-postalcode=LS29JT", "&birthdate=2004-03-02"
		const fuzzy = "&given=Ann&_fuzzy-match=true"
		s.benchmarkGet(b, "exact-day", oldGP, search+day, "total", "1")
		s.benchmarkGet(b, "fuzzy-day", oldGP, search+fuzzy+day, "total", "1")
		s.benchmarkGet(b, "exact-years", oldGP, search+anyBirthDate, "total", "1")
		s.benchmarkGet(b, "fuzzy-years", oldGP, search+fuzzy+anyBirthDate, "total", "1")
		s.benchmarkRequest(b, "create", nil, func() {
			n++
			s.expect(s.ask(oldGP, "POST", pds+"/Patient", createPatientBody(syntheticName(n), "LS2 9JT")), 201)
		})
	})
}
