package api_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/storage/record"
)

var (
	measuredPeople        = flag.Int("people", 1000, "how many people the measurements of deaths and of the batch trace load")
	measuredRegistrations = flag.Int("registrations", 200, "how many deaths TestDeathsMeasured registers")
	measuredRows          = flag.Int("rows", 2000, "how many rows TestBatchTraceMeasured sends")
)

// populated is a node with made-up people.
func populated(t *testing.T) (*spine, *people.Generator) {
	s, g := newSpine(t), people.New(29)
	const loaders = 128
	var loading sync.WaitGroup
	for first := range loaders {
		loading.Go(func() {
			for i := first; i < *measuredPeople; i += loaders {
				s.load(string(g.Person(i).AppendLine(nil)))
			}
		})
	}
	loading.Wait()
	return s, g
}

func detailsOf(p people.Person) details {
	return details{string(p.Number), p.Family, strings.Join(p.Given, " "), p.Gender, p.BirthDate, p.Postcode}
}

// mistyped has a letter too few, too many or another one, or two neighbours exchanged.
func mistyped(dice *rand.Rand, name string) string {
	letters := []rune(name)
	at, other := dice.IntN(len(letters)), rune('a'+dice.IntN(26))
	switch kind := dice.IntN(4); {
	case kind == 0 && len(letters) > 2:
		letters = slices.Delete(letters, at, at+1)
	case kind == 1:
		letters = slices.Insert(letters, at, other)
	case kind == 2 && at > 0:
		letters[at-1], letters[at] = letters[at], letters[at-1]
	default:
		letters[at] = other
	}
	return string(letters)
}

func quantile(times []time.Duration, q float64) time.Duration {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[int(q*float64(len(times)-1))].Round(10 * time.Microsecond)
}

// TestDeathsMeasured registers deaths with the mistakes that registrars make, and prints a line for each kind. The first five kinds
// are the usual mix. The others come on top of it, and have two difficulties at once or no right answer. A wrong match in the mix
// fails the test.
func TestDeathsMeasured(t *testing.T) {
	s, g := populated(t)
	dice := rand.New(rand.NewPCG(29, 0))
	typo := func(d *details, _ people.Person) {
		if dice.IntN(2) == 0 {
			d.family = mistyped(dice, d.family)
		} else {
			d.given = mistyped(dice, strings.Fields(d.given)[0])
		}
	}
	swapped := func(d *details, _ people.Person) { d.birth = d.birth[:5] + d.birth[8:] + d.birth[4:7] }
	moved := func(d *details, p people.Person) {
		if d.postcode = gjson.GetBytes(p.PDS, "history.address.0.postalCode").Str; d.postcode == "" { // one that the record never had
			d.postcode = g.Person(dice.IntN(*measuredPeople)).Postcode
		}
	}
	right := func(*details, people.Person) {}
	order, stranger := dice.Perm(*measuredPeople), *measuredPeople
	registration := 0
	for i, kind := range []struct {
		name     string
		percent  int
		numbered bool
		mistake  func(*details, people.Person)
	}{
		{"no mistake", 70, true, right}, {"a typo in a name", 10, true, typo}, {"day and month swapped", 5, true, swapped}, {"an old address", 5, true, moved},
		{"no number", 10, false, right},
		{"no number, a typo", 10, false, typo}, {"no number, swapped", 5, false, swapped}, {"no number, an old address", 5, false, moved}, {"not registered here", 10, false, right},
	} {
		var times []time.Duration
		matched, wrong := 0, 0
		for len(times) < *measuredRegistrations*kind.percent/100 && len(order) > 0 {
			p := g.Person(order[0])
			if order, stranger = order[1:], stranger+1; kind.name == "not registered here" {
				p = g.Person(stranger)
			}
			d := detailsOf(p)
			if !p.Live || d.birth > "2020" || gjson.GetBytes(p.Resource, "deceasedDateTime").Exists() ||
				strings.Contains(kind.name, "swapped") && (d.birth[8:] > "12" || d.birth[8:] == d.birth[5:7]) {
				continue
			}
			if kind.mistake(&d, p); !kind.numbered {
				d.number = ""
			}
			registration++
			began := time.Now()
			status := s.expect(s.register(registration, "", "2024-05-02", d), 201).Get("status").Str
			if times = append(times, time.Since(began)); status == "matched" {
				if matched++; s.registration(registration).Get("nhsNumber").Str != string(p.Number) {
					matched, wrong = matched-1, wrong+1
				}
			}
		}
		t.Logf("%-26s %6d sent, %6d matched at once, %d wrongly, %5d left for people; to the record p50 %v, p99 %v",
			kind.name, len(times), matched, wrong, len(times)-matched-wrong, quantile(times, 0.5), quantile(times, 0.99))
		if left := len(times) - matched - wrong; i < 5 && (wrong > 0 || matched == 0) || kind.numbered && left > len(times)/1000 {
			t.Errorf("%s: %d wrong, %d left", kind.name, wrong, left)
		}
	}
}

// TestBatchTraceMeasured traces a file by numbers and one by misspelt names, while a client reads people. It prints the rate, the
// reads' p99 beside that of an idle node, and the most that the live heap has grown by.
func TestBatchTraceMeasured(t *testing.T) {
	s, g := populated(t)
	s.openMailboxes()
	dice := rand.New(rand.NewPCG(29, 1))
	live := func() uint64 {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	// watch reads a person every few milliseconds until done, which is asked now and then.
	watch := func(done func(reads int) bool) (p99 time.Duration, heap uint64) {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		var times []time.Duration
		for ; len(times)%20 != 19 || !done(len(times)); <-tick.C {
			path := pds + "/Patient/" + string(g.Number(dice.IntN(*measuredPeople)))
			began := time.Now()
			s.ask("user:clinician", "GET", path, "")
			times, heap = append(times, time.Since(began)), max(heap, live())
		}
		return quantile(times, 0.99), heap
	}
	idle, _ := watch(func(reads int) bool { return reads >= min(*measuredRows/20, 4000) })
	for _, by := range []string{"number", "misspelt name"} {
		rows := make([]string, *measuredRows)
		for i := range rows {
			d := detailsOf(g.Person(i % *measuredPeople))
			if by != "number" {
				d.number, d.family = "", mistyped(dice, d.family)
			}
			rows[i] = fmt.Sprintf("%d,%s,%s,%s,,%d,%s,,,,,,,,%s", i, d.number, d.family, strings.Fields(d.given)[0], len(d.gender)/2-1, strings.ReplaceAll(d.birth, "-", ""), d.postcode)
		}
		s.sendTrace(traceFile(rows...))
		began := time.Now()
		runtime.GC()
		before := live()
		busy, heap := watch(func(int) bool {
			return len(s.inbox()) > 0 || time.Since(began) > 2*time.Minute+time.Duration(*measuredRows)*5*time.Millisecond
		})
		took := time.Since(began)
		reply, chunks := s.traceReply()
		found, wrong := 0, 0
		for i, line := range strings.Split(strings.TrimSpace(reply), "\n")[1:] {
			fields := strings.Split(line, ",")
			if p, number := g.Person(i%*measuredPeople), fields[len(fields)-8]; number != "" && p.Live {
				if found++; number != string(p.Number) {
					wrong++
				}
			}
		}
		grown := (max(heap, before) - before) >> 20
		t.Logf("by %s: %d rows, %d found, %d wrongly; %.0f rows/s; reads p99 %v, idle %v; the heap grew by %d MiB; %d MiB in %d chunks",
			by, *measuredRows, found, wrong, float64(*measuredRows)/took.Seconds(), busy, idle, grown, len(reply)>>20, chunks)
		if strings.Count(reply, "\n") != *measuredRows+1 || found < *measuredRows*2/3 || wrong > *measuredRows/10_000 || grown > 256 {
			t.Errorf("by %s: %d lines, %d found, %d wrongly, %d MiB", by, strings.Count(reply, "\n"), found, wrong, grown)
		}
	}
	s.await("the parts to go", func() bool {
		view, err := s.View(t.Context(), "trace/CLINIC", cluster.Freshness{})
		if err != nil {
			t.Fatal(err)
		}
		defer view.Close()
		for range view.Scan("trace/CLINIC", record.TraceParts) {
			return false
		}
		return true
	})
}
