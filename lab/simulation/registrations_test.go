package simulation

import (
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/directory"
	"vertebra/bench/call"
)

// registrations is a workload in which patients apply to a new practice. The practice completes each application while
// the patient watches or cancels it. A completed application must always have its change of practice and one transfer
// task, and any other must have neither.
type registrations struct{ Looks []registrationLook }

// registrationLook holds three consecutive reads: whether the patient has moved to the new practice, their tasks, and
// again whether they have moved.
type registrationLook struct {
	At time.Duration
	// Acknowledged is the status whose change had been acknowledged before the reads, if any.
	Acknowledged string
	MovedBefore  bool
	Status       string
	Transfers    int
	MovedAfter   bool
}

const (
	registrationTasks = "/register-with-a-gp-surgery/FHIR/R4/Task"
	newPractice       = "P88888"
	registrationTask  = `{"resourceType":"Task","status":"requested","intent":"order",` +
		`"code":{"coding":[{"system":"urn:vertebra:task","code":"gp-registration"}]},"for":` + byNumber + `,"owner":` + byOrganisation + `}`
)

func (r *registrations) work(w *world, ready func()) {
	practice := w.client("new practice", clinicianAt(newPractice))
	defer practice.Close()
	m := mailbox(newPractice)
	opened := practice.send(adminPort, post("/admin/v1/mailboxes",
		`{"mailbox_id":%q,"ods_code":%[1]q,"password":%q,"shared_key":%q,"receives":["*"]}`, newPractice, m.Password, m.Key))
	practice.expect(http.StatusOK, "a new mailbox", opened)
	listed := practice.send(adminPort, post("/admin/v1/directory/organisations",
		`[{"organisation":{"code":%q,"primaryRole":"RO177","otherRole":%q}}]`, newPractice, directory.RolePractice))
	practice.expect(http.StatusOK, "a new practice", listed)
	ready()
	for place := firstApplicant; place < firstVaccinated && practice.rest(time.Minute); place++ {
		if !r.register(practice, patient{Place: place}) {
			return
		}
	}
}

// register takes one patient through an application, and reports whether the workload can continue.
func (r *registrations) register(practice *client, p patient) bool {
	c := practice.w.client("applicant "+p.family(), p.signedIn())
	defer c.Close()
	if !c.load(p.resource("P99999")) {
		return false
	}
	applied := c.send(httpPort, post(registrationTasks, registrationTask, p.number(), newPractice))
	if !c.expect(http.StatusCreated, "an application", applied) {
		return false
	}
	decide := func(by *client, status string) (acknowledged string) {
		put := post(registrationTasks+"/"+gjson.GetBytes(applied.Body, "id").Str, `{"resourceType":"Task","status":%q}`, status)
		put.Method = http.MethodPut
		put.Header.Set("If-Match", `W/"1"`)
		if a := by.send(httpPort, put); a.Status != http.StatusConflict && by.expect(http.StatusOK, "a decision", a) {
			return status
		}
		return ""
	}
	var completed, cancelled string
	var deciding sync.WaitGroup
	deciding.Go(func() { completed = decide(practice, "completed") })
	if c.rng.IntN(3) == 0 {
		cancelled = decide(c, "cancelled")
	} else {
		r.look(c, p, "")
	}
	deciding.Wait()
	if (completed == "") == (cancelled == "") {
		c.w.report("wrong answer", "%s: not exactly one decision was accepted: %q, %q", c.name, completed, cancelled)
		return false
	}
	r.look(c, p, completed+cancelled)
	return true
}

func (r *registrations) look(c *client, p patient, acknowledged string) {
	search := registrationTasks + "?patient:identifier=" + url.QueryEscape("https://fhir.nhs.uk/Id/nhs-number|"+p.number())
	var bodies []gjson.Result
	for _, request := range []call.Request{p.read(), call.New(http.MethodGet, search), p.read()} {
		a := c.send(httpPort, request)
		if !c.expect(http.StatusOK, "a read", a) {
			return
		}
		bodies = append(bodies, gjson.ParseBytes(a.Body))
	}
	const practice = "generalPractitioner.0.identifier.value"
	r.Looks = append(r.Looks, registrationLook{
		At: c.w.bus.Now(), Acknowledged: acknowledged,
		MovedBefore: bodies[0].Get(practice).Str == newPractice, MovedAfter: bodies[2].Get(practice).Str == newPractice,
		Status:    bodies[1].Get(`entry.#(resource.code.coding.0.code=="gp-registration").resource.status`).Str,
		Transfers: len(bodies[1].Get(`entry.#(resource.code.coding.0.code=="record-transfer")#`).Array()),
	})
}

func (r *registrations) check(v *verdict) {
	for _, look := range r.Looks {
		v.checked += 3
		switch completed := look.Status == "completed"; {
		case look.Acknowledged != "" && look.Status != look.Acknowledged:
			v.report("decision lost", "%+v", look)
		case completed && (!look.MovedAfter || look.Transfers != 1), !completed && (look.MovedBefore || look.Transfers != 0):
			v.report("registration not atomic", "%+v", look)
		}
	}
}
