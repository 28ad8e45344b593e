package bench

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"vertebra/bench/call"
	"vertebra/bench/drive"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
)

// generatorOf connects a load to a fake node.
func generatorOf(t *testing.T, mix string, clients int) (*fakeNode, *LoadGenerator, *outcome.Recorder) {
	t.Helper()
	s := Settings{Patients: 200, Seed: 7}
	node, target := startNode(t, s)
	m, err := LookupMix(mix)
	if err != nil {
		t.Fatal(err)
	}
	r := outcome.NewRecorder(time.Now())
	c, err := NewLoadGenerator([]Target{target}, LoadSettings{Mix: m, Protocol: HTTP, Clients: clients, People: s.Patients, Seed: s.Seed, Nonce: 1}, r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return node, c, r
}

// once has the first client carry out one operation.
func (c *LoadGenerator) once(t *testing.T) {
	t.Helper()
	m := c.clients[0]
	if err := m.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	err := m.Send(t.Context())
	m.Record(time.Now(), time.Millisecond, err)
}

func TestGeneratorCountsRightAndWrong(t *testing.T) {
	node, c, r := generatorOf(t, "reads", 2)
	if _, err := drive.Run(t.Context(), c.Clients(), drive.Pacing{}, 20*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	o := r.End()[0]
	if o.Name != opRead || o.Kind != outcome.KindRead || o.Count < 2 || o.Wrong() != 0 || o.Latency.Count() != o.Count {
		t.Errorf("%s (%s): %d right, %v wrong", o.Name, o.Kind, o.Count, o.Errors)
	}
	node.mu.Lock()
	node.read = func(string) (int, string) {
		return http.StatusServiceUnavailable, `{"resourceType":"OperationOutcome","issue":[{"details":{"coding":[{"code":"BUSY"}]}}]}`
	}
	node.mu.Unlock()
	c.once(t)
	if o := r.End()[0]; o.Count != 0 || o.Errors["HTTP 503 BUSY"] != 1 {
		t.Errorf("%d right, %v wrong", o.Count, o.Errors)
	}
}

// TOO_MANY_MATCHES is correct, but is counted separately because it is faster.
func TestGeneratorCountsTooManyApart(t *testing.T) {
	node, c, r := generatorOf(t, "trace-year", 1)
	node.search = func([]*fakePerson) (int, string) {
		return http.StatusOK, `{"resourceType":"OperationOutcome","issue":[{"details":{"coding":[{"code":"TOO_MANY_MATCHES"}]}}]}`
	}
	c.once(t)
	if o := r.End()[0]; o.Count != 1 || o.TooMany != 1 || o.Wrong() != 0 {
		t.Errorf("%d right, %d of them too many, %v wrong", o.Count, o.TooMany, o.Errors)
	}
}

// A read that misses an acknowledged write is stale, unless MaxAge allows it.
func TestGeneratorObservesStaleness(t *testing.T) {
	_, c, r := generatorOf(t, "reads", 1)
	long := time.Now().Add(-3 * time.Second).UnixNano()
	for i := range c.acknowledged {
		c.acknowledged[i].version.Store(2) // the node has version 1
		c.acknowledged[i].at.Store(long)
	}
	m := c.clients[0]
	stale := func(version uint64, maxAge time.Duration) outcome.Operation {
		m.target.MaxAge = maxAge
		if err := m.Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.sent = time.Unix(0, long).Add(3 * time.Second)
		responses, err := m.now.send(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		responses[0].version, responses[0].age = version, call.NoAge
		m.responses = responses
		m.Record(time.Now(), time.Millisecond, nil)
		return r.End()[0]
	}
	if o := stale(1, 0); o.Stale != 1 || o.Errors[faultStale] != 1 {
		t.Errorf("linearizable, older: %d stale, %v", o.Stale, o.Errors)
	}
	if o := stale(2, 0); o.Stale != 0 || o.Wrong() != 0 || o.Age != nil {
		t.Errorf("linearizable, current: %d stale, %v", o.Stale, o.Errors)
	}
	if o := stale(1, 5*time.Second); o.Stale != 0 || o.Count != 1 || o.Age.At(50) < 2*time.Second {
		t.Errorf("within five seconds, three old: %d stale, %d right", o.Stale, o.Count)
	}
	if o := stale(1, 2*time.Second); o.Stale != 1 {
		t.Errorf("within two seconds, three old: %d stale", o.Stale)
	}
}

// The spine day's shares are of 10,000, and every operation of every mix is known.
func TestMixes(t *testing.T) {
	known := operations()
	for _, m := range Mixes() {
		total := 0
		for _, s := range m.Shares {
			total += s.Weight
			if known[s.Operation] == nil || s.Weight <= 0 {
				t.Errorf("%s: %s with weight %d", m.Name, s.Operation, s.Weight)
			}
		}
		if m.Name == SpineDay && total != 10_000 {
			t.Errorf("the spine day's shares are of %d", total)
		}
	}
	var unknown *UnknownMixError
	if _, err := LookupMix("nothing"); !errors.As(err, &unknown) || !strings.Contains(err.Error(), SpineDay) {
		t.Errorf("an unknown mix: %v", err)
	}
	if m, err := LookupMix("trace-exact"); err != nil || len(m.Shares) != 1 {
		t.Errorf("an operation alone: %v", err)
	}
}

// Clients update disjoint patients, searches avoid those patients, and the distribution is skewed.
func TestGeneratorDrawsPeople(t *testing.T) {
	_, c, _ := generatorOf(t, "compare-and-set", 5)
	owner, asked, draws := map[int]int{}, map[int]int{}, 0
	for range 400 {
		for i, m := range c.clients {
			place := m.place()
			asked[place]++
			draws++
			mine := m.ownedIndex(forUpdates)
			if before, ok := owner[mine]; ok && before != i || mine%blockSize != 0 || mine >= 200 {
				t.Fatalf("%d is changed by %d and %d", mine, before, i)
			}
			owner[mine] = i
		}
	}
	most := 0
	for _, n := range asked {
		most = max(most, n)
	}
	if most < draws/100 || most > draws/20 {
		t.Errorf("of 200 people the busiest is asked for %d times in %d", most, draws)
	}
}

// The same seed asks for the same people in the same order.
func TestGeneratorIsRepeatable(t *testing.T) {
	_, one, _ := generatorOf(t, "traces", 2)
	_, again, _ := generatorOf(t, "traces", 2)
	for range 50 {
		if a, b := one.clients[1].place(), again.clients[1].place(); a != b {
			t.Fatalf("%d and %d", a, b)
		}
	}
}

func TestTooFewPeopleToChange(t *testing.T) {
	m, err := LookupMix("compare-and-set")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := NewLoadGenerator([]Target{{}}, LoadSettings{Mix: m, Protocol: HTTP, Clients: 64, People: 100}, outcome.NewRecorder(time.Now())); err == nil {
		t.Error("64 clients share 25 people")
	}
}

// Each run must load new patients, because reloading an existing one is almost free.
func TestEachRunLoadsOthers(t *testing.T) {
	const runs, each = 20, 50
	seen := map[int]int{}
	for run := range runs {
		c := &LoadGenerator{settings: LoadSettings{Nonce: uint64(run) * 1_000_003_000_007}, people: newPopulation(Settings{Seed: 1, Patients: 200})}
		for range each {
			place := c.nextLoaded()
			if place < 200 || place >= people.MaxPeople {
				t.Fatalf("place %d", place)
			}
			if other, ok := seen[place]; ok {
				t.Fatalf("runs %d and %d load the same person", other, run)
			}
			seen[place] = run
		}
	}
}
