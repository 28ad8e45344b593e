package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
)

const (
	ersBase     = "/referrals/FHIR/STU3"
	ersSearch   = "/HealthcareService/$ers.searchHealthcareServicesForPatient"
	ersCreate   = "/ReferralRequest/$ers.createReferral"
	ersWorklist = "/ReferralRequest/$ers.fetchworklist"
	ersSlots    = "/Slot?schedule.actor:HealthcareService="
	// The clinics of X26 and X27.
	nearClinic, farClinic = "3102", "3101"
	// A worker is an organisation and a business function.
	referrer     = "A83008 REFERRING_CLINICIAN"
	nearProvider = "X26 SERVICE_PROVIDER_CLINICIAN"
	farProvider  = "X27 SERVICE_PROVIDER_CLINICIAN"
	referred     = "patient-access:" + self
	// Paths in a ReferralRequest, and in the request that creates one.
	ersState     = "extension.2.extension.0.valueCoding.code"
	ersComments  = `extension.2.extension.#(url=="comments").valueString`
	ersShortlist = "contained.0.entry.#.item.identifier.value"
	ersPriority  = "parameter.1.resource.contained.0.parameter.0.valueCoding.code"
	ersSpecialty = "parameter.1.resource.contained.0.parameter.1.valueCoding.code"
)

// ersCaller returns the persona and the headers of a worker, or the persona of any other caller.
func ersCaller(caller string) (persona string, headers []string) {
	organisation, function, isWorker := strings.Cut(caller, " ")
	if !isWorker {
		return caller, nil
	}
	return "user:clinician:" + organisation,
		[]string{"NHSD-End-User-Organisation-ODS", organisation, "NHSD-eRS-Business-Function", function}
}

func ersParameters(all ...string) string {
	return `{"resourceType":"Parameters","parameter":[` + strings.Join(all, ",") + `]}`
}

func codingArg(name, code string) string {
	return fmt.Sprintf(`{"name":%q,"valueCoding":{"code":%q}}`, name, code)
}

func ersID(system, value string) string {
	return fmt.Sprintf(`{"system":"http://fhir.nhs.net/Id/%s","value":%q}`, system, value)
}

func ersPatientArg(number string) string {
	return `{"name":"patient","valueIdentifier":` + ersID("nhs-number", number) + `}`
}

func clinicSearchBody(number string, criteria ...string) string {
	return ersParameters(ersPatientArg(number),
		`{"name":"searchCriteria","resource":`+ersParameters(append(criteria, codingArg("specialty", "CARDIOLOGY"))...)+`}`)
}

func shortlistBody(number string, services ...string) string {
	var entries []string
	for _, s := range services {
		entries = append(entries, `{"item":{"identifier":`+ersID("ers-service", s)+`}}`)
	}
	criteria := ersParameters(codingArg("priority", "ROUTINE"), codingArg("specialty", "CARDIOLOGY"),
		`{"name":"postcode","valueString":"LS1 6AE"}`)
	return ersParameters(ersPatientArg(number), `{"name":"shortlist","resource":{"resourceType":"List","contained":[`+
		criteria+`],"entry":[`+strings.Join(entries, ",")+`]}}`)
}

func slotChoiceBody(number, ubrn, version, clinic, slot string) string {
	return fmt.Sprintf(`{"resourceType":"Appointment","status":"booked",%s,"slot":[{"reference":"Slot/%s"}],
		"incomingReferral":[{"reference":"ReferralRequest/%s/_history/%s"}],
		"participant":[{"actor":{"identifier":%s}},{"actor":{"identifier":%s}}]}`,
		slotTimes, slot, ubrn, version, ersID("ers-service", clinic), ersID("nhs-number", number))
}

// decisionBody returns the body of the operation accept, reject or cancel.
func decisionBody(verb, comments string) string {
	noun := map[string]string{"reject": "rejection", "cancel": "cancellation"}[verb]
	if noun == "" {
		return ""
	}
	return ersParameters(codingArg(noun+"Reason", "OTHER"), `{"name":"`+noun+`Comments","valueString":"`+comments+`"}`)
}

func decisionPath(ubrn, verb string) string {
	return "/ReferralRequest/" + ubrn + "/$ers." + verb + "Referral"
}

// cardiologyClinic returns a service for adults that accepts e-referrals.
func cardiologyClinic(organisation, number, endpoint string, longitude float64) string {
	return serviceBody(organisation, number, endpoint, "name", `"Clinic `+number+`"`,
		"specialty", `[{"coding":[{"code":"CARDIOLOGY"}]}]`,
		"extension", `[{"url":"urn:vertebra:age-range","valueRange":{"low":{"value":18}}}]`,
		"contained", fmt.Sprintf(`[{"resourceType":"Location","position":{"latitude":53.8,"longitude":%g}}]`, longitude),
		"referralMethod", `[{"coding":[{"system":"urn:vertebra:referral-method","code":"e-referral"}]}]`)
}

// locateLeeds puts the postcode of patientWithLocation into the directory.
func locateLeeds(t *testing.T, r *rig) {
	const area = `[{"area":{"code":"LS1","latitude":53.8,"longitude":-1.55}}]`
	if status, response := r.operate(t, "POST", "directory/organisations", area); status != 200 {
		t.Fatal(status, response)
	}
}

// ersRig is a barsRig with two clinics that accept e-referrals.
type ersRig struct {
	*barsRig
	env *service.Env
}

func newERSRig(t *testing.T) *ersRig {
	r := &ersRig{barsRig: newBarsRig(t)}
	for _, name := range []string{"user:clinician:A83008", "user:clinician:X26", "user:clinician:X27", "user:clinician:RR8",
		"app:proxies", "proxy:" + someone + ":" + self} {
		r.tokens[access.TokenID(name)], _ = access.PersonaCaller(name)
	}
	r.edge.Mount(func(env *service.Env) service.Module { r.env = env; return service.Module{} })
	r.as("X26", "", "PUT", "/HealthcareService/"+nearClinic, cardiologyClinic("X26", nearClinic, centre, -1.55)).is(201)
	r.as("X27", "", "PUT", "/HealthcareService/"+farClinic, cardiologyClinic("X27", farClinic, helpline, -2.05)).is(201)
	return r
}

func (r *ersRig) ers(caller, method, path, body string, more ...string) personaResponse {
	persona, headers := ersCaller(caller)
	path = ersBase + strings.TrimPrefix(path, "https://spine.example"+ersBase)
	return r.call(persona, method, path, body, append(headers, more...)...)
}

func (r *ersRig) shortlist(number string, edits ...string) (ubrn string) {
	r.Helper()
	r.stepped.ahead.Add(int64(time.Millisecond))
	return r.ers(referrer, "POST", ersCreate, withJSON(shortlistBody(number, nearClinic, farClinic), edits...)).is(201).get("id")
}

func (r *ersRig) slotAt(clinic string) string {
	r.Helper()
	provider := map[string]string{nearClinic: "X26", farClinic: "X27"}[clinic]
	return r.as(provider, clinic, "POST", "/Slot", slotsBody(1)).is(200).get("entry.0.resource.id")
}

func (r *ersRig) read(caller, ubrn string) personaResponse {
	return r.ers(caller, "GET", "/ReferralRequest/"+ubrn, "")
}

// choose books a new slot for the current version of a referral of self.
func (r *ersRig) choose(caller, ubrn, clinic string) personaResponse {
	version := r.read(referrer, ubrn).get("meta.versionId")
	return r.ers(caller, "POST", "/Appointment", slotChoiceBody(self, ubrn, version, clinic, r.slotAt(clinic)))
}

// decide accepts, rejects or cancels the current version of a referral.
func (r *ersRig) decide(caller, ubrn, verb, comments string) personaResponse {
	return r.ers(caller, "POST", decisionPath(ubrn, verb), decisionBody(verb, comments),
		"If-Match", r.read(referrer, ubrn).get(":ETag"))
}

// setBooking changes the status of a booking at the near clinic, as an organisation's application.
func (r *ersRig) setBooking(organisation, id, status string) personaResponse {
	return r.as(organisation, nearClinic, "PUT", "/Appointment/"+id, `{"resourceType":"Appointment","status":"`+status+`"}`,
		"If-Match", r.as("X26", nearClinic, "GET", "/Appointment/"+id, "").get(":ETag"))
}

// worklist returns the UBRNs on a worklist.
func (r *ersRig) worklist(caller, list string, filters ...string) (ubrns []string) {
	r.Helper()
	resp := r.ers(caller, "POST", ersWorklist, ersParameters(append(filters, codingArg("listType", list))...)).is(200)
	for _, reference := range gjson.Parse(resp.get("entry.#.item.reference")).Array() {
		ubrns = append(ubrns, strings.TrimPrefix(reference.Str, "ReferralRequest/"))
	}
	return ubrns
}

// eReferralSamples returns the access samples of the e-Referral Service.
func eReferralSamples() (all []sample) {
	const ubrn, referring, providing = "100000000000", "REFERRING_ADMIN", "SERVICE_PROVIDER_ADMIN"
	for _, s := range [...][5]string{
		{"SearchServicesForPatient", "POST", ersSearch, "W", referring},
		{"CreateEReferral", "POST", ersCreate, "W", referring},
		{"ReadEReferral", "GET", "/ReferralRequest/" + ubrn, "WS", providing},
		{"ReadEReferralVersion", "GET", "/ReferralRequest/" + ubrn + "/_history/1", "WS", referring},
		{"SearchEReferralSlots", "GET", "/Slot", "WS", referring},
		{"BookEReferral", "POST", "/Appointment", "WS", referring},
		{"FetchWorklist", "POST", ersWorklist, "W", providing},
		{"AcceptEReferral", "POST", decisionPath(ubrn, "accept"), "W", providing},
		{"RejectEReferral", "POST", decisionPath(ubrn, "reject"), "W", providing},
		{"CancelEReferral", "POST", decisionPath(ubrn, "cancel"), "WS", referring},
	} {
		all = append(all, sample{table: "e-referrals", operation: s[0], method: s[1], path: ersBase + s[2], who: s[3],
			body: map[string]string{"POST": "{}"}[s[1]], api: "e-referrals", headers: "NHSD-eRS-Business-Function: " + s[4]})
	}
	return all
}

// eReferralRequests returns the disclosure tests' requests. The organisation is both the referrer and the provider.
func eReferralRequests() map[string]func(*disclosureRig) disclosureRequest {
	type builder = func(*disclosureRig) disclosureRequest
	request := func(function, method, path, body string) disclosureRequest {
		return disclosureRequest{method: method, path: ersBase + path, body: body,
			headers: []string{"NHSD-eRS-Business-Function", function + "_CLINICIAN", "If-Match", `W/"2"`}}
	}
	send := func(w *disclosureRig, caller string, r disclosureRequest) gjson.Result {
		_, response := w.ask("", caller, "HTTP", r)
		return gjson.Parse(response[max(0, strings.Index(response, `{"resourceType"`)):])
	}
	atClinic := func(w *disclosureRig, method, path, body string) gjson.Result {
		return send(w, "application",
			disclosureRequest{method: method, path: bars + path, body: body, headers: barsHeaders("A83008", nearClinic)})
	}
	create := func(w *disclosureRig) disclosureRequest {
		if w.ubrn == "" {
			locateLeeds(w.T, w.rig)
			atClinic(w, "PUT", "/Endpoint/"+nearClinic, endpointBody("A83008", "mesh://MAILBOX"))
			atClinic(w, "PUT", "/HealthcareService/"+nearClinic, cardiologyClinic("A83008", nearClinic, nearClinic, -1.55))
		}
		return request("REFERRING", "POST", ersCreate, shortlistBody(w.number, nearClinic))
	}
	book := func(w *disclosureRig) disclosureRequest {
		slot := atClinic(w, "POST", "/Slot", slotsBody(1)).Get("entry.0.resource.id").Str
		return request("REFERRING", "POST", "/Appointment", slotChoiceBody(w.number, w.ubrn, "1", nearClinic, slot))
	}
	// at makes w.ubrn a new referral (version 1) or a booked one (version 2), unless it still is, and then builds a request.
	at := func(version int64, build builder) builder {
		return func(w *disclosureRig) disclosureRequest {
			if send(w, "worker", request("REFERRING", "GET", "/ReferralRequest/"+w.ubrn, "")).Get("meta.versionId").Int() != version {
				w.ubrn = send(w, "worker", create(w)).Get("id").Str
				if version == 2 {
					send(w, "worker", book(w))
				}
			}
			return build(w)
		}
	}
	booked := func(function, method, path, body string) builder {
		return at(2, func(w *disclosureRig) disclosureRequest {
			return request(function, method, strings.Replace(path, "UBRN", w.ubrn, 1), strings.Replace(body, "NUMBER", w.number, 1))
		})
	}
	decide := func(verb string) builder {
		return booked("SERVICE_PROVIDER", "POST", decisionPath("UBRN", verb), decisionBody(verb, storyText))
	}
	return map[string]builder{
		"EReferrals/SearchServicesForPatient": booked("REFERRING", "POST", ersSearch, clinicSearchBody("NUMBER")),
		"EReferrals/CreateEReferral":          create,
		"EReferrals/ReadEReferral":            booked("SERVICE_PROVIDER", "GET", "/ReferralRequest/UBRN", ""),
		"EReferrals/ReadEReferralVersion":     booked("REFERRING", "GET", "/ReferralRequest/UBRN/_history/2", ""),
		"EReferrals/SearchEReferralSlots":     booked("REFERRING", "GET", ersSlots+nearClinic, ""),
		"EReferrals/BookEReferral":            at(1, book),
		"EReferrals/FetchWorklist": booked("SERVICE_PROVIDER", "POST", ersWorklist,
			ersParameters(codingArg("listType", "REFERRALS_FOR_REVIEW"))),
		"EReferrals/AcceptEReferral": decide("accept"),
		"EReferrals/RejectEReferral": decide("reject"),
		"EReferrals/CancelEReferral": decide("cancel"),
	}
}

// eReferralDriver drives e-referrals for TestLifeEventsAgainstAModel. The specialty holds the mark.
func eReferralDriver() *lifeDriver {
	persona, headers := ersCaller(referrer)
	return &lifeDriver{
		openStatus: "active", read: readingType("ServiceRequest"),
		readByID: readingID(persona, ersBase+"/ReferralRequest/", headers...),
		write: func(w *lifeWorld, r *lifeRecord) error {
			w.send("app:bars:X26", "PUT", bars+"/HealthcareService/"+nearClinic,
				cardiologyClinic("X26", nearClinic, centre, -1.55), barsHeaders("X26", "")...)
			return w.created(r, w.send(persona, "POST", ersBase+ersCreate,
				withJSON(shortlistBody(r.under.number, nearClinic), ersSpecialty, strconv.Quote(r.mark())), headers...))
		},
		check: func(w *lifeWorld, r *lifeRecord) {
			list := w.expect(w.send(persona, "POST", ersBase+ersWorklist,
				ersParameters(codingArg("listType", "AWAITING_BOOKING"), codingArg("specialty", r.mark())), headers...), 200)
			w.checkOwner("a worklist", r.under, list.Raw)
			if listed := list.Get("entry.#").Int() == 1; listed != (r.under.isValid() && !r.ended) && !r.mayEnd {
				w.t.Errorf("the worklist of %s (ended: %t) is %s", r.mark(), r.ended, list.Raw)
			}
		},
	}
}

// pagedWorklist has more entries than the first search of a sweep returns.
func pagedWorklist(t *testing.T) pagedList {
	r, link := newERSRig(t), ""
	return pagedList{
		size: 530, items: "entry.#.item.reference", first: ersWorklist + "?_count=150",
		add: func(i int) string {
			if i%10 == 0 {
				r.put(t, patientWithLocation(nth(100+i/10), "U", "Quincey"))
			}
			return "ReferralRequest/" + r.shortlist(nth(100+i/10), ersPriority, []string{`"ROUTINE"`, `"URGENT"`}[i%2])
		},
		get: func(url string) string {
			resp := r.ers(referrer, "POST", url, ersParameters(codingArg("listType", "AWAITING_BOOKING"))).is(200)
			link, _, _ = strings.Cut(strings.TrimPrefix(resp.get(":Link"), "<"), ">")
			return resp.Body.String()
		},
		next: func(string) string { return link },
	}
}

func pagedEReferralSlots(t *testing.T) pagedList {
	r := newERSRig(t)
	return pagedList{size: 45, byOffset: true, items: `entry.#(search.mode=="match")#.resource.id`, first: ersSlots + nearClinic,
		add: func(int) string { return r.slotAt(nearClinic) },
		get: func(url string) string { return r.ers(referrer, "GET", url, "").is(200, "total", "45").Body.String() }}
}
