package system

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/client"
	"vertebra/bench/history"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
)

var livedInSeed = flag.Uint64("lived-in-seed", 1, "seed of the population in TestRollbackOfARollingUpgrade")

// prescriptionCase describes generated prescriptions of which the first messages are sent.
type prescriptionCase struct {
	// steps lists the messages, as stepsOf names them.
	steps string
	// status is the tracker's code afterwards. It is empty for a cancellation without an order, which trackers hide.
	status string
}

// isExpired reports whether the order's validity period has ended.
func (c prescriptionCase) isExpired() bool { return c.status == "0004" }

// prescriptionCases reach every status that needs no change of the clock, which leaves out only No-Claimed. The issues
// of a repeat have the statuses that the tracker does not show for a whole prescription.
var prescriptionCases = [...]struct {
	// The prescriptions were written between from and until days ago.
	from, until int
	cases       []prescriptionCase
}{
	{150, 0, []prescriptionCase{
		{"order", "0001"},
		{"order release", "0002"},
		{"order release return", "0001"},
		{"order release 0003", "0003"},
		{"order release 0003 0006 claim", "0008"},
		{"order release 0006", "0006"},
		{"order release 0006 withdrawal", "0002"},
		{"order release 0006 claim", "0008"},
		{"order release 0006 claim claim", "0008"},
		{"order release 0007", "0007"},
		{"order cancellation .", "0005"},
		{"cancellation", ""},
		{"repeat", "0001"},
		{"repeat release 0006 claim release", "0002"},
	}},
	{4, 0, []prescriptionCase{{"post-dated", "9001"}}},
	{250, 220, []prescriptionCase{{"order", "0004"}}},
}

// stepsOf names a prescription's messages, and ends with a full stop. A notification is named by the status that it
// reports.
func stepsOf(p history.Prescription, until time.Time) (steps []string) {
	const items, supplies = `entry.#(resource.resourceType=="MedicationRequest").resource.`,
		`entry.#(resource.resourceType=="MedicationDispense").resource.`
	for _, m := range p.Messages {
		step := string(m.Kind)
		switch {
		case m.Kind == history.Notification:
			step = gjson.GetBytes(m.Body, supplies+`extension.#(url%"*TaskBusinessStatus").valueCoding.code`).Str
		case m.Kind != history.Order:
		case p.Issues > 1:
			step = "repeat"
		case gjson.GetBytes(m.Body, items+"dispenseRequest.validityPeriod.start").Str > until.Format(time.DateOnly):
			step = "post-dated"
		}
		steps = append(steps, step)
	}
	return append(steps, ".")
}

// storedPrescription is a prescription of which the messages before sent have arrived.
type storedPrescription struct {
	history.Prescription
	prescriptionCase
	patient, sent int
}

// choosePrescriptions searches the generated patients for one prescription of each case.
func choosePrescriptions(t *testing.T, g *people.Generator) (chosen []storedPrescription) {
	generator, today := history.New(g), history.Today()
	for _, group := range prescriptionCases {
		span := history.Span{From: today.AddDate(0, 0, -group.from), Until: today.AddDate(0, 0, -group.until)}
		missing := slices.Clone(group.cases)
		for patient := busyPatient + 1; len(missing) > 0; patient++ {
			if patient > 100_000 {
				t.Fatalf("no generated prescription fits %v", missing)
			}
			if !isOrdinary(g.Person(patient)) {
				continue
			}
			for p, err := range generator.Patient(patient).Prescriptions(span) {
				steps := strings.Join(stepsOf(resultOf(p, err).must(t), span.Until), " ") + " "
				i := slices.IndexFunc(missing, func(c prescriptionCase) bool { return strings.HasPrefix(steps, c.steps+" ") })
				if i >= 0 {
					sent := min(len(strings.Fields(missing[i].steps)), len(p.Messages))
					chosen = append(chosen, storedPrescription{p, missing[i], patient, sent})
					missing = slices.Delete(missing, i, i+1)
				}
			}
		}
	}
	return chosen
}

// isOrdinary reports whether a person is alive and unrestricted, and has not been merged.
func isOrdinary(p people.Person) bool {
	return p.Live && p.PDS == nil && !gjson.GetBytes(p.Resource, "deceasedDateTime").Exists() &&
		gjson.GetBytes(p.Resource, "meta.security.0.code").Str == "U"
}

// livedIn is a population with a past that was written through the previous release's API, and what that release
// returned for it.
type livedIn struct {
	t             *testing.T
	cluster       *rollingCluster
	people        *people.Generator
	signer        *prescribing.Signer
	prescriptions []storedPrescription
	reads         []livedInRead
}

// livedInRead is a request, and the previous release's response.
type livedInRead struct {
	client.Request
	want map[string]string
}

// connect returns a client of some of the nodes. Like any Go client, it retries on another one.
func (l *livedIn) connect(nodes ...*process) *client.Client {
	scopes := []string{"eps:prescribing", "eps:dispensing"}
	for _, api := range []string{
		"personal-demographics-service", "summary-care-record", "record-locator", "clinical-prescription-tracker",
		"patient-record",
	} {
		scopes = append(scopes, "urn:nhsd:apim:user-nhs-id:aal3:"+api)
	}
	config := client.Config{DisableDiscovery: true, Credentials: client.Credentials{Header: http.Header{
		"NHSD-Access-Mode": {"user-restricted"}, "NHSD-Application-ID": {"lived-in"},
		"NHSD-Scopes": {strings.Join(scopes, " ")}, "NHSD-Session-URID": {"555254240100"},
		"NHSD-Identity-UUID": {"555021935107"}, "NHSD-User-Role-IDs": {"555254240100"}, "NHSD-User-Roles": {"R8000"},
		"NHSD-End-User-Organisation-ODS": {"A83008"}, "NHSD-Organization-UUID": {"A83008"},
		"NHSD-Session-Jobrole": {"R8000"},
	}}}
	for _, p := range nodes {
		config.Endpoints = append(config.Endpoints, p.base())
	}
	return connectClient(l.t, config)
}

// connectAdmin returns a client of a node's admin port.
func (l *livedIn) connectAdmin(node *process) *client.Client {
	return connectClient(l.t, client.Config{Endpoints: []string{"http://" + node.admin}, DisableDiscovery: true})
}

// busyPatient is the generated patient whom the load updates.
const busyPatient = 0

// newLivedIn fills a cluster that runs the given program.
func newLivedIn(c *rollingCluster, program string) *livedIn {
	t := c.t
	l := &livedIn{t: t, cluster: c, people: people.New(*livedInSeed)}
	// The card must have been valid when the oldest order was written.
	l.signer = resultOf(prescribing.NewSigner(time.Now().AddDate(0, -9, 0))).must(t)
	l.prescriptions = choosePrescriptions(t, l.people)
	patients := []int{busyPatient}
	for _, p := range l.prescriptions {
		patients = append(patients, p.patient)
	}
	patients = slices.Compact(slices.Sorted(slices.Values(patients)))
	var lines []byte
	for _, i := range patients {
		lines = append(l.people.Person(i).AppendLine(lines), '\n')
	}
	l.load(program, lines)

	api := l.connect(c.nodes[0])
	var replaced, pointers int
	for _, i := range patients[1:] {
		s, p := l.writePast(api, i)
		replaced, pointers = replaced+max(s-1, 0), pointers+p
	}
	if replaced == 0 || pointers == 0 {
		t.Fatalf("%d summaries were replaced, and %d pointers created", replaced, pointers)
	}
	for _, p := range l.prescriptions {
		if p.isExpired() {
			l.load(program, l.historyLine(p)) // the service rejects an order that has expired
		} else {
			l.send(api, p.Messages[:p.sent])
		}
		l.addRead("/fhir-dispensing/FHIR/R4/Task", "identifier", p.ID)
		if p.status == "" {
			expectItems(t, 0, api.TrackPrescriptions(t.Context(), url.Values{"identifier": {p.ID}}))
			continue
		}
		l.awaitStatus(api, p.ID, p.status)
		for issue := range min(p.Issues, 3) {
			l.addRead("/clinical-prescription-tracker/RequestGroup/"+p.ID, "issueNumber", strconv.Itoa(issue+1))
		}
	}
	admin := l.connectAdmin(c.nodes[0])
	for i := range l.reads {
		l.reads[i].want = resultOf(l.reads[i].send(t.Context(), api, admin)).must(t)
	}
	t.Logf("%d patients have %d prescriptions, %d replaced summaries and %d pointers; %d reads",
		len(patients)-1, len(l.prescriptions), replaced, pointers, len(l.reads))
	return l
}

// load loads lines with the load command of the given program.
func (l *livedIn) load(program string, lines []byte) {
	file := cmdtest.WriteFile(l.t, string(lines))
	runIn(l.t, l.cluster.dir, program, "load", file, "--grpc", l.cluster.ports[0][1], "--application", "loader")
}

// historyLine returns the line that loads the messages of a prescription that have arrived, each at its own time.
func (l *livedIn) historyLine(p storedPrescription) []byte {
	arrived := p.Prescription
	arrived.Messages = slices.Clone(p.Messages[:p.sent])
	for i, m := range arrived.Messages {
		arrived.Messages[i].Body = l.signed(m)
	}
	return history.New(l.people).Patient(p.patient).Line(arrived)
}

// signed returns the body of a message. It signs an order again, because no CA vouches for a generated prescriber.
func (l *livedIn) signed(m history.Message) []byte {
	if m.Kind != history.Order {
		return m.Body
	}
	const signature = `entry.#(resource.resourceType=="Provenance").resource.signature.0.data`
	order := resultOf(sjson.SetBytes(m.Body, signature, prescribing.SignaturePlaceholder)).must(l.t)
	return resultOf(l.signer.Sign(order, m.At)).must(l.t)
}

// writePast gives a patient three more versions, and some of their generated summaries and pointers.
func (l *livedIn) writePast(api *client.Client, patient int) (summaries, pointers int) {
	const most = 4
	t, ctx, number := l.t, l.t.Context(), string(l.people.Number(patient))
	version := resultOf(api.ReadPatient(ctx, number)).must(t).Version()
	for _, gender := range []string{"unknown", "female", "male"} {
		patches := []client.Patch{{Op: "replace", Path: "/gender", Value: gender}}
		version = resultOf(api.UpdatePatient(ctx, number, version, patches)).must(t).Version()
	}
	l.addRead(servecmd.DemographicsPath + "/Patient/" + number)
	l.addRead("/patient-record/FHIR/R4/Patient/" + number + "/$everything")
	l.reads = append(l.reads, livedInRead{Request: client.Request{
		Method: http.MethodPost, Path: historyPath, Body: fmt.Appendf(nil, `{"nhsNumber":%q}`, number),
		Header: http.Header{"Content-Type": {"application/json"}}, Idempotent: true,
	}})

	past, span := history.New(l.people).Patient(patient), history.Years(5, history.Today())
	identifier := "https://fhir.nhs.uk/Id/nhs-number|" + number
	l.addRead("/summary-care-record/FHIR/R4/DocumentReference", "patient", identifier)
	for summary := range past.Summaries(span) {
		resultOf(api.UploadSummary(ctx, summary)).must(t)
		l.addRead("/summary-care-record/FHIR/R4/Bundle", "composition.subject:Patient.identifier", identifier,
			"composition.identifier", gjson.GetBytes(summary, "identifier.value").Str)
		summaries++
		if summaries == most {
			break
		}
	}
	l.addRead("/record-locator/consumer/FHIR/R4/DocumentReference", "subject:identifier", identifier)
	for pointer, err := range past.Pointers(span) {
		custodian := gjson.GetBytes(resultOf(pointer, err).must(t), "custodian.identifier.value").Str
		resultOf(api.CreatePointer(ctx, pointer, pointerCaller(custodian))).must(t)
		pointers++
		if pointers == most {
			break
		}
	}
	return summaries, pointers
}

// pointerCaller adds the headers with which a gateway identifies an organisation to the pointer service.
func pointerCaller(ods string) client.Option {
	return func(r *client.Request) {
		r.Header.Set("NHSD-Correlation-Id", "lived-in")
		r.Header.Set("NHSD-Client-RP-Details", `{"developer.app.name":"lived-in","developer.app.id":"lived-in"}`)
		r.Header.Set("NHSD-Connection-Metadata",
			`{"nrl.ods-code":"`+ods+`","nrl.app-id":"lived-in","nrl.permissions":["allow-all-pointer-types"]}`)
	}
}

// historyPath is the admin port's route for the earlier versions of a patient.
const historyPath = adminapi.ServicesPrefix + "history"

// addRead adds a GET request. query has the names and values of its parameters in turn.
func (l *livedIn) addRead(path string, query ...string) {
	values := url.Values{}
	for pair := range slices.Chunk(query, 2) {
		values.Set(pair[0], pair[1])
	}
	l.reads = append(l.reads, livedInRead{Request: client.Request{Path: path, Query: values}})
}

// send sends messages of a prescription.
func (l *livedIn) send(api *client.Client, messages []history.Message) {
	for _, m := range messages {
		send := api.SendPrescriptionMessage
		switch m.Kind {
		case history.Release:
			send = api.ReleasePrescriptions
		case history.Return, history.Withdrawal:
			send = api.SendPrescriptionTask
		case history.Claim:
			send = api.ClaimPrescription
		}
		// A cancellation that precedes its order is stored, although its response is an error.
		if _, err := send(l.t.Context(), l.signed(m)); err != nil && m.Kind != history.Cancellation {
			l.t.Fatalf("%s: %v", m.Kind, err)
		}
	}
}

// awaitStatus waits until the tracker shows a status, because a timer sets some of them.
func (l *livedIn) awaitStatus(api *client.Client, id, want string) {
	testenv.Eventually(l.t, "a prescription has the status "+want, func() bool {
		task := expectItems(l.t, 1, api.TrackPrescriptions(l.t.Context(), url.Values{"identifier": {id}}))[0]
		return gjson.GetBytes(task, "businessStatus.coding.0.code").Str == want
	})
}

// freshValues matches the values that are new in each Bundle.
var freshValues = regexp.MustCompile(`^body\.(id|identifier\.value|timestamp|meta\.lastUpdated)$`)

// send returns the version and each value of the response, by its path.
func (r livedInRead) send(ctx context.Context, api, admin *client.Client) (map[string]string, error) {
	if r.Path == historyPath {
		api = admin
	}
	resp, err := api.Do(ctx, r.Request, pointerCaller("A83008"))
	if err != nil {
		return nil, err
	}
	values := map[string]string{"version": resp.Version()}
	flattenJSON(values, "body", gjson.Parse(baseURLs.ReplaceAllString(string(resp.Body), "")))
	normaliseValues(values)
	return values, nil
}

// normaliseValues removes what is new in each response, and the notes of an order, which the previous release omits.
func normaliseValues(values map[string]string) {
	isBundle := values["body.resourceType"] == "Bundle"
	for key := range values {
		entry, isURL := strings.CutSuffix(key, ".fullUrl")
		isOutcomeURL := isURL && values[entry+".search.mode"] == "outcome"
		isFresh := isBundle && freshValues.MatchString(key)
		resource, _, isNote := strings.Cut(key, ".note.")
		isOrderNote := isNote && values[resource+".resourceType"] == "MedicationRequest"
		if isOutcomeURL || isFresh || isOrderNote {
			delete(values, key)
		}
	}
}

// check repeats the request, and returns an error unless the response is that of the previous release.
func (r livedInRead) check(ctx context.Context, api, admin *client.Client) error {
	got, err := r.send(ctx, api, admin)
	if err != nil {
		return fmt.Errorf("%s: %w", r.Path, err)
	}
	var differences []string
	for key, want := range r.want {
		if got[key] != want {
			differences = append(differences, fmt.Sprintf("%s is %.100q, want %.100q", key, got[key], want))
		}
	}
	for key, value := range got {
		if _, known := r.want[key]; !known {
			differences = append(differences, fmt.Sprintf("%s is %.100q, want none", key, value))
		}
	}
	if len(differences) == 0 {
		return nil
	}
	slices.Sort(differences)
	return fmt.Errorf("%s:\n%s", r.Path, strings.Join(differences[:min(len(differences), 10)], "\n"))
}

// check repeats all reads, each through one of the nodes in turn.
func (l *livedIn) check(when string) {
	for n, node := range l.cluster.nodes {
		api, admin := l.connect(node), l.connectAdmin(node)
		for i := n; i < len(l.reads); i += len(l.cluster.nodes) {
			if err := l.reads[i].check(l.t.Context(), api, admin); err != nil {
				l.t.Errorf("%s: %v", when, err)
			}
		}
	}
}

// startLoad repeats the reads and updates a patient until stop is called. No request may fail, and each update must
// create exactly the next version.
func (l *livedIn) startLoad() (stop func()) {
	api, number := l.connect(l.cluster.nodes[:]...), string(l.people.Number(busyPatient))
	version := resultOf(strconv.Atoi(resultOf(api.ReadPatient(l.t.Context(), number)).must(l.t).Version())).must(l.t)
	reads := slices.DeleteFunc(slices.Clone(l.reads), func(r livedInRead) bool { return r.Path == historyPath })
	round := func(ctx context.Context, i int) error {
		patches := []client.Patch{{Op: "replace", Path: "/birthDate", Value: fmt.Sprintf("1984-04-%02d", 1+i%30)}}
		resp, err := api.UpdatePatient(ctx, number, strconv.Itoa(version+i), patches)
		if err != nil {
			return err
		}
		if want := strconv.Itoa(version + i + 1); resp.Version() != want {
			return fmt.Errorf("an update created version %s, want %s", resp.Version(), want)
		}
		return reads[i%len(reads)].check(ctx, api, nil)
	}
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		rounds := 0
		for ; ctx.Err() == nil; rounds++ {
			if err := round(ctx, rounds); err != nil && ctx.Err() == nil {
				l.t.Errorf("under load: %v", err)
				return
			}
		}
		l.t.Logf("the load made %d updates and as many reads", rounds)
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	l.t.Cleanup(stop)
	return stop
}

// finishPrescriptions sends the remaining messages of the prescriptions that go on to be claimed, and have not expired.
func (l *livedIn) finishPrescriptions() {
	api := l.connect(l.cluster.nodes[:]...)
	for _, p := range l.prescriptions {
		if p.Issues == 1 && !p.isExpired() && p.Messages[len(p.Messages)-1].Kind == history.Claim {
			l.send(api, p.Messages[p.sent:])
			l.awaitStatus(api, p.ID, "0008")
		}
	}
}
