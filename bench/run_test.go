package bench

import (
	"context"
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/outcome"
)

func TestEveryWorkloadSucceeds(t *testing.T) {
	s := someSettings()
	node, target := startNode(t, s)
	for _, w := range readWorkloads() {
		t.Run(w.Name, func(t *testing.T) {
			r, err := Run(t.Context(), target, w, s)
			if err != nil {
				t.Fatal(err)
			}
			if r.Wrong() != 0 || r.Operations < int64(s.Clients*w.Batch) || r.Operations%int64(w.Batch) != 0 {
				t.Errorf("%d operations, faults %v", r.Operations, r.Faults)
			}
			if want := 1e6 / float64(r.Operations); math.Abs(r.CPUPerOperation-want) > want/1e6 {
				t.Errorf("CPU %v µs an operation, want %v: a second in all", r.CPUPerOperation, want)
			}
			h, err := hdrhistogram.Decode([]byte(r.Histogram))
			if err != nil || h.TotalCount() != r.Operations/int64(w.Batch) {
				t.Errorf("histogram of %v calls, error %v; %d operations", h.TotalCount(), err, r.Operations)
			}
			if r.Latency.P50 <= 0 || r.Latency.Max < r.Latency.P999 || r.NodeMemory != 2500000 {
				t.Errorf("latency %+v, memory %d", r.Latency, r.NodeMemory)
			}
		})
	}
	if node.anonymous > 0 {
		t.Errorf("%d requests without the token", node.anonymous)
	}
}

// Each kind of failure is counted under its own name.
func TestWrongAnswersAreCounted(t *testing.T) {
	responding := func(status int, body string) func(*fakeNode) {
		return func(n *fakeNode) {
			n.search = func([]*fakePerson) (int, string) { return status, body }
			n.read = func(string) (int, string) { return status, body }
		}
	}
	const tooMany = `{"resourceType":"OperationOutcome","issue":[{"details":{"coding":[{"code":"TOO_MANY_MATCHES"}]}}]}`
	for _, c := range []struct {
		name, workload string
		plant          func(*fakeNode)
		fault          string
	}{
		{"nobody found", "trace-exact", responding(200, `{"resourceType":"Bundle","total":0}`), faultMissing},
		{"others found", "trace-exact", responding(200, `{"resourceType":"Bundle","entry":[{"resource":{"id":"1"}}]}`), faultMissing},
		{"another outcome", "trace-exact", responding(200, `{"resourceType":"OperationOutcome","issue":[{}]}`), faultMissing},
		{"too many", "trace-exact", responding(200, tooMany), ""},
		{"too many for a read", "read-http", responding(200, tooMany), faultOther},
		{"somebody else", "read-http", responding(200, `{"id":"1"}`), faultOther},
		{"no JSON", "read-http", responding(200, ``), faultOther},
		{"failing", "read-http", responding(500, `{}`), "HTTP 500"},
		{"busy", "trace-year", responding(429, `{}`), "HTTP 429"},
		{"gone over gRPC", "read-grpc", func(n *fakeNode) { clear(n.people) }, "gRPC NotFound"},
		{"gone from the locator", "read-locator", func(n *fakeNode) { clear(n.people) }, "gRPC NotFound"},
		{"gone from the stream", "read-stream", func(n *fakeNode) { clear(n.people) }, "HTTP 404"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := someSettings()
			node, target := startNode(t, s)
			c.plant(node)
			w, err := Select([]string{c.workload})
			if err != nil {
				t.Fatal(err)
			}
			r, err := Run(t.Context(), target, w[0], s)
			if err != nil {
				t.Fatal(err)
			}
			if c.fault == "" {
				if r.Wrong() != 0 || r.TooMany == 0 || r.TooMany != r.Operations {
					t.Errorf("%d operations, %d too many, faults %v", r.Operations, r.TooMany, r.Faults)
				}
				return
			}
			kinds := slices.Collect(maps.Keys(r.Faults))
			if !slices.Equal(kinds, []string{c.fault}) || r.Operations != 0 || r.Latency.Max != 0 {
				t.Errorf("faults %v, %d operations, latency %+v, want only %q", r.Faults, r.Operations, r.Latency, c.fault)
			}
		})
	}
}

func TestANodeThatIsNotThereIsAFault(t *testing.T) {
	s := someSettings()
	closed := Target{HTTP: "127.0.0.1:1", GRPC: "127.0.0.1:1"}
	for name, fault := range map[string]string{"read-http": faultNoResponse, "read-grpc": "gRPC Unavailable", "read-stream": "gRPC Unavailable"} {
		w, err := Select([]string{name})
		if err != nil {
			t.Fatal(err)
		}
		r, err := Run(t.Context(), closed, w[0], s)
		if err != nil || r.Faults[fault] == 0 || len(r.Faults) != 1 || r.CPUPerOperation != 0 {
			t.Errorf("%s: %v, faults %v, want %q", name, err, r.Faults, fault)
		}
	}
	err := Check(t.Context(), closed, s)
	if err == nil || strings.Contains(err.Error(), "999") || strings.Contains(err.Error(), "Patient") {
		t.Errorf("Check: %v; want an error without a number", err)
	}
}

func TestCheckKnowsThePeople(t *testing.T) {
	s := someSettings()
	node, target := startNode(t, s)
	if err := Check(t.Context(), target, s); err != nil {
		t.Errorf("these people: %v", err)
	}
	more := s
	more.Patients = 5000
	if err := Check(t.Context(), target, more); !errors.Is(err, ErrPatientsNotLoaded) {
		t.Errorf("more people than there are: %v", err)
	}
	other := s
	other.Seed++
	if err := Check(t.Context(), target, other); !errors.Is(err, ErrPatientsNotLoaded) {
		t.Errorf("people of another seed: %v", err)
	}
	node.read = func(string) (int, string) { return http.StatusServiceUnavailable, "" }
	if err := Check(t.Context(), target, s); err == nil || errors.Is(err, ErrPatientsNotLoaded) || !strings.Contains(err.Error(), "HTTP 503") {
		t.Errorf("a node that is not ready: %v", err)
	}
}

func TestRunEndsWithItsContext(t *testing.T) {
	s := someSettings()
	s.Measure = time.Hour
	node, target := startNode(t, s)
	ctx, cancel := context.WithCancel(t.Context())
	node.read = func(string) (int, string) { cancel(); return http.StatusOK, "{}" }
	if _, err := Run(ctx, target, readWorkloads()[0], s); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
}

// A client's requests do not depend on other workloads or clients.
func TestRequestsAreDeterministic(t *testing.T) {
	s := someSettings()
	read := func(seed uint64, name string, client int) (asked []string) {
		w, err := Select([]string{name})
		if err != nil {
			t.Fatal(err)
		}
		m := oneClient(t, s.Patients, w[0], randomOf(seed, name, client))
		for range 20 {
			o, err := w[0].draw(m, t.Context())
			if err != nil {
				t.Fatal(err)
			}
			asked = append(asked, strings.Join(o.asked.numbers, " ")+o.asked.query.Encode())
		}
		return asked
	}
	for _, w := range readWorkloads() {
		if !slices.Equal(read(1, w.Name, 0), read(1, w.Name, 0)) {
			t.Errorf("%s asks something else the second time", w.Name)
		}
		if slices.Equal(read(1, w.Name, 0), read(1, w.Name, 1)) || slices.Equal(read(1, w.Name, 0), read(2, w.Name, 0)) {
			t.Errorf("%s: another client or seed asks the same", w.Name)
		}
	}
}

func TestNoSuitablePatient(t *testing.T) {
	refused := Workload{Name: "refused", Batch: 1, trace: traceExact}
	m := oneClient(t, 1, refused, randomOf(1, "", 0))
	if _, err := refused.draw(m, t.Context()); err != nil {
		t.Fatalf("one person: %v", err)
	}
	refused.trace = traceNobody
	if _, err := refused.draw(m, t.Context()); !errors.Is(err, errNoSuitablePatient) {
		t.Errorf("error %v", err)
	}
}

// oneClient returns an unconnected client for generating requests.
func oneClient(t *testing.T, people int, w Workload, rng *rand.Rand) *loadClient {
	s := LoadSettings{Mix: Mix{Shares: []Share{{w.Name, 1}}}, Protocol: w.Protocol, Batch: w.Batch, Clients: 1, People: people, Seed: someSettings().Seed, Uniform: true}
	m := newLoadGenerator([]Target{{}}, s, outcome.NewRecorder(time.Now()), []operationFunc{w.draw}).clients[0]
	m.rng = rng
	t.Cleanup(m.close)
	return m
}

func TestPartitionsAreDisjoint(t *testing.T) {
	s := someSettings()
	s.Patients = 11
	total := 0
	owner := map[string]int{}
	for part := range 3 {
		p := newPopulation(s).of(part, 3)
		total += p.size()
		random := randomOf(1, "", part)
		for range 200 {
			person, err := p.any(random)
			if err != nil {
				t.Fatal(err)
			}
			if other, seen := owner[string(person.Number)]; seen && other != part {
				t.Fatalf("parts %d and %d share somebody", other, part)
			}
			owner[string(person.Number)] = part
		}
	}
	if total != s.Patients {
		t.Errorf("the parts have %d people of %d", total, s.Patients)
	}
}

// Each client sends at least one request before the measurement starts.
func TestTheWarmUpIsNotCounted(t *testing.T) {
	s := someSettings()
	node, target := startNode(t, s)
	r, err := Run(t.Context(), target, readWorkloads()[0], s)
	if err != nil {
		t.Fatal(err)
	}
	if asked := int64(len(node.requests)); asked < r.Operations+int64(s.Clients) {
		t.Errorf("%d operations counted of %d that were asked", r.Operations, asked)
	}
}

func TestMissingResultIsAFault(t *testing.T) {
	response := &vertebrav1.StreamResponse{Results: []*vertebrav1.Result{{Result: &vertebrav1.Result_Held{Held: heldOf([]byte(`{"id":"1"}`))}}}}
	recorder := outcome.NewRecorder(time.Now())
	q := readRequest{numbers: []string{"1", "2"}}
	m := &loadClient{load: &LoadGenerator{}, counter: recorder.Counter("read", outcome.KindRead, ""), now: readOperation(nil, q), responses: responsesOf(response, 2)}
	m.Record(time.Now(), time.Millisecond, nil)
	if o := recorder.End()[0]; o.Count != 1 || o.Errors[faultNoResponse] != 1 || o.Latency.Count() != 0 {
		t.Errorf("%d right, faults %v, %d latencies", o.Count, o.Errors, o.Latency.Count())
	}
}

// As over HTTP, gRPC reads send max-age and record the response's age and version.
func TestReadsOverGRPCAskForTheirAge(t *testing.T) {
	s := someSettings()
	node, target := startNode(t, s)
	target.MaxAge = 5 * time.Second
	session, err := newSession(target, GRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer session.close()
	person, err := newPopulation(s).any(randomOf(1, "", 0))
	if err != nil {
		t.Fatal(err)
	}
	responses, err := session.read(t.Context(), readRequest{numbers: []string{string(person.Number)}})
	if err != nil || responses[0].age != 2*time.Second || responses[0].version != 1 {
		t.Errorf("age %v and version %d, %v", responses[0].age, responses[0].version, err)
	}
	if asked := node.asked.Get("vertebra-max-age"); !slices.Equal(asked, []string{"5"}) {
		t.Errorf("the read asks for an age of %q", asked)
	}
}
