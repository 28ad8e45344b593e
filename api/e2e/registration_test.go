package e2e

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/services/mailboxes"
)

// The clinicians of the practice that the patients of a registryRig have, and of the one to which they apply.
const oldGP, newGP = "user:clinician:A83008", "user:clinician:B86016"

// registryRig is a node with three patients of A83008, and mailboxes for that practice and for B86016.
type registryRig struct{ *spine }

func TestRegistries(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		run  func(registryRig)
	}{
		{"registration notices", registryRig.registrationNotices},
		{"concurrent registrations", registryRig.concurrentRegistrations},
		{"registration deadlines", registryRig.registrationDeadlines},
		{"registration after a merge", registryRig.registrationAfterMerge},
		{"registration at a death", registryRig.registrationAtDeath},
		{"work list", registryRig.workList},
		{"mail to a practice", registryRig.mailToPractice},
		{"implant recalls", registryRig.implantRecalls},
		{"result delivery", registryRig.resultDelivery},
		{"result pages", registryRig.resultPages},
		{"corrections after a merge", registryRig.correctionsAfterAMerge},
		{"late results", registryRig.lateResults},
		{"unmerge", registryRig.unmerge},
		{"new identity", registryRig.newIdentity},
		{"closed requesters", registryRig.resultsOfClosedRequesters},
		{"applications and unmerges", registryRig.applicationsAndUnmerges},
		{"only practices", registryRig.onlyPracticesRegister},
		{"a closed practice", registryRig.closedPractice},
		{"an ended registration", registryRig.endedRegistration},
		{"declined invitations", registryRig.declinedInvitations},
		{"research erasure", registryRig.researchErasure},
	} {
		runStory(t, c.name, func(t *testing.T) {
			s := registryRig{newSpine(t)}
			for i, id := range []string{"A83008A", "B86016A", "B86016B"} {
				s.change(string(mailboxes.RegistrySubject(id)), practiceMailbox(id))
				s.setPatient(i+1, "U")
			}
			c.run(s)
		})
	}
}

func (s registryRig) setPatient(i int, security string, more ...string) {
	s.rewrite(i, security, append(more, `"generalPractitioner":[{"identifier":{"value":"A83008"}}],`)...)
}

func (s registryRig) merge(i, into int) {
	s.load(`{"resource":` + citizen(i, "U") + `,"pds":{"supersededBy":"` + citizenNumber(into) + `"}}`)
}

func asCitizen(i int) string { return "patient-access:" + citizenNumber(i) }

// apply makes a patient apply to B86016, and returns the Task's path.
func (s registryRig) apply(i int, edits ...string) string {
	s.t.Helper()
	response := s.ask(asCitizen(i), "POST", gpTasks, gpApplication(citizenNumber(i), "B86016", edits...))
	return gpTasks + "/" + s.expect(response, 201).Get("id").Str
}

func (s registryRig) put(as, path, body string, version uint64) *httptest.ResponseRecorder {
	return s.ask(as, "PUT", path, body, "If-Match", fhir.ETag(version))
}

func (s registryRig) get(as, path string, values ...string) gjson.Result {
	s.t.Helper()
	return s.expect(s.ask(as, "GET", path, ""), 200, values...)
}

// complete completes an application, and returns the path of its transfer.
func (s registryRig) complete(application string) string {
	s.t.Helper()
	done := s.expect(s.put(newGP, application, taskStatus("completed"), 1), 200)
	return strings.TrimSuffix(gpTasks, "Task") + done.Get("output.0.valueReference.reference").Str
}

func (s registryRig) awaitTask(path, element, value string) {
	s.t.Helper()
	s.await(element+" "+value, func() bool { return gjson.Get(s.ask(newGP, "GET", path, "").Body.String(), element).Str == value })
}

// receive waits for the next message in a mailbox, checks it and acknowledges it.
func (s registryRig) receive(mailbox string, values ...string) gjson.Result {
	s.t.Helper()
	inbox, id := "/messageexchange/"+mailbox+"/inbox", ""
	s.await("a message", func() bool { id = s.get(mailbox, inbox).Get("messages.0").Str; return id != "" })
	message := s.get(mailbox, inbox+"/"+id, values...)
	s.expect(s.ask(mailbox, "PUT", inbox+"/"+id+"/status/acknowledged", ""), 200)
	return message
}

func (s registryRig) registrationNotices() {
	long := strings.Repeat("x", 62<<10)
	s.apply(1, "description", strconv.Quote(long))
	s.receive("B86016A", "status", "requested", "description", long)
	application := s.apply(1, "input", `[{"type":{"text":"address"},"valueAddress":{"line":["","4 Wharf Lane","","Leeds"]}}]`)
	s.receive("B86016A", "status", "cancelled")
	s.receive("B86016A", "status", "requested")
	transfer := s.complete(application)
	s.receive("A83008A", "code.coding.0.code", "record-transfer")
	s.expect(s.put(oldGP, transfer, taskStatus("in-progress"), 1), 200)
	s.receive("B86016A", "status", "in-progress") // the practice was not notified of its own changes
	s.get("B86016B", "/messageexchange/B86016B/inbox", "messages.#", "0")
	for _, kind := range []string{fact.GPChange, fact.AddressChange} {
		if n := s.countEvents(kind, citizenNumber(1)); n != 1 {
			s.t.Errorf("%d events %s, want 1", n, kind)
		}
	}

	// One shard delivers in order, so the result would follow a notice about the cancelled application.
	hidden := s.apply(2)
	s.receive("B86016A", "status", "requested")
	s.setPatient(2, "R", `"deceasedDateTime":"2024-01-01T10:00:00+00:00",`)
	s.expect(s.ask(newGP, "GET", hidden, ""), 404)
	s.expect(s.ask("app:lab", "POST", labPath, labDocument(citizenNumber(2), "1", "entry.3.resource.identifier.0.value", `"B86016"`)), 200)
	s.receive("B86016A", "resourceType", "Bundle")
}

func (s registryRig) concurrentRegistrations() {
	atOnce := func(n int, want string, request func() *httptest.ResponseRecorder) {
		var group sync.WaitGroup
		statuses := make([]int, n)
		for i := range n {
			group.Go(func() { statuses[i] = request().Code })
		}
		group.Wait()
		slices.Sort(statuses)
		if fmt.Sprint(statuses) != want {
			s.t.Errorf("statuses %v, want %s", statuses, want)
		}
	}
	body, own := gpApplication(citizenNumber(1), "B86016"), gpTasks+ofPatient+citizenNumber(1)
	atOnce(6, "[201 201 201 201 201 422]", func() *httptest.ResponseRecorder { return s.ask(newGP, "POST", gpTasks, body) })
	open := gpTasks + "/" + s.get(asCitizen(1), own+"&status=requested", "total", "1").Get("entry.0.resource.id").Str
	atOnce(3, "[200 409 409]", func() *httptest.ResponseRecorder { return s.put(newGP, open, taskStatus("completed"), 1) })
	s.get(asCitizen(1), own, "total", "6", "entry.0.resource.code.coding.0.code", "record-transfer")

	body, request := gpApplication(citizenNumber(2), "B86016"), uuid.NewString()
	first := s.expect(s.ask(newGP, "POST", gpTasks, body, "X-Request-ID", request), 201)
	s.complete(gpTasks + "/" + first.Get("id").Str)
	s.expect(s.ask(newGP, "POST", gpTasks, body, "X-Request-ID", request), 201, "@this", first.Raw)
}

func (s registryRig) registrationDeadlines() {
	const day = 24 * time.Hour
	application, transfer, merged := s.apply(1), s.complete(s.apply(2)), s.apply(3)
	s.merge(3, 2)
	s.pass(7 * day)
	s.get(newGP, transfer, "businessStatus", "")
	s.pass(20 * day)
	s.awaitTask(transfer, "businessStatus.text", "overdue")
	s.get(newGP, application, "status", "requested")
	s.pass(2 * day)
	s.awaitTask(application, "status", "failed")
	s.awaitTask(merged, "status", "failed")
	s.get(newGP, gpTasks+ofOwner+"B86016&status=requested,failed", "total", "2")
	s.pass(8 * 366 * day)
	s.awaitTask(application, "issue.0.code", "not-found")
	s.awaitTask(merged, "issue.0.code", "not-found")
	s.get(newGP, transfer, "meta.versionId", "2")
}

func (s registryRig) registrationAfterMerge() {
	application := s.apply(1)
	s.merge(1, 2)
	s.get(newGP, s.complete(application), "for.identifier.value", citizenNumber(2))
	s.get(newGP, pds+"/Patient/"+citizenNumber(2), "generalPractitioner.0.identifier.value", "B86016")
	s.get(asCitizen(2), application, "status", "completed")
	s.expect(s.put(asCitizen(1), application, taskStatus("cancelled"), 1), 409)
	s.get(newGP, gpTasks+ofOwner+"B86016", "total", "1")
	s.get(newGP, gpTasks+ofOwner+"B86016&status=requested", "total", "0")
}

func (s registryRig) registrationAtDeath() {
	merged, own := s.apply(1), s.apply(2)
	s.merge(1, 2)
	s.setPatient(2, "U", `"deceasedDateTime":"2024-01-01T10:00:00+00:00",`)
	s.get(newGP, own, "status", "cancelled")
	s.pass(time.Second)
	s.awaitTask(merged, "status", "cancelled")
	s.expect(s.ask(newGP, "POST", gpTasks, gpApplication(citizenNumber(2), "B86016")), 422, "issue.0.code", "business-rule")
}

func (s registryRig) workList() {
	for i := 1; i <= 22; i++ {
		s.setPatient(i, "U")
		for range 5 {
			s.expect(s.ask(newGP, "POST", gpTasks, gpApplication(citizenNumber(i), "B86016")), 201)
		}
	}
	s.setPatient(22, "R") // on the second page, so only the query for exceptions can correct the total
	first := s.get(newGP, gpTasks+ofOwner+"B86016", "total", "105", "entry.#", "100")
	s.get(newGP, first.Get("link.0.url").Str, "total", "105", "entry.#", "5", "link", "")
	s.get(asCitizen(22), gpTasks+ofPatient+citizenNumber(22), "total", "0")
}

func (s registryRig) mailToPractice() {
	s.setPatient(2, "R")
	s.setPatient(3, "V")
	s.setPatient(4, "U")
	s.complete(s.apply(4))
	s.load(citizen(5, "U"))
	s.merge(6, 1)
	for _, c := range []struct {
		patient       int
		details, code string
	}{
		{1, "_02031951_Bancroft", ""}, {1, "_19510302_BAN'CROFT", ""}, {6, "_19510302_bancroft", ""},
		{1, "_19510302", "EPL-152"}, {1, "__Bancroft", "EPL-152"}, {1, "0_19510302_Bancroft", "EPL-152"},
		{7, "_19570302_Bancroft", "EPL-153"}, {3, "_19530302_Bancroft", "EPL-153"}, {3, "_19530302_Other", "EPL-153"},
		{1, "_19510203_Bancroft", "EPL-154"}, {1, "_19510302_Ban", "EPL-154"},
		{2, "_19520302_Bancroft", "EPL-151"}, {5, "_19550302_Bancroft", "EPL-151"}, {4, "_19540302_Bancroft", "EPL-150"},
	} {
		to := "GPPROVIDER_" + citizenNumber(c.patient) + c.details
		w := s.ask("B86016B", "POST", "/messageexchange/B86016B/outbox", "report", "mex-To", to, "mex-WorkflowID", "REPORT")
		s.expect(w, map[bool]int{true: 202, false: 417}[c.code == ""], "detail.0.code", c.code)
		if c.code != "EPL-152" && strings.HasPrefix(s.lastAccessed(), "0 ") {
			s.t.Errorf("the audit entry for %s has no patient", to)
		}
	}
	s.get("A83008A", "/messageexchange/A83008A/inbox?workflow_filter=REPORT", "messages.#", "3")
}
