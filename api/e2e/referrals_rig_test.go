package e2e

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/api/server/edge"
	"vertebra/api/services/events"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

const (
	bars = "/booking-and-referral/FHIR/R4"
	// The sandbox's services, of X26, X27 and A83008.
	centre, helpline, pharmacy = "2000099991", "2000099992", "2000099993"
	dosID, odsCode             = "https://fhir.nhs.uk/Id/dos-service-id", "https://fhir.nhs.uk/Id/ods-organization-code"
	// Paths in a message and in its response.
	msgHeader, msgFocus = "entry.0.resource.", "entry.1.resource."
	errorCode           = "issue.0.details.coding.0.code"
)

// barsHeaders returns the headers of a request from an organisation to a target service.
func barsHeaders(organisation, target string) []string {
	encode := func(format string, a ...any) string {
		return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, format, a...))
	}
	return []string{"X-Correlation-Id", uuid.NewString(), "NHSD-Target-Identifier", encode(`{"system":%q,"value":%q}`, dosID, target),
		"NHSD-End-User-Organisation", encode(`{"resourceType":"Organization","identifier":[{"system":%q,"value":%q}]}`, odsCode, organisation)}
}

// referralMessage returns a new referral from the helpline to the centre, with edits applied.
func referralMessage(number string, edits ...string) string {
	body, err := os.ReadFile("../services/referrals/testdata/referral.json")
	if err != nil {
		panic(err)
	}
	return withJSON(strings.Replace(string(body), self, number, 1), append([]string{"id", strconv.Quote(uuid.NewString())}, edits...)...)
}

// updating returns the edits that turn a message into a status update.
func updating(id, status string, more ...string) []string {
	return append([]string{msgHeader + "reason.coding.0.code", `"update"`, msgFocus + "id", strconv.Quote(id), msgFocus + "status", strconv.Quote(status)}, more...)
}

// between returns the edits that set a message's source and destination.
func between(from, to string, more ...string) []string {
	return append([]string{msgHeader + "source.endpoint", strconv.Quote(dosID + "|" + from), msgHeader + "destination.0.endpoint", strconv.Quote(dosID + "|" + to)}, more...)
}

// responding returns the edits that turn a message into the centre's response to a request.
func responding(request, status string, more ...string) []string {
	return between(centre, helpline, append([]string{msgHeader + "eventCoding.code", `"servicerequest-response"`, msgFocus + "status", strconv.Quote(status),
		msgHeader + "response", `{"code":"ok","identifier":"` + gjson.Get(request, "id").Str + `"}`}, more...)...)
}

// slotTimes are start and end of all slots of these tests.
const slotTimes = `"start":"2026-11-23T10:00:00+00:00","end":"2026-11-23T10:10:00+00:00"`

func slotsBody(n int) string {
	one := `{"resource":{"resourceType":"Slot","status":"free",` + slotTimes + `}}`
	return `{"resourceType":"Bundle","type":"collection","entry":[` + strings.Join(slices.Repeat([]string{one}, n), ",") + `]}`
}

func slotsQuery(status string) string {
	return "/Slot?status=" + status + "&start=ge2026-11-23T10:00:00Z&start=le2026-11-23T11:00:00+01:00&_include=Slot:schedule&_include=Schedule:actor:HealthcareService"
}

func appointmentBody(number, slot string, edits ...string) string {
	return withJSON(`{"resourceType":"Appointment","status":"booked","slot":[{"reference":"Slot/`+slot+`"}],`+slotTimes+`,"participant":[{"actor":{"reference":"Patient/`+number+`"},"status":"accepted"}]}`, edits...)
}

func serviceBody(organisation, number, endpoint string, edits ...string) string {
	return withJSON(fmt.Sprintf(`{"resourceType":"HealthcareService","identifier":[{"system":%q,"value":%q}],"providedBy":[{"identifier":{"system":%q,"value":%q}}],"endpoint":[{"reference":"Endpoint/%s"}]}`,
		dosID, number, odsCode, organisation, endpoint), edits...)
}

func endpointBody(organisation, address string) string {
	return fmt.Sprintf(`{"resourceType":"Endpoint","identifier":[{"system":"urn:e","value":%q}],"status":"active","connectionType":{"code":"hl7-fhir-msg"},"payloadType":[{"coding":[{"code":"bars"}]}],
		"managingOrganization":{"identifier":{"system":%q,"value":%q}},"address":%q}`, uuid.NewString(), odsCode, organisation, address)
}

// steppedCluster runs a transaction in two steps, as a real cluster does: it runs the function, then applies the
// mutation if its preconditions still hold. A fault can be injected in between. Its clock can be advanced concurrently.
type steppedCluster struct {
	*apitest.Cluster
	ahead atomic.Int64
	// fault is called before each mutation is applied. If it returns an error, the transaction fails with that error.
	// It may apply the mutation itself, immediately or later.
	fault func(ctx context.Context, apply func()) error

	mu sync.Mutex
	// due holds the records that have a timer. applied is called with each mutation, in order.
	due     map[record.Key]time.Time
	applied func(record.Mutation)
}

func (c *steppedCluster) Now() time.Time { return c.Time.Add(time.Duration(c.ahead.Load())) }

func (c *steppedCluster) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (backend.Commit, error) {
	for {
		var m record.Mutation
		decided, err := c.Cluster.Update(ctx, subject, request, func(r record.Reader) (_ record.Mutation, err error) {
			m, err = rule(r)
			return record.Mutation{}, err
		})
		if err != nil || decided.Replay != nil || m.IsZero() {
			return decided, err
		}
		if c.fault != nil {
			if err := c.fault(ctx, func() { _, _, _ = c.apply(subject, request, m) }); err != nil {
				return backend.Commit{}, err
			}
		}
		if decided, stale, err := c.apply(subject, request, m); !stale {
			return decided, err
		}
	}
}

func (c *steppedCluster) apply(subject record.Subject, request record.RequestID, m record.Mutation) (decided backend.Commit, stale bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	runs := 0
	decided, err = c.Cluster.Update(context.Background(), subject, request, func(record.Reader) (record.Mutation, error) {
		if runs++; runs > 1 {
			return record.Mutation{}, nil
		}
		return m, nil
	})
	if err != nil || runs != 1 {
		return decided, runs > 1, err
	}
	for _, w := range m.Writes {
		delete(c.due, w.Key)
		for _, p := range w.Postings {
			if micros, ok := p.Due(); ok {
				c.due[w.Key] = time.UnixMicro(micros)
			}
		}
	}
	if c.applied != nil {
		c.applied(m)
	}
	return decided, false, nil
}

// barsRig is a personaRig with the sandbox's fixtures, two people, and the timers and the outbox of a node.
type barsRig struct {
	*personaRig
	stepped *steppedCluster
	node    cluster.Config
	// matched is the number of events that mail has processed.
	matched int
}

func newBarsRig(t *testing.T) *barsRig {
	r := &barsRig{}
	r.personaRig = newPersonaRig(t, func(c *apitest.Cluster) edge.Cluster {
		r.stepped = &steppedCluster{Cluster: c, due: map[record.Key]time.Time{}}
		return r.stepped
	}, "app:bars:X26", "app:bars:X27", "app:bars:A83008", "app:bars:RR8", "app", "user:clinician", "patient-access:"+self, "patient-access:"+someone)
	node := api.NewNode()
	openEdge(t, node.Open, api.Config{Cluster: r.stepped})
	r.node = node.Configure(cluster.Config{})
	seed := service.Seed{Now: r.cluster.Time, Take: func(member string, value any) error {
		if member != "mailboxes" {
			return nil
		}
		return value.(interface{ UnmarshalJSON([]byte) error }).UnmarshalJSON([]byte(`"fixtures"`))
	}}
	for _, seeder := range api.Seeders(nil) {
		store, err := seeder(seed)
		if err == nil {
			err = store(t.Context(), func(ctx context.Context, of record.Subject, fn txn.Func) error {
				_, err := r.stepped.Update(ctx, of, record.RequestID{}, txn.Rule(of, fn))
				return err
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r.put(t, patientWithLocation(self, "U", "Quincey"), patientWithLocation(someone, "U", "Quarles"))
	return r
}

// as sends a request from an organisation to a target service.
func (r *barsRig) as(organisation, target, method, path, body string, headers ...string) personaResponse {
	return r.call("app:bars:"+organisation, method, bars+strings.TrimPrefix(path, "https://spine.example"+bars), body, append(barsHeaders(organisation, target), headers...)...)
}

// send sends a message as the organisation of its source, to its destination.
func (r *barsRig) send(message string, headers ...string) personaResponse {
	number := func(path string) string {
		_, n, _ := strings.Cut(gjson.Get(message, msgHeader+path).Str, "|")
		return n
	}
	organisation := map[string]string{centre: "X26", helpline: "X27", pharmacy: "A83008"}[number("source.endpoint")]
	return r.as(organisation, number("destination.0.endpoint"), "POST", "/$process-message", message, headers...)
}

func (r *barsRig) offer() (slot string) {
	r.Helper()
	return r.as("X26", centre, "POST", "/Slot", slotsBody(1)).is(200).get("entry.0.resource.id")
}

// recordDeath records the death of the patient self.
func (r *barsRig) recordDeath() {
	r.call("user:clinician", "PATCH", pds+"/Patient/"+self, `{"patches":[{"op":"add","path":"/deceasedDateTime","value":"2026-11-19T10:00:00+00:00"},
		{"op":"add","path":"/extension/-","value":{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-DeathNotificationStatus","extension":[{"url":"deathNotificationStatus",
		"valueCodeableConcept":{"coding":[{"system":"https://fhir.hl7.org.uk/CodeSystem/UKCore-DeathNotificationStatus","code":"1"}]}}]}}]}`,
		"Content-Type", "application/json-patch+json", "If-Match", r.call("user:clinician", "GET", pds+"/Patient/"+self, "").get(":ETag")).is(200)
}

// pointers searches for a patient's pointers.
func (r *barsRig) pointers(number string) personaResponse {
	r.Helper()
	return r.call("app", "GET", consumer+"?subject:identifier="+identified+number, "", "NHSD-End-User-Organisation-ODS", "A83008").is(200)
}

// advance moves the clock, and runs the timers and tasks that are due then, as the leaders of shards do.
func (r *barsRig) advance(d time.Duration) {
	r.stepped.ahead.Add(int64(d))
	now := r.stepped.Now()
	r.stepped.mu.Lock()
	all := maps.Clone(r.stepped.due)
	r.stepped.mu.Unlock()
	for key, at := range all {
		view, _ := r.cluster.View(r.Context(), key.Subject, base.Freshness{})
		was, _, _ := view.Get(key)
		r.stepped.mu.Lock()
		still := r.stepped.due[key].Equal(at)
		r.stepped.mu.Unlock()
		if at.After(now) || !still || was.Version == 0 {
			continue
		}
		rule := r.node.Timers[key.Table]
		if task := r.node.Tasks[key.Table]; task != nil {
			job, err := task(view, key, now)
			if err != nil {
				r.Error(err)
				continue
			}
			rule = job(r.Context())
		}
		_, _ = r.stepped.Update(r.Context(), key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) { // a failed timer stays due
			if is, _, _ := v.Get(key); is.Version != was.Version {
				return record.Mutation{}, nil
			}
			m, err := rule(v, key, now)
			m.Reads = append(m.Reads, record.Read{Key: key, Version: was.Version})
			return m, err
		})
	}
}

// mail returns the notices of the events since it was last called, and a line that names mailbox and subject of each.
func (r *barsRig) mail() (notices []events.Notice, line string) {
	r.Helper()
	var names []string
	for ; r.matched < len(r.events); r.matched++ {
		e := r.events[r.matched]
		view, _ := r.cluster.View(r.Context(), e.Subject, base.Freshness{})
		deliveries, err := r.node.Outbox.Match(view, jobapi.Event{Event: e, EventID: jobapi.EventID{Shard: 1, Index: uint64(r.matched)}})
		if err != nil {
			r.Fatal(err)
		}
		for _, d := range deliveries {
			n, err := events.DecodeNotice(d.Body)
			if n.Relay != nil { // for subscribers under a merged number
				continue
			}
			if err == nil && n.Parts != nil {
				n.Body, err = n.Parts.Read(view)
			}
			if err != nil || n.Workflow != "BARS_MESSAGE" || n.LocalID != gjson.GetBytes(n.Body, "id").Str {
				r.Fatal(err, n)
			}
			notices, names = append(notices, n), append(names, n.Mailbox+" "+n.Subject)
		}
	}
	return notices, strings.Join(names, ", ")
}

// mailed checks the notices since the last call to mail.
func (r *barsRig) mailed(want string) []events.Notice {
	r.Helper()
	notices, got := r.mail()
	if got != want {
		r.Fatalf("mailed %q, want %q", got, want)
	}
	return notices
}

// referralSamples returns the access samples of the referrals service.
func referralSamples() (all []sample) {
	add := func(operation, method, path, who string) {
		all = append(all, sample{"referrals", operation, method, bars + path, map[bool]string{true: "{}"}[method[0] == 'P'], who, "", "booking-and-referral", "", ""})
	}
	for kind, path := range map[string]string{"Referral": "/ServiceRequest", "Appointment": "/Appointment"} {
		add("Read"+kind, "GET", path+anID, "WAPS")
		add("Search"+kind+"s", "GET", path, "APS")
	}
	add("SendReferralMessage", "POST", "/$process-message", "AP")
	add("CreateAppointment", "POST", "/Appointment", "AP")
	add("UpdateAppointment", "PUT", "/Appointment"+anID, "APS")
	add("SearchSlots", "GET", "/Slot", "AP")
	add("OfferSlots", "POST", "/Slot", "AP")
	add("DeleteSlot", "DELETE", "/Slot"+anID, "AP")
	add("SearchEncounters", "GET", "/Encounter", "WAPS")
	add("NoteEncounter", "POST", "/Encounter", "AP")
	add("SearchMessageDefinitions", "GET", "/MessageDefinition", "AP")
	for _, kind := range []string{"HealthcareService", "Endpoint"} {
		add("Search"+kind+"s", "GET", "/"+kind, "AP")
		add("Create"+kind, "POST", "/"+kind, "AP")
		add("Read"+kind, "GET", "/"+kind+anID, "AP")
		add("Put"+kind, "PUT", "/"+kind+anID, "AP")
		add("Delete"+kind, "DELETE", "/"+kind+anID, "AP")
	}
	return all
}

// referralRequests returns the disclosure test's referral requests. The organisation has two services, and each request
// creates its own fixtures.
func referralRequests() map[string]func(*disclosureRig) disclosureRequest {
	request := func(method, path, body string) disclosureRequest {
		return disclosureRequest{method: method, path: bars + path, body: body, headers: append(barsHeaders("A83008", centre), "If-Match", `W/"1"`)}
	}
	get := func(w *disclosureRig, r disclosureRequest, path string) string {
		_, resp := w.ask("", "application", "HTTP", r)
		return gjson.Get(resp[max(0, strings.Index(resp, `{"resourceType"`)):], path).Str
	}
	registering := func(method, path, body string) disclosureRequest {
		return disclosureRequest{method: method, path: bars + path, body: body, headers: barsHeaders("A83008", centre)}
	}
	register := func(w *disclosureRig, number string) string {
		get(w, registering("PUT", "/Endpoint/"+number, endpointBody("A83008", "mesh://MAILBOX")), "id")
		return get(w, registering("PUT", "/HealthcareService/"+number, serviceBody("A83008", number, number)), "id")
	}
	refer := func(w *disclosureRig) disclosureRequest {
		return request("POST", "/$process-message", referralMessage(w.number, between(register(w, uuid.NewString()), centre,
			"entry.2.resource", w.copied("me"), "entry.4", `{"fullUrl":"urn:uuid:gp","resource":`+practice+`}`, "entry.5", `{"resource":`+relative+`}`,
			msgFocus+"note", `[{"text":`+strconv.Quote(story)+`}]`, msgFocus+"category.0.coding.1.code", strconv.Quote(w.useCase()))...))
	}
	slot := func(w *disclosureRig) string {
		return get(w, request("POST", "/Slot", slotsBody(1)), "entry.0.resource.id")
	}
	book := func(w *disclosureRig) disclosureRequest {
		return request("POST", "/Appointment", appointmentBody(w.number, slot(w), "comment", strconv.Quote(story)))
	}
	ofPerson := func(kind string) func(*disclosureRig) disclosureRequest {
		return func(w *disclosureRig) disclosureRequest {
			return request("GET", "/"+kind+"?patient:identifier="+identified+w.number, "")
		}
	}
	all := map[string]func(*disclosureRig) disclosureRequest{
		"SendReferralMessage": refer,
		"ReadReferral": func(w *disclosureRig) disclosureRequest {
			return request("GET", "/ServiceRequest/"+get(w, refer(w), msgFocus+"id"), "")
		},
		"SearchReferrals":    ofPerson("ServiceRequest"),
		"SearchAppointments": ofPerson("Appointment"),
		"SearchEncounters":   ofPerson("Encounter"),
		"CreateAppointment":  book,
		"ReadAppointment": func(w *disclosureRig) disclosureRequest {
			return request("GET", "/Appointment/"+get(w, book(w), "id"), "")
		},
		"UpdateAppointment": func(w *disclosureRig) disclosureRequest {
			return request("PUT", "/Appointment/"+get(w, book(w), "id"), `{"resourceType":"Appointment","status":"cancelled"}`)
		},
		"NoteEncounter": func(w *disclosureRig) disclosureRequest {
			return request("POST", "/Encounter", encounterBody(w.number, "2026-11-20"))
		},
		"OfferSlots":  func(*disclosureRig) disclosureRequest { return request("POST", "/Slot", slotsBody(1)) },
		"SearchSlots": func(*disclosureRig) disclosureRequest { return request("GET", slotsQuery("free,busy"), "") },
		"DeleteSlot":  func(w *disclosureRig) disclosureRequest { return request("DELETE", "/Slot/"+slot(w), "") },
		"SearchMessageDefinitions": func(*disclosureRig) disclosureRequest {
			return request("GET", "/MessageDefinition?context="+dosID+"|"+centre, "")
		},
	}
	for kind, body := range map[string]func(id string) string{
		"HealthcareService": func(id string) string { return serviceBody("A83008", id, id) },
		"Endpoint":          func(string) string { return endpointBody("A83008", "mesh://MAILBOX") },
	} {
		all["Search"+kind+"s"] = func(*disclosureRig) disclosureRequest {
			return registering("GET", "/"+kind+"?"+kind+".identifier="+dosID+"|"+centre, "")
		}
		all["Create"+kind] = func(*disclosureRig) disclosureRequest { return registering("POST", "/"+kind, body(uuid.NewString())) }
		all["Put"+kind] = func(*disclosureRig) disclosureRequest { return registering("PUT", "/"+kind+"/"+centre, body(centre)) }
		all["Read"+kind] = func(*disclosureRig) disclosureRequest { return registering("GET", "/"+kind+"/"+centre, "") }
		all["Delete"+kind] = func(w *disclosureRig) disclosureRequest {
			return registering("DELETE", "/"+kind+"/"+register(w, uuid.NewString()), "")
		}
	}
	named := map[string]func(*disclosureRig) disclosureRequest{}
	for operation, ask := range all {
		named["Referrals/"+operation] = func(w *disclosureRig) disclosureRequest {
			register(w, centre)
			return ask(w)
		}
	}
	return named
}

// useCase returns the next use case in turn, so that referrals from the same contact do not conflict.
func (w *disclosureRig) useCase() string {
	all := strings.Fields("a1t1 a1t2 a1t3 a1t4 a1t5 a1t6 a1t7 a1t8 a1t9 a2t1 a2t2 a2t3 a2t4 a3t1 a4t1 a4t2 a4t3 a5t1 a5t2 a5t3 a6t1 a6t2 a6t3")
	w.referred++
	return all[w.referred%len(all)]
}

func encounterBody(number, start string) string {
	return fmt.Sprintf(`{"resourceType":"Encounter","status":"finished","class":{"code":"VR"},"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}},"period":{"start":%q}}`, number, start)
}
