package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/edge"
	"vertebra/api/services/prescriptions"
	"vertebra/storage/record"
)

// newPrescriptionModel starts a random history, in the year before a 29 February, on an empty cluster.
func newPrescriptionModel(t *testing.T, seed uint64, outcomes map[string]int) *prescriptionModel {
	london, err := time.LoadLocation("Europe/London")
	if err != nil {
		t.Fatal(err)
	}
	r, rng := newRig(t, edge.Limits{}), rand.New(rand.NewPCG(seed, 0))
	for _, persona := range []string{"user:prescriber", "user:dispenser", "app:dispensing", "user:clinician"} {
		r.tokens[access.TokenID(persona)], _ = access.PersonaCaller(persona)
	}
	r.cluster.Time = time.Date(2027, 3, 1+rng.IntN(366), []int{10, 23}[rng.IntN(2)], 20, 0, 0, time.UTC)
	r.put(t, patientWithLocation(prescribed, "U", "Twitchett"))
	issues := 1 + rng.IntN(5)
	outcomes["histories"]++
	m := &prescriptionModel{
		t: t, rng: rng, rig: r, handler: r.handler(t), london: london, outcomes: outcomes,
		issues: make([]modelIssue, issues), items: [2]modelItem{{issues: issues}, {issues: 1 + rng.IntN(issues)}},
	}
	for k := range m.items {
		m.items[k].reason = []string{"0001", "0002", "0008", "0009"}[rng.IntN(4)]
	}
	m.nominate()
	return m
}

// step takes one random action. The weights favour those that the state allows.
func (m *prescriptionModel) step() {
	place := m.rng.IntN(len(m.issues))
	for range 2 * len(m.issues) {
		if m.issues[place].release == "" {
			place = m.rng.IntN(len(m.issues))
		}
	}
	issue := m.issues[place]
	notified, held := len(issue.notifications) > 0, issue.release != "" && len(issue.notifications) == 0
	marked := m.items[0].marked || m.items[1].marked
	var choices []func()
	add := func(action func(), weight int, likely bool, more int) {
		if likely {
			weight += more
		}
		choices = append(choices, slices.Repeat([]func(){action}, weight)...)
	}
	add(m.order, 0, m.written.IsZero(), 60)
	add(m.cancel, 1, notified && !marked, 3)
	add(m.release, 3, issue.release == "", 8)
	add(m.release, 0, m.task().Get("businessStatus.coding.0.code").Str == "0000", 15)
	add(m.moveClock, 3, !held, 3)
	add(m.retry, 0, m.retries != nil, 2)
	add(m.nominate, 2, false, 0)
	add(m.report, 1, false, 0)
	add(func() { m.notify(place, false) }, 0, issue.release != "", 4)
	add(func() { m.notify(place, false) }, 0, held, 6)
	add(func() { m.notify(place, true) }, 0, notified, 2)
	add(func() { m.withdraw(place) }, 0, notified, 4)
	add(func() { m.withdraw(place) }, 0, notified && marked, 8)
	add(func() { m.giveBack(place) }, 1, held, 3)
	add(func() { m.giveBack(place) }, 0, held && marked, 12)
	add(func() { m.claim(place) }, 0, notified, 2)
	add(func() { m.claim(place) }, 0, issue.claim != "", 3)
	choices[m.rng.IntN(len(choices))]()
}

func (m *prescriptionModel) newID() string {
	return fmt.Sprintf("%08x-0000-4000-8000-%012x", m.rng.Uint32(), m.rng.Uint32())
}

func (m *prescriptionModel) request(persona, method, path, body, requestID string, headers ...string) (int, gjson.Result) {
	usual := []string{
		"Authorization", "Bearer " + persona, "Content-Type", "application/fhir+json", "X-Request-ID", requestID,
		"nhsd-organization-uuid", "A83008", "nhsd-session-jobrole", "R8000",
	}
	w := sendTo(m.handler, method, path, strings.NewReader(body), append(usual, headers...)...)
	return w.Code, gjson.Parse(w.Body.String())
}

// message returns a message of the transcripts with the given ID, dated now. reference names the earlier message.
func (m *prescriptionModel) message(name, id, reference string) string {
	body, err := os.ReadFile("../../lab/system/testdata/cases/eps/" + name + ".json")
	m.require(err == nil, "%v", err)
	today := m.now().In(m.london).Format(time.DateOnly)
	return strings.NewReplacer("{now}", m.now().UTC().Format(time.RFC3339), "{today}", today, "{today+330d}", today,
		"{uuid}", id, "{release}", reference, "{notification}", reference).Replace(string(body))
}

// send sends a message, and reports whether it was accepted. If so, it may be sent again later, without any effect.
func (m *prescriptionModel) send(kind, detail, persona, path, body string) (gjson.Result, bool) {
	requestID := m.newID()
	status, response := m.request(persona, "POST", path, body, requestID)
	code := response.Get("issue.0.details.coding.0.code").Str
	m.story = append(m.story, fmt.Sprint(m.now().UTC().Format(time.RFC3339), " ", kind, " ", detail, ": ", status, " ", code))
	// The only invalid message is a notification in which every quantity is zero.
	invalid := code == "INVALID_VALUE" && !strings.HasSuffix(detail, "[0 0]")
	m.require(status < 300 || status == http.StatusBadRequest && !invalid, "%s", response.Raw)
	m.outcomes[code]++
	if status >= 300 || code == "NO_MORE_PRESCRIPTIONS" {
		return response, false
	}
	m.outcomes[kind]++
	m.retries = append(m.retries, func() {
		id := requestID
		if m.rng.IntN(2) == 0 && !strings.Contains(kind, "release") { // a new request starts a new release
			id = m.newID()
		}
		m.story = append(m.story, "retry of "+kind+" "+detail)
		status, response := m.request(persona, "POST", path, body, id)
		m.require(status < 500, "%s", response.Raw)
	})
	return response, true
}

func (m *prescriptionModel) retry() {
	if m.task().Exists() {
		m.outcomes["retry"]++
		m.retries[m.rng.IntN(len(m.retries))]()
	}
}

// moveClock moves the clock, often to the last second before a deadline or to the deadline. Timers may be late.
func (m *prescriptionModel) moveClock() {
	now := m.now()
	targets := []time.Time{
		now.Add(time.Hour), now.AddDate(0, 0, 7), now.AddDate(0, 0, 22), now.AddDate(0, 0, 28), now.AddDate(0, 0, 28),
		now.AddDate(0, 0, m.rng.IntN(200)), m.midnight(now, 1).Add(20 * time.Minute),
	}
	if !m.written.IsZero() {
		next := slices.IndexFunc(m.issues, func(i modelIssue) bool { return i.release == "" })
		due := m.midnight(m.written, 28*next-7)
		targets = append(targets, due, due, due, m.validUntil, m.addMonths(m.written, 6+6*m.rng.IntN(2)))
	} else {
		targets = targets[:2] // an early cancellation expires too
	}
	to := targets[m.rng.IntN(len(targets))].Add(-time.Duration(m.rng.IntN(2)) * time.Second)
	if to.After(now) {
		m.rig.cluster.Time = to.UTC()
	}
	m.runTimers(m.rng.IntN(4))
}

func (m *prescriptionModel) runTimers(count int) {
	key := record.Key{Subject: prescribed, Table: record.Prescriptions, Rest: prescriptions.ID("E725A8-A83008-E4287S").Key()}
	timer := func(r record.Reader) (record.Mutation, error) {
		return service.Timer(prescriptions.Due).Rule(r, key, m.now())
	}
	for range count {
		_, err := m.rig.cluster.Update(m.t.Context(), key.Subject, record.RequestID{}, timer)
		m.require(err == nil, "timer: %v", err)
	}
}

// repeatInformation returns the extension that gives a count of repeats.
func repeatInformation(name string, count int) string {
	return fmt.Sprintf(`[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-EPS-RepeatInformation",
		"extension":[{"url":%q,"valueInteger":%d}]}]`, name, count)
}

func (m *prescriptionModel) order() {
	days := []int{-3, 27, 70, 330, 330}[m.rng.IntN(5)]
	day := func(n int) string { return m.midnight(m.now(), n).Format(time.DateOnly) }
	end, until := day(days), m.midnight(m.now(), days+1)
	if m.rng.IntN(2) == 0 {
		until, _ = time.Parse(time.DateOnly, day(days+1))
		end += "T23:59:59Z"
	}
	body := m.message("order", m.newID(), "")
	if len(m.issues) > 1 {
		body = m.message("erd-order", m.newID(), "")
	}
	for k, item := range m.items {
		path := fmt.Sprintf("entry.%d.resource.", k+1)
		period := fmt.Sprintf(`{"start":%q,"end":%q}`, day(min(days, 0)), end)
		body = withJSON(body, path+"dispenseRequest.validityPeriod", period)
		if len(m.issues) > 1 {
			body = withJSON(body, path+"dispenseRequest.numberOfRepeatsAllowed", strconv.Itoa(len(m.issues)-1),
				path+"basedOn", `[{"extension":`+repeatInformation("numberOfRepeatsAllowed", item.issues-1)+`}]`)
		}
	}
	response, ok := m.send("order", fmt.Sprintf("%+v until %s", m.items, end), "user:prescriber", eps+"/$process-message", body)
	m.require(ok, "%s", response.Raw)
	m.written, m.nominated = m.now(), orderedPharmacy
	if days >= 0 {
		m.validUntil = until
	}
}

// nominate changes or removes the patient's pharmacy. The model does not know if a prescription is finished, so it
// leaves the choice alone unless the current issue is open.
func (m *prescriptionModel) nominate() {
	status := m.task().Get("businessStatus.coding.0.code").Str
	open := status != "" && status <= "0003"
	if !open && !m.written.IsZero() {
		return
	}
	next := modelPharmacies[m.rng.IntN(2)]
	patient := m.get(pds + "/Patient/" + prescribed)
	at := slices.IndexFunc(patient.Get("extension.#.url").Array(), func(url gjson.Result) bool {
		return strings.HasSuffix(url.Str, "NominatedPharmacy")
	})
	patch := fmt.Sprintf(`{"op":"replace","path":"/extension/%d","value":%s}`, at, nominationOf(next))
	switch {
	case at < 0:
		patch = `{"op":"add","path":"/extension/-","value":` + nominationOf(next) + `}`
	case next == m.choice:
		next = ""
		patch = fmt.Sprintf(`{"op":"test","path":"/extension/%d/url","value":%s},{"op":"remove","path":"/extension/%[1]d"}`,
			at, gjson.Get(nominationOf(""), "url").Raw)
	}
	code, response := m.request("user:clinician", "PATCH", pds+"/Patient/"+prescribed, `{"patches":[`+patch+`]}`, m.newID(),
		"Content-Type", "application/json-patch+json", "If-Match", `W/"`+patient.Get("meta.versionId").Str+`"`)
	m.require(code == http.StatusOK, "%s", response.Raw)
	m.story = append(m.story, "nomination of "+cmp.Or(next, "none"))
	follows := m.nominated == m.choice || m.nominated == ""
	if open && follows {
		m.nominated, m.moved = next, true
	}
	m.choice = next
}

// sentBy returns a message as that of a pharmacy, if one is given.
func sentBy(pharmacy, body string) string {
	return strings.ReplaceAll(body, orderedPharmacy, cmp.Or(pharmacy, orderedPharmacy))
}

func (m *prescriptionModel) cancel() {
	k := m.rng.IntN(len(m.items))
	body := withJSON(m.message("cancel", m.newID(), ""),
		"entry.1.resource.statusReason.coding.0.code", strconv.Quote(m.items[k].reason),
		"entry.1.resource.identifier.0.value", fmt.Sprintf(`"11111111-1111-4111-8111-00000000000%d"`, 3+k))
	response, _ := m.send("cancellation", fmt.Sprint("of item ", k), "user:prescriber", eps+"/$process-message", body)
	request := response.Get(`entry.#(resource.resourceType=="MedicationRequest").resource`)
	code := request.Get("extension.0.extension.0.valueCoding.code").Str
	m.story[len(m.story)-1] += code
	m.outcomes[code]++
	item := &m.items[k]
	item.disputed = true
	item.cancelled = item.cancelled || code == "R-0001" || m.written.IsZero()
	item.marked = item.marked || item.cancelled || code == "R-0002" || code == "R-0003" || code == "R-0006"
}

func (m *prescriptionModel) release() {
	pharmacy, byID := modelPharmacies[m.rng.IntN(2)], m.rng.IntN(3) > 0
	kind, body := "release", sentBy(pharmacy, m.message("release", m.newID(), ""))
	status := m.task().Get("businessStatus.coding.0.code").Str
	ready := status == "0001" || status == "0000"
	if !byID {
		kind, body = "nominated release", withJSON(body, "parameter.0", "")
		ready = status == "0001" && pharmacy == m.nominated
		m.runTimers(len(m.issues) + 1)
	}
	response, ok := m.send(kind, "by "+pharmacy, "user:dispenser", eps+"/Task/$release", body)
	m.require(ok || !ready, "a prescription that is to be dispensed is not released")
	if !ok {
		return
	}
	order := response.Get("parameter.0.resource.entry.0.resource")
	requests := order.Get(`entry.#(resource.resourceType=="MedicationRequest")#.resource`)
	place := int(requests.Get("0.basedOn.0.extension.0.extension.1.valueInteger").Int())
	m.require(m.issues[place].release == "" && !m.hasExpired(place), "issue %d is released", place+1)
	m.require(byID || ready, "%s downloads issue %d, which is nominated to %q", pharmacy, place+1, m.nominated)
	if status == "0000" {
		m.outcomes["early release"]++
	}
	if !byID && m.moved {
		m.outcomes["download after a move"]++
	}
	m.everReleased, m.issues[place] = true, modelIssue{release: response.Get("id").Str, pharmacy: pharmacy}
	for k, item := range m.items {
		parts := requests.Get(fmt.Sprintf(`%d.extension.#(url%%"*DispensingInformation").extension`, k))
		status, previous := parts.Get("0.valueCoding.code").Str, parts.Get(`#(url=="dateLastDispensed").valueDateTime`)
		m.require(previous.Time().Equal(lastSupply(k, m.issues[:place]...)), "item %d was last supplied %q", k, previous.Str)
		m.require(status != "0008" || !item.marked && place < item.issues, "item %d is released in issue %d", k, place+1)
		m.require(status == "0008" || item.disputed || place >= item.issues, "item %d is released as %q", k, status)
		m.issues[place].released[k] = status
	}
}

// notify sends a notification, or amends the last one. Some try to dispense an item that was not released.
func (m *prescriptionModel) notify(place int, amends bool) {
	issue := &m.issues[place]
	n, kind, position := modelNotification{id: m.newID(), at: m.now()}, "notification", len(issue.notifications)
	body := sentBy(issue.pharmacy, m.message("erd-dispense", n.id, issue.release))
	if amends {
		kind, position = "amendment", position-1
		body = withJSON(body, "entry.0.resource.extension", replacementOf(issue.notifications[position].id))
	}
	before, improper := issue.statusesBefore(position), false
	var quantities [2]int
	for k, was := range before {
		status := []string{"0001", "0001", "0001", "0001", "0002", "0003", "0003", "0004"}[m.rng.IntN(8)]
		switch closed := was == "0005" || was == "0006"; {
		case closed && m.rng.IntN(10) == 0:
			status, improper = "0001", true
		case closed || was == "0001":
			status = was
		case was == "0003":
			status = []string{"0001", "0003", "0003"}[m.rng.IntN(3)]
		case m.rng.IntN(25) == 0:
			status, m.items[k].disputed = "0005", true
		}
		if (status == "0001" || status == "0003") && (status != was || m.rng.IntN(3) > 0) {
			quantities[k] = 1 + m.rng.IntN(20)
		}
		n.statuses[k] = status
		if was != "0001" {
			n.supplied[k] = quantities[k]
		}
	}
	body = m.withLines(body, place, n.statuses, quantities)
	body = m.withProducts(body, &n)
	detail := fmt.Sprint("of issue ", place+1, n.products, n.statuses, quantities)
	if _, ok := m.send(kind, detail, "user:dispenser", eps+"/$process-message", body); ok {
		m.require(!improper, "a cancelled or expired item is dispensed")
		issue.notifications = append(issue.notifications[:position], n)
		if before[0] == "0003" && n.statuses[0] == "0003" && quantities[0] > 0 {
			m.outcomes["instalment"]++
		}
	}
}

// withProducts makes up each supply from one or two packs, of the ordered medicine or its substitute.
func (m *prescriptionModel) withProducts(body string, n *modelNotification) string {
	for k, total := range n.supplied {
		if total == 0 {
			continue
		}
		codes := []string{modelMedicines[k], modelSubstitutes[k]}
		code, rest := codes[m.rng.IntN(2)], m.rng.IntN(2)*m.rng.IntN(total)
		n.products[k] = map[string]int{code: total - rest}
		body = withProduct(body, k+1, code, total-rest)
		if rest > 0 {
			code = codes[m.rng.IntN(2)]
			n.products[k][code] += rest
			body = withAnotherPack(body, k+1, code, rest)
		}
		m.outcomes["two products"] += len(n.products[k]) - 1
	}
	return body
}

// withLines sets the issue, the statuses and the quantities of a notification.
func (m *prescriptionModel) withLines(body string, place int, statuses [2]string, quantities [2]int) string {
	overall := "0007"
	if slices.Contains(statuses[:], "0003") || slices.Contains(statuses[:], "0004") {
		overall = "0003"
	} else if slices.Contains(statuses[:], "0001") {
		overall = "0006"
	}
	for k, status := range statuses {
		path := fmt.Sprintf("entry.%d.resource.", k+1)
		body = withJSON(body, path+"extension.0.valueCoding.code", strconv.Quote(overall), path+"extension.1", "",
			path+"contained.1.basedOn.0.extension", repeatInformation("numberOfRepeatsIssued", place),
			path+"type.coding.0.code", strconv.Quote(status), path+"quantity.value", strconv.Itoa(quantities[k]))
	}
	return body
}

func replacementOf(id string) string {
	return `[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-replacementOf",
		"valueIdentifier":{"value":"` + id + `"}}]`
}

func (m *prescriptionModel) withdraw(place int) {
	issue := &m.issues[place]
	last := len(issue.notifications) - 1
	body := m.message("withdraw", m.newID(), issue.notifications[last].id)
	if _, ok := m.send("withdrawal", fmt.Sprint("in issue ", place+1), "user:dispenser", eps+"/Task", body); ok {
		issue.notifications = append([]modelNotification(nil), issue.notifications[:last]...)
	}
}

func (m *prescriptionModel) giveBack(place int) {
	issue := &m.issues[place]
	body := withJSON(m.message("return", m.newID(), cmp.Or(issue.release, m.newID())),
		"extension", repeatInformation("numberOfRepeatsIssued", place))
	body = sentBy(issue.pharmacy, body)
	if _, ok := m.send("return", fmt.Sprint("of issue ", place+1), "user:dispenser", eps+"/Task", body); !ok {
		return
	}
	m.require(issue.release != "" && issue.notifications == nil, "issue %d is returned", place+1)
	for k := range m.items {
		if item := &m.items[k]; item.marked && issue.released[k] == "0008" {
			item.cancelled = true // the prescriber receives R-0001 now
			m.outcomes["return of a cancelled item"]++
		}
	}
	if !m.moved || m.nominated == issue.pharmacy {
		m.nominated = ""
	}
	*issue = modelIssue{returned: true}
}

// claim claims for any dispensed issue, or amends an earlier claim.
func (m *prescriptionModel) claim(place int) {
	kind, id := "claim", m.newID()
	body := sentBy(m.issues[place].pharmacy, m.message("claim", id, ""))
	if earlier := m.issues[place].claim; earlier != "" {
		kind, body = "amended claim", withJSON(body, "extension", replacementOf(earlier))
	}
	if _, ok := m.send(kind, "", "user:dispenser", eps+"/Claim", body); ok {
		m.issues[place].claim = id
	}
}

// report sends a status update, which must change none of the views.
func (m *prescriptionModel) report() {
	body := withJSON(m.message("update", "", ""), "entry.0.resource.id", strconv.Quote(m.newID()))
	m.send("status update", "", "app:dispensing", "/prescription-status-update/", body)
}

// An order whose validity period has ended is accepted with a warning. A later retry of a timely order has none.
func TestEndedValidityIsAWarning(t *testing.T) {
	t.Parallel()
	const warning = `validity-ended="MedicationRequest.dispenseRequest.validityPeriod.end"`
	for end, want := range map[string]string{"2026-11-19": warning, "2026-11-20": ""} {
		r, ask := prescriptionRig(t)
		period := `{"start":"2026-11-01","end":"` + end + `"}`
		body := withJSON(prescriptionMessage(t, "order.json"), "entry.1.resource.dispenseRequest.validityPeriod", period,
			"entry.2.resource.dispenseRequest.validityPeriod", period)
		for i, path := range []string{"/$validate", "/$prepare", "/$process-message", "/$process-message"} {
			if i == 3 {
				r.cluster.Time = r.cluster.Time.AddDate(0, 0, 2)
			}
			status, header, _ := ask("user:prescriber", "POST", eps+path, body)
			if got := header.Get("Vertebra-Validation-Warning"); status != http.StatusOK || got != want {
				t.Errorf("%s with the end %s: %d, warning %q", path, end, status, got)
			}
		}
	}
}
