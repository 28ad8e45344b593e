package engine

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"vertebra/index"
)

// people is how many documents the search benchmarks look through.
var people = flag.Int("people", 50_000, "documents in the index of the benchmarks")

// patientGenerator generates synthetic patients with a realistically skewed distribution of names.
type patientGenerator struct {
	random   *rand.Rand
	zipf     *rand.Zipf
	families []string
	givens   []string
}

func newPatientGenerator() *patientGenerator {
	r := rand.New(rand.NewPCG(1, 2))
	c := &patientGenerator{random: r, zipf: rand.NewZipf(r, 1.2, 40, 19_999)}
	for range 20_000 {
		c.families = append(c.families, c.word(5, 9))
	}
	c.families[0], c.families[1] = "smith", "smythe"
	for range 20_000 {
		c.givens = append(c.givens, c.word(4, 8))
	}
	return c
}

// word returns a pronounceable word.
func (c *patientGenerator) word(least, most int) string {
	letters := []string{"bdfghjklmnprstvw", "aeiouaei"}
	n := least + c.random.IntN(most-least+1)
	w := make([]byte, n)
	for i := range w {
		from := letters[i%2]
		w[i] = from[c.random.IntN(len(from))]
	}
	return string(w)
}

func (c *patientGenerator) date() string {
	return fmt.Sprintf("%04d%02d%02d", 1930+c.random.IntN(94), 1+c.random.IntN(12), 1+c.random.IntN(28))
}

// person returns a document with only the fields that a fuzzy trace needs.
func (c *patientGenerator) person() index.Document {
	name := c.families[c.zipf.Uint64()]
	d := index.Document(nil).With(family, name).With(birth, c.date())
	for range 1 + c.random.IntN(2) {
		d = d.With(given, c.givens[c.zipf.Uint64()])
	}
	if c.random.IntN(5) == 0 {
		d = d.With(past, c.families[c.zipf.Uint64()])
	}
	for _, code := range index.PhoneticCodes(name) {
		d = d.With(sound, code)
	}
	return d.With(postcode, fmt.Sprintf("%s%d%d%s", c.word(2, 2), 1+c.random.IntN(30), c.random.IntN(10), c.word(2, 2)))
}

func (c *patientGenerator) fill(b testing.TB, e *Engine, from, to int) {
	for i := from; i < to; i++ {
		if i%1000 == 0 {
			waitUntil(b, func() bool { return e.Lag().Queued < 30_000 })
		}
		feed(b, e, entry{Shard: uint16(1 + i%4), Index: uint64(i + 1), ID: fmt.Sprintf("%010d", i), Profile: 1, Document: c.person()})
	}
	if err := e.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

func openBench(b *testing.B) *Engine {
	e, err := Open(Options{Dir: b.TempDir(), Profiles: []*index.Profile{person()}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { e.Close() })
	return e
}

// BenchmarkIndexing indexes b.N documents, including merges, and reports documents per CPU second.
func BenchmarkIndexing(b *testing.B) {
	e, c := openBench(b), newPatientGenerator()
	b.ReportAllocs()
	cpu := cpuSeconds()
	b.ResetTimer()
	c.fill(b, e, 0, b.N)
	b.StopTimer()
	b.ReportMetric(float64(b.N)/(cpuSeconds()-cpu), "docs/cpu-s")
	m := e.Metrics()
	b.ReportMetric(float64(m.Segments), "segments")
	b.ReportMetric(float64(m.DiskBytes)/float64(b.N), "disk-B/doc")
	reportMemory(b, e)
}

// reportMemory reports the process's memory while e is still in use.
func reportMemory(b *testing.B, e *Engine) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "heap-MB")
	runtime.KeepAlive(e)
}

func BenchmarkCandidates(b *testing.B) {
	e, c := openBench(b), newPatientGenerator()
	c.fill(b, e, 0, *people)
	fmt.Fprint(os.Stderr, e.Metrics())
	date := func() string { return c.date() }
	name := func() string { return c.families[c.zipf.Uint64()] }
	for _, bench := range []struct {
		name string
		all  func() []index.Criterion
	}{
		{"exact name and birth date", func() []index.Criterion {
			return []index.Criterion{is(family, name()), is(birth, date())}
		}},
		{"sound and birth date", func() []index.Criterion {
			return []index.Criterion{is(sound, index.PhoneticCodes(name())...), is(birth, date())}
		}},
		{"wildcard and year", func() []index.Criterion {
			year := date()[:4]
			return []index.Criterion{{Fields: []index.Field{family}, Op: index.Wildcard, Values: []string{"sm*t*"}}, {Fields: []index.Field{birth}, Op: index.Range, Values: []string{year + "0101", year + "1231"}}}
		}},
		{"prefix and date range", func() []index.Criterion {
			return []index.Criterion{{Fields: []index.Field{family}, Op: index.Prefix, Values: []string{name()[:3]}}, {Fields: []index.Field{birth}, Op: index.Range, Values: []string{"19700310", "19720420"}}}
		}},
		{"sounds of both names, either order", func() []index.Criterion {
			codes := index.PhoneticCodes(name())
			return []index.Criterion{{Fields: []index.Field{sound, family}, Op: index.Equal, Values: codes}, is(given, c.givens[c.zipf.Uint64()]), is(birth, date())}
		}},
	} {
		b.Run(bench.name, func(b *testing.B) {
			b.ReportAllocs()
			found := 0
			for b.Loop() {
				q := &index.Query{Profile: e.profiles[1], Any: [][]index.Criterion{bench.all()}}
				err := candidates(b.Context(), e, q, []uint16{1, 2, 3, 4}, func(uint16, string) bool { found++; return true })
				if err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(found)/float64(b.N), "candidates/op")
		})
	}
}
