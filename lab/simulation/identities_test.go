package simulation

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/cluster"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// The leader of a patient's shard loses power at several moments of each of the back office's operations. Without another
// request, the operation then leaves either no trace or exactly what an undisturbed one leaves: the same versions,
// copies, events and notices. After a retry it is complete.
func TestIdentityOperationsSurviveLostLeaders(t *testing.T) {
	// TestInterruptedIdentityOperationsCompleteOnce in api/e2e interrupts the same operations by default.
	testenv.RequireLong(t)
	const moments = 12
	// The distance makes each transaction take time.
	apart := shape{Nodes: 3, Shards: 3, Voters: 3, Centres: 3, Distance: 5 * time.Millisecond, Rest: 1}
	inWorld(t, plan{Seed: 1, Shape: apart}, io.Discard, func(w *world) {
		o := newBackOffice(t, w)
		defer o.Close()
		for _, op := range identityOperations() {
			c := o.prepare(op)
			before, began := c.state(), w.bus.Now()
			o.expect(http.StatusOK, op.name, o.sendOnce(w.machines[0], c.request))
			lasts := w.bus.Now() - began
			w.sleep(deliveredWithin)
			want := c.state()
			if want == before {
				t.Errorf("%s changed nothing: %s", op.name, want)
			}
			for i := range moments {
				// The leaders may be nearer than in the undisturbed run, so an operation can end before its moment.
				at := (lasts*time.Duration(i) + upTo(o.rng, lasts)) / time.Duration(moments)
				for !o.prepare(op).interrupt(at, i%2 == 0, want) {
					at = at * 2 / 3
				}
			}
		}
		for _, f := range w.findings {
			t.Error(f)
		}
	})
}

const (
	// deliveredWithin is how long a healthy cluster may take to deliver an event, and resumedWithin how long it may take
	// to finish an operation that has lost its request.
	deliveredWithin, resumedWithin = 2 * time.Second, 20 * time.Second
	officeMailbox                  = "PRACTICE"
)

// identityOperation is one of the back office's operations.
type identityOperation struct {
	name string
	// prepare runs the operations that this one needs, and returns its parameters.
	prepare func(c *identityCase) []string
}

func identityOperations() []identityOperation {
	const gender = `"resource":{"resourceType":"Patient","gender":"unknown"}`
	return []identityOperation{
		{"merge", func(c *identityCase) []string { return append(c.merging(), `"name":"result-patient",`+gender) }},
		{"unmerge", func(c *identityCase) []string {
			c.run("merge", c.merging()...)
			c.vaccinate(c.other, "during")
			return []string{named("patient", c.patient.number()), `"name":"survivor-details",` + gender}
		}},
		{"restrict", func(c *identityCase) []string {
			c.run("merge", c.merging()...)
			return []string{named("patient", c.patient.number()), `"name":"confidentiality","valueCode":"R"`}
		}},
		{"invalidate", func(c *identityCase) []string { return []string{named("patient", c.patient.number())} }},
		{"not-duplicate", func(c *identityCase) []string {
			return []string{named("patient", c.patient.number()), named("other-patient", c.other.number())}
		}},
		{"new-identity", func(c *identityCase) []string {
			c.run("merge", c.merging()...)
			return c.adopting()
		}},
		{"review", func(c *identityCase) []string {
			next := c.run("new-identity", c.adopting()...).Get(`parameter.#(name=="new-patient-identifier").valueIdentifier.value`).Str
			item := c.run("review-list", named("patient", next)).Get("parameter.0.part.0").Raw
			return []string{named("patient", next), `"name":"item","part":[` + item +
				`,{"name":"decision","valueCode":"release"},{"name":"text","valueString":"Reviewed"}]`}
		}},
	}
}

// named returns the content of a parameter that names a patient.
func named(name, number string) string {
	return fmt.Sprintf(`"name":"%s-identifier","valueIdentifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}`, name, number)
}

func identityRequest(operation string, parameters ...string) call.Request {
	r := post("/identity/FHIR/R4/Patient/$"+operation,
		`{"resourceType":"Parameters","parameter":[{"name":"reason","valueString":"Case 1"},{%s}]}`, strings.Join(parameters, "},{"))
	r.Header.Set("Content-Type", "application/fhir+json")
	return r
}

// backOffice is a user of the back office, who also reads the mailbox of the patients' practice.
type backOffice struct {
	*client
	t *testing.T
	// others sends the requests of other callers.
	others *client
	cases  int
}

func newBackOffice(t *testing.T, w *world) *backOffice {
	who := clinician()
	who.Set("Nhsd-User-Roles", "R8015")
	who.Set("Nhsd-Scopes", "identity:merge identity:unmerge identity:restrict identity:invalidate identity:new-identity "+
		"identity:not-duplicate identity:review identity:link")
	o := &backOffice{client: w.client("back office", who), t: t, others: w.client("practice", http.Header{})}
	o.awaitHealth()
	m := mailbox(officeMailbox)
	o.expect(http.StatusOK, "a new mailbox", o.others.send(adminPort, post("/admin/v1/mailboxes",
		`{"mailbox_id":%q,"ods_code":%q,"password":%q,"shared_key":%q,"receives":["*"]}`, m.ID, care.Organisation, m.Password, m.Key)))
	o.others.subscribe(officeMailbox, care.Organisation)
	return o
}

// Close closes both clients.
func (o *backOffice) Close() {
	o.client.Close()
	o.others.Close()
}

func (o *backOffice) awaitHealth() {
	err := o.w.await(2*time.Minute, func(node *cluster.Node, ctx context.Context) error {
		return checkHealthy(node, ctx)
	})
	if err != nil {
		o.w.fatalf("%v", err)
	}
}

// sendOnce sends a request to one machine. The response is zero if there is none.
func (o *backOffice) sendOnce(m *machine, r call.Request) call.Response {
	resp, _ := o.try(m, httpPort, r)
	return resp
}

func (o *backOffice) run(operation string, parameters ...string) gjson.Result {
	resp := o.send(httpPort, identityRequest(operation, parameters...))
	o.expect(http.StatusOK, operation, resp)
	return gjson.ParseBytes(resp.Body)
}

// identityCase is one run of an operation, on patients of its own.
type identityCase struct {
	*backOffice
	name           string
	patient, other patient
	// renamed has the name of a new identity.
	renamed patient
	request call.Request
	// messages holds the kind and the subject of each message since the preparation.
	messages []string
}

// prepare loads two vaccinated patients, and prepares an operation on them.
func (o *backOffice) prepare(op identityOperation) *identityCase {
	o.cases++
	first := 10 * o.cases
	c := &identityCase{backOffice: o, name: op.name,
		patient: patient{Place: first}, other: patient{Place: first + 1}, renamed: patient{Place: first + 2}}
	for _, p := range []patient{c.patient, c.other} {
		o.load(p.resource(care.Organisation))
		c.vaccinate(p, "before")
	}
	c.request = identityRequest(op.name, op.prepare(c)...)
	o.w.sleep(deliveredWithin)
	o.others.empty(officeMailbox, func([]byte) {})
	return c
}

// vaccinate records a dose whose lot has the patient's name, so that a new identity withholds it.
func (c *identityCase) vaccinate(p patient, when string) {
	dose := care.Vaccination{Number: p.number(), Identifier: p.number() + when, Lot: p.family()}
	c.expect(http.StatusCreated, "a vaccination", c.others.send(httpPort, dose.Record()))
}

func (c *identityCase) merging() []string {
	return []string{named("source-patient", c.patient.number()), named("target-patient", c.other.number())}
}

func (c *identityCase) adopting() []string {
	return []string{named("patient", c.patient.number()), `"name":"cause","valueCode":"adoption"`,
		`"name":"patient-details","resource":{"resourceType":"Patient","name":[{"use":"usual","family":"` + c.renamed.family() + `"}]}`}
}

// state describes all that an operation can change, without the case's NHS numbers.
func (c *identityCase) state() string {
	numbers := []string{c.patient.number(), c.other.number()}
	search := call.New(http.MethodGet, call.Demographics+"/Patient?gender=male&birthdate=eq1980-01-01&family="+c.renamed.family())
	found := c.send(httpPort, search)
	c.expect(http.StatusOK, "a search", found)
	for _, id := range gjson.GetBytes(found.Body, "entry.#.resource.id").Array() {
		numbers = append(numbers, id.Str)
	}
	var lines, names []string
	add := func(sender *client, r call.Request, path string) {
		resp := sender.send(httpPort, r)
		lines = append(lines, fmt.Sprint(resp.Status, " ", gjson.GetBytes(resp.Body, path)))
	}
	for i, n := range numbers {
		names = append(names, n, fmt.Sprint("patient ", i))
		add(c.client, call.New(http.MethodGet, call.Demographics+"/Patient/"+n), "[id,meta.versionId,meta.security.0.code,gender]")
		add(c.others, care.Vaccinations(n), `[total,entry.#(resource.lotNumber=="Reviewed")#.resource.meta.versionId]`)
		add(c.client, identityRequest("review-list", named("patient", n)), "parameter.#.name")
		add(c.client, identityRequest("identity-link", named("patient", n)), "parameter.#.part.0.valueIdentifier.value")
	}
	add(c.client, identityRequest("merge", append(c.merging(), `"name":"preview","valueBoolean":true`)...),
		"parameter.0.resource.issue.#.severity")
	c.others.empty(officeMailbox, func(message []byte) {
		c.messages = append(c.messages, gjson.GetBytes(message, "[type,subject,category.0.coding.0.code].@values").Raw)
	})
	anonymous := strings.NewReplacer(names...).Replace
	messages := strings.Split(anonymous(strings.Join(c.messages, "\n")), "\n")
	slices.Sort(messages)
	return anonymous(strings.Join(lines, "\n")) + "\n" + strings.Join(messages, "\n")
}

// interrupt sends the request, and after a delay cuts the power of the leader of one of the patients. If serving is set,
// that node also serves the request. It reports false, and checks nothing, if the operation ended first.
func (c *identityCase) interrupt(delay time.Duration, serving bool, want string) bool {
	w, before := c.w, c.state()
	subject := record.Subject(oneOf(c.rng, c.patient, c.other).number())
	leads := func(m *machine) bool { return m.running().Table().ShardOf(subject).LocalLeader() != nil }
	at := slices.IndexFunc(w.machines, leads)
	if at < 0 { // the planner may be transferring the leadership, which takes a few round trips
		w.sleep(200 * time.Millisecond)
		at = slices.IndexFunc(w.machines, leads)
	}
	if at < 0 {
		w.fatalf("a shard of a healthy cluster has no leader")
	}
	leader, server := w.machines[at], w.machines[at]
	if !serving {
		server = oneOf(c.rng, w.others(leader)...)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.sendOnce(server, c.request)
	}()
	if !w.sleepUnless(delay, ended) {
		return false
	}
	leader.losePower(0, 0, true)
	<-ended
	w.sleep(2 * time.Second) // the others elect leaders
	leader.on()
	w.sleep(resumedWithin)
	c.awaitHealth()

	what := fmt.Sprintf("%s, interrupted after %v (at the serving node: %t)", c.name, delay, serving)
	if got := c.state(); got != before && got != want {
		c.t.Errorf("%s, leaves\n%s\nwant\n%s", what, got, want)
	}
	c.expect(http.StatusOK, "the retry of "+what, c.send(httpPort, c.request))
	w.sleep(deliveredWithin)
	if got := c.state(); got != want {
		c.t.Errorf("the retry of %s, leaves\n%s\nwant\n%s", what, got, want)
	}
	return true
}
