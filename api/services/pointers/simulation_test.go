package pointers_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/api/fhir/validate"
	"vertebra/api/framework/alias"
	"vertebra/api/services/pointers"
	"vertebra/lab/property"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// TestNeverTwoPointersOfOneID interleaves the steps of clients that create, delete and supersede one ID for several
// patients. Between steps a client may crash, wait or lose an outcome, and a lost proposal may be applied later.
//
// After each mutation the ID must have at most one pointer, which its alias leads to. Each response must have been true
// at some moment during its request, and the ID must be usable at the end.
func TestNeverTwoPointersOfOneID(t *testing.T) {
	property.Check(t, func(t *rapid.T) { newSimulation(t).run() })
}

// simulation holds one ID, its clients and their proposals in flight.
type simulation struct {
	*rapid.T
	*service
	id      pointers.ID
	clients []*client
	// limbo holds the proposals whose outcome is unknown to their clients.
	limbo []record.Mutation
	// rough is set once a client has crashed or lost an outcome.
	rough bool
	// action counts the actions. existed and missing are the last ones at which the pointer was present and absent.
	action, existed, missing int
	// made counts the pointers that each request made.
	made map[record.RequestID]int
}

// client is a request in progress.
type client struct {
	name, person string
	request      record.RequestID
	procedure    pointers.Procedure
	begun        int
	ended        bool
}

var errUnknown = errors.New("outcome unknown")

func newSimulation(t *rapid.T) *simulation {
	s := &simulation{T: t, service: newService(), made: map[record.RequestID]int{}}
	s.random = rand.NewChaCha8([32]byte{byte(rapid.IntRange(0, 255).Draw(t, "seed"))})
	s.id = "Y05868-chosen"
	if rapid.Bool().Draw(t, "at home") { // the ID is in a patient's slot
		id, err := pointers.NewID(s.random, "Y05868", ada)
		if err != nil {
			t.Fatal(err)
		}
		s.id = id
	}
	return s
}

func (s *simulation) run() {
	if rapid.Bool().Draw(s.T, "there before") {
		s.call(s.T, producing("Y05868", "PUT", "/DocumentReference", pointer(s.T, "Y05868", string(s.id), ada)))
	}
	s.look()
	for range rapid.IntRange(2, 3).Draw(s.T, "clients") {
		c := &client{
			name:   rapid.SampledFrom([]string{"upsert", "upsert", "upsert", "delete", "delete", "supersede"}).Draw(s.T, "call"),
			person: rapid.SampledFrom([]string{ada, grace, "9990000034"}).Draw(s.T, "person"),
		}
		if rapid.Bool().Draw(s.T, "with a request id") {
			c.request[0] = byte(len(s.clients) + 1)
		}
		s.arrive(c)
	}
	for s.action = 1; s.action < 150 && slices.ContainsFunc(s.clients, func(c *client) bool { return !c.ended }); s.action++ {
		s.act()
	}
	for len(s.limbo) > 0 && rapid.Bool().Draw(s.T, "the rest is applied") {
		s.land(0)
	}
	s.limbo = nil
	s.tidy()
	s.repair()
}

// arrive starts a request.
func (s *simulation) arrive(c *client) {
	requester := pointers.Requester{ODS: "Y05868", Types: pointers.KnownTypes()}
	id, relatesTo := string(s.id), ""
	switch c.name {
	case "delete":
		c.procedure = pointers.NewDeletion(s.id, c.request)
	case "supersede":
		id, relatesTo = "", relating("replaces", string(s.id))
		requester.IgnoreMissing = rapid.Bool().Draw(s.T, "ignoring")
		fallthrough
	default:
		parse := pointers.ParseUpsert
		if id == "" {
			parse = pointers.ParseCreate
		}
		d, err := parse([]byte(pointer(s.T, "Y05868", id, c.person, "relatesTo", relatesTo)), requester)
		if err != nil {
			s.Fatal(err)
		}
		placement, err := pointers.NewPlacement(d, requester, c.request, s.random, s.now)
		if err != nil {
			s.Fatal(err)
		}
		c.procedure = placement
	}
	s.clients = append(s.clients, c)
}

// act performs one random action.
func (s *simulation) act() {
	s.look()
	if len(s.limbo) > 0 && rapid.IntRange(0, 3).Draw(s.T, "limbo") == 0 {
		s.land(rapid.IntRange(0, len(s.limbo)-1).Draw(s.T, "which"))
		return
	}
	c := rapid.SampledFrom(s.clients).Draw(s.T, "client")
	switch {
	case c.ended:
		return
	case c.begun == 0:
		c.begun = s.action
	}
	step, more := c.procedure.Next(s.now)
	if !more {
		c.ended = true
		s.judge(c)
		if rapid.IntRange(0, 4).Draw(s.T, "retried though answered") == 0 {
			s.retry(c)
		}
		return
	}
	switch what := rapid.SampledFrom([]string{"", "", "", "", "", "", "crash", "unknown", "twice", "late"}).Draw(s.T, "what"); what {
	case "crash":
		s.rough, c.ended = true, true
		s.retry(c)
	case "unknown", "twice":
		s.rough = true
		if m, err := step.Rule(s); err == nil && len(m.Writes) > 0 {
			s.limbo = append(s.limbo, m)
		}
		if what == "unknown" {
			c.procedure.OnResult(nil, errUnknown)
		}
	case "late":
		s.now = s.now.Add(alias.Hold)
	default:
		s.now = s.now.Add(step.Wait)
		c.procedure.OnResult(s.decide(step))
	}
}

// retry repeats a request with the same request ID.
func (s *simulation) retry(c *client) {
	if c.request != (record.RequestID{}) && len(s.clients) < 8 {
		s.arrive(&client{name: c.name, person: c.person, request: c.request})
	}
}

// tidy checks that a run without failures leaves no dangling alias.
func (s *simulation) tidy() {
	_, left := s.Records[record.Key{Subject: pointers.AliasSubject(s.id), Table: record.Aliases}]
	ended := !slices.ContainsFunc(s.clients, func(c *client) bool { return !c.ended })
	if !s.rough && ended && left != (len(s.pointers()) == 1) {
		s.Fatalf("left behind: an alias %t, %d pointers", left, len(s.pointers()))
	}
}

// decide runs a step and checks the invariant.
func (s *simulation) decide(step pointers.Step) (*record.Outcome, error) {
	before := s.pointers()
	replay, err := s.service.decide(step)
	s.note(step.Request, before)
	return replay, err
}

// land applies a delayed proposal, if its preconditions hold and it is not a duplicate.
func (s *simulation) land(n int) {
	m := s.limbo[n]
	s.limbo = slices.Delete(slices.Clone(s.limbo), n, n+1)
	if _, known := s.Outcomes[recordtest.Request{Slot: m.Subject.Slot(), ID: m.Request}]; known {
		return
	}
	before := s.pointers()
	if err := s.Apply(m); err != nil && !errors.Is(err, recordtest.ErrCondition) {
		s.Fatal(err)
	}
	s.note(m.Request, before)
}

// pointers lists the patients that have a pointer with the ID.
func (s *simulation) pointers() (people []record.Subject) {
	for key := range s.Records {
		if key.Table == record.Pointers && key.Rest == string(s.id) {
			people = append(people, key.Subject)
		}
	}
	return people
}

// note counts created pointers and checks the invariant.
func (s *simulation) note(request record.RequestID, before []record.Subject) {
	after := s.pointers()
	if len(before) == 0 && len(after) > 0 && !request.IsZero() {
		if s.made[request]++; s.made[request] > 1 {
			s.Fatal("one request made two pointers")
		}
	}
	s.look()
}

func (s *simulation) look() {
	people := s.pointers()
	switch len(people) {
	case 0:
		s.missing = s.action
		return
	case 1:
		s.existed = s.action
	default:
		s.Fatalf("%d pointers of one id", len(people))
	}
	person, err := pointers.Locate(s, s.id)
	if err != nil || person != people[0] {
		s.Fatalf("the alias does not lead to the pointer: %v", err)
	}
}

// judge checks that a response was true at some moment during its request.
func (s *simulation) judge(c *client) {
	resp, err := c.procedure.Response()
	responded := "done"
	if resp.Header[validate.WarningHeader] != "" {
		responded = "not stored"
	}
	var refusal *pointers.RequestError
	switch {
	case errors.As(err, &refusal):
		responded = refusal.Error()
		if refusal.Status() == 400 {
			responded = refusal.Issues[0].Diagnostics
		}
	case errors.Is(err, errUnknown), errors.Is(err, alias.ErrContended):
		return
	case err != nil:
		s.Fatalf("%s: %v", c.name, err)
	}
	begun := c.begun
	for _, earlier := range s.clients { // a retry may reflect the first attempt
		if c.request != (record.RequestID{}) && earlier.request == c.request {
			begun = min(begun, earlier.begun)
		}
	}
	existed, missing := s.existed >= begun, s.missing >= begun
	good := false
	switch c.name + " " + responded {
	case "upsert done", "delete done":
		good = existed
	case "upsert DUPLICATE_REJECTED":
		good = existed
	case "delete NO_RECORD_FOUND", "supersede The relatesTo target document does not exist":
		good = missing
	case "upsert not stored":
		good = slices.ContainsFunc(s.clients, func(other *client) bool { return other.name == "supersede" && other.person == c.person })
	case "supersede done", "supersede The relatesTo target document NHS number does not match the NHS number in the request":
		good = true // covered by TestSupersede
	}
	if !good {
		s.Fatalf("%s answered %q: existed %t, missing %t during the call", c.name, responded, existed, missing)
	}
}

// repair checks that, once all requests have ended, the ID can be created and then deleted completely.
func (s *simulation) repair() {
	s.now = s.now.Add(alias.Hold + time.Second)
	before := len(s.pointers())
	for key := range s.Records { // a successor would keep the ID from being used again
		if key.Table == record.Pointers && key.Rest != string(s.id) {
			s.call(s.T, producing("Y05868", "DELETE", "/DocumentReference/"+key.Rest, ""))
		}
	}
	put := s.call(s.T, producing("Y05868", "PUT", "/DocumentReference", pointer(s.T, "Y05868", string(s.id), grace)))
	if want := 201 + 208*before; put.status != want {
		s.Fatalf("repaired by PUT: %d, want %d: %s", put.status, want, put.text)
	}
	s.look()
	if len(s.pointers()) != 1 {
		s.Fatal("none after the repair")
	}
	if got := s.call(s.T, producing("Y05868", "GET", fmt.Sprintf("/DocumentReference/%s", s.id), "")); got.at("id") != string(s.id) {
		s.Fatalf("read after the repair: %s", got.text)
	}
	if other := s.call(s.T, producing("X26", "GET", fmt.Sprintf("/DocumentReference/%s", s.id), "")); other.status != 403 {
		s.Fatalf("shown to another organisation: %s", other.text)
	}
	s.call(s.T, producing("Y05868", "DELETE", fmt.Sprintf("/DocumentReference/%s", s.id), ""))
	for key := range s.Records {
		if key.Subject == pointers.AliasSubject(s.id) || key.Table == record.Pointers && key.Rest == string(s.id) {
			s.Fatalf("left behind in table %d", key.Table)
		}
	}
}
