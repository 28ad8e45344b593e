package e2e

import (
	"context"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/pointers"
	"vertebra/storage/record"
)

// secretClass is a set of kinds of data that some callers must not learn.
type secretClass uint8

const (
	// secretPlace is where a restricted or very restricted patient lives, is registered or is treated.
	secretPlace secretClass = 1 << iota
	// secretIdentity is every detail of a very restricted patient except the family name and the birth date.
	secretIdentity
	// secretPharmacy is the pharmacy of a restricted patient, which only the prescription service names.
	secretPharmacy
	// secretDiagnosis is any patient's conditions, results and operations.
	secretDiagnosis
	// secretOpenReferral and secretEndedReferral are the contents of referrals and bookings with and without a pointer.
	secretOpenReferral
	secretEndedReferral
	// secretPersonal is the data that identifies an unrestricted patient, including any free text.
	secretPersonal
)

// secretPatient is a patient of a secretWorld.
type secretPatient struct {
	// index is the argument of citizenNumber.
	index            int
	security, family string
}

// secretPatients each have a resource of every type.
var secretPatients = []secretPatient{{1, "U", "Upton"}, {2, "R", "Rowntree"}, {3, "V", "Varley"}}

func (p secretPatient) number() string { return citizenNumber(p.index) }

// place returns the class of the patient's addresses and contact details.
func (p secretPatient) place() secretClass {
	if p.security == "U" {
		return secretPersonal
	}
	return secretPlace
}

// identity returns the class of the patient's given names, gender and death. A restricted patient's are not secret.
func (p secretPatient) identity() secretClass {
	return map[string]secretClass{"U": secretPersonal, "V": secretIdentity}[p.security]
}

// secret is one value that a world has stored.
type secret struct {
	class   secretClass
	patient secretPatient
	// name describes the value, for example "phone".
	name, value string
}

// secretWorld fills a node with the resources of secretPatients. Two worlds with the same seed are equal, except that
// every secret in the changed classes differs.
type secretWorld struct {
	*spine
	seed    uint64
	changed secretClass
	secrets []secret
	// reads holds the requests that read or search each resource type directly.
	reads map[string][]secretRead
	// last holds the patients that are loaded again after all other resources are stored.
	last []string
}

// secretRead is a GET request with its headers.
type secretRead struct {
	path    string
	headers []string
}

// secretMarker is a visible word in the resources of every type, by which the record search finds them.
const secretMarker = "marker"

// draw returns a secret in a pattern, in which '#' stands for a digit, '@' for an upper-case and '~' for a lower-case letter.
func (w *secretWorld) draw(class secretClass, p secretPatient, name, pattern string) string {
	h := fnv.New64()
	fmt.Fprint(h, p.index, name)
	random, shift := rand.New(rand.NewPCG(w.seed, h.Sum64())), rune(0)
	if class&w.changed != 0 {
		shift = 1
	}
	value := strings.Map(func(c rune) rune {
		n := random.Int32N(1000) + shift
		switch c {
		case '#':
			return '1' + n%9
		case '@':
			return 'A' + n%26
		case '~':
			return 'a' + n%26
		}
		return c
	}, pattern)
	return w.note(secret{class, p, name, value})
}

// either returns the second value if the class is changed, and otherwise the first.
func (w *secretWorld) either(class secretClass, p secretPatient, name, usual, changed string) string {
	if class&w.changed != 0 {
		usual = changed
	}
	return w.note(secret{class, p, name, usual})
}

func (w *secretWorld) note(s secret) string {
	if !slices.Contains(w.secrets, s) {
		w.secrets = append(w.secrets, s)
	}
	return s.value
}

func (w *secretWorld) word(class secretClass, p secretPatient, name string) string {
	return w.draw(class, p, name, "@~~~~~~~~~")
}

func (w *secretWorld) phone(p secretPatient) string {
	return w.draw(p.place(), p, "phone", "07700######")
}

// postcode keeps the district of an unrestricted patient fixed, because pseudonymised exports show it.
func (w *secretWorld) postcode(p secretPatient) string {
	if p.security == "U" {
		return w.draw(p.place(), p, "address-postalcode", "LS6 #@@")
	}
	return w.draw(p.place(), p, "address-postalcode", "@@# #@@")
}

// typed returns a text with details of the patient's own record, as staff type them into any field.
func (w *secretWorld) typed(p secretPatient) string {
	return fmt.Sprint(secretMarker, " at ", w.word(p.place(), p, "street"), " Road, ", w.postcode(p), ", ring ", w.phone(p))
}

// typedConcept returns a CodeableConcept with a SNOMED CT code and typed text in every other string.
func (w *secretWorld) typedConcept(p secretPatient, code string) string {
	local := w.word(p.place()&secretPersonal, p, "local code")
	return fmt.Sprintf(`{"coding":[{"system":"http://snomed.info/sct","code":%q,"display":%q},{"system":"urn:%[3]s","code":%[3]q},`+
		`{"system":"http://snomed.info/sct","code":%[3]q}],"text":%[2]q}`, code, w.typed(p), local)
}

func (w *secretWorld) address(p secretPatient) string {
	return fmt.Sprintf(`{"use":"home","line":["%s Road"],"postalCode":%q}`, w.word(p.place(), p, "street"), w.postcode(p))
}

// siteCode is the ODS code of a place of care, which is only secret for restricted patients.
func (w *secretWorld) siteCode(p secretPatient) string {
	return w.draw(p.place()&secretPlace, p, "site code", "R@@##")
}

func (w *secretWorld) site(p secretPatient) string {
	return fmt.Sprintf(`{"identifier":{"system":%q,"value":%q},"display":%q}`, odsCode, w.siteCode(p), w.word(p.place(), p, "site"))
}

// checkWrite checks the status of a write. It lets the test continue, so that one run reports every outdated fixture.
func (w *secretWorld) checkWrite(response *httptest.ResponseRecorder, status int) gjson.Result {
	w.t.Helper()
	if response.Code != status {
		w.t.Errorf("status %d, want %d: %.1000s", response.Code, status, response.Body)
	}
	return gjson.Parse(response.Body.String())
}

func (w *secretWorld) addRead(resourceType, path string, headers ...string) {
	w.reads[resourceType] = append(w.reads[resourceType], secretRead{path, headers})
}

// secretFixtures store the resources of each type for one patient. A fixture must put secrets wherever its type can hold
// them, include secretMarker, and give any product the lot "LOT" followed by the type. A nil fixture belongs to a type that
// the fixture of another type stores.
var secretFixtures = map[string]func(*secretWorld, secretPatient){
	"Patient":            nil, // newSecretWorld loads patients first.
	"Bundle":             (*secretWorld).storeSummary,
	"Consent":            (*secretWorld).storeOptOut,
	"DocumentReference":  (*secretWorld).storePointer,
	"Immunization":       (*secretWorld).storeVaccination,
	"RequestGroup":       (*secretWorld).storePrescription,
	"MedicationRequest":  nil,
	"MedicationDispense": nil,
	"ServiceRequest":     (*secretWorld).storeReferrals,
	"Appointment":        (*secretWorld).storeBookings,
	"Communication":      (*secretWorld).storeInvitation,
	"Encounter":          (*secretWorld).storeEncounter,
	"Procedure":          (*secretWorld).storeProcedure,
	"Condition":          (*secretWorld).storeCondition,
	"Observation":        (*secretWorld).storeObservation,

	"Task":                  nil, // storePatient applies before the patient is restricted.
	"DeviceUseStatement":    (*secretWorld).storeImplant,
	"DiagnosticReport":      (*secretWorld).storeLabResult,
	"QuestionnaireResponse": (*secretWorld).storeProxyRequest,
}

// newSecretWorld empties the node and fills it.
func newSecretWorld(t *testing.T, s *spine, seed uint64, changed secretClass) *secretWorld {
	s.begin(t)
	w := &secretWorld{spine: s, seed: seed, changed: changed, reads: map[string][]secretRead{}}
	w.register()
	for _, p := range secretPatients {
		w.storePatient(p)
		for _, resourceType := range visibilityPolicy().Types() {
			if store := secretFixtures[resourceType]; store != nil {
				store(w, p)
			}
		}
	}
	w.load(w.last...)
	return w
}

// register stores the sandbox's referral services, and lets the clinicians of two organisations see all pointers.
func (w *secretWorld) register() {
	seed := service.Seed{Now: w.Now(), Take: func(member string, value any) error {
		if member != "mailboxes" {
			return nil
		}
		return value.(interface{ UnmarshalJSON([]byte) error }).UnmarshalJSON([]byte(`"fixtures"`))
	}}
	for _, seeder := range api.Seeders(nil) {
		store, err := seeder(seed)
		if err == nil {
			err = store(w.t.Context(), func(_ context.Context, of record.Subject, fn txn.Func) error {
				w.change(string(of), txn.Rule(of, fn))
				return nil
			})
		}
		if err != nil {
			w.t.Fatal(err)
		}
	}
	for organisation, types := range map[string][]string{
		"A83008": pointers.KnownTypes(), otherOrganisation: pointers.KnownTypes(), "B85001": {crisisPlan},
	} {
		w.change(string(pointers.PermissionKey("sandbox", organisation).Subject), txn.Rule("", func(tx *txn.Tx) error {
			return pointers.Grant(tx, pointers.Permission{Application: "sandbox", Organisation: organisation, Types: types})
		}))
	}
}

// secretBirthDate is the birth date of the restricted patients and of every patient's namesake.
const secretBirthDate = "1984-03-02"

// storePatient loads a patient, an unrestricted number that was merged into the patient's, and an unrestricted namesake.
// With the namesake, an application's search fails with too many matches if it also finds the patient.
func (w *secretWorld) storePatient(p secretPatient) {
	born, gender, death := secretBirthDate, "female", ""
	switch p.security {
	case "U":
		born = w.either(secretPersonal, p, "birthdate", secretBirthDate, "1984-03-03")
	case "V":
		gender = w.either(secretIdentity, p, "gender", "female", "male")
		// No visible record has these years. The record search matches a date's parts separately, and a clock reading
		// could supply the others.
		death = w.either(secretIdentity, p, "death-date", "2003-01-01", "2004-02-02")
	}
	line := func(number, security, more, beside string) string {
		return fmt.Sprintf(`{"resource":{"resourceType":"Patient","id":%q,"meta":{"security":[{"code":%q}]},"gender":%q,"birthDate":%q,
			"name":[{"id":"1","use":"usual","family":%q,"given":[%q]},{"id":"2","use":"maiden","family":%q}],
			"address":[%s,{"use":"temp","text":"Second Home","period":{"start":"2020-01-01","end":"2020-02-01"},"postalCode":%q}],
			"telecom":[{"system":"phone","use":"mobile","value":%q},{"system":"email","use":"home","value":%q}],
			"generalPractitioner":[{"identifier":{"system":%[12]q,"value":%[13]q}}],
			"managingOrganization":{"identifier":{"system":%[12]q,"value":%[14]q}}%[15]s},"pds":{%[16]s}}`,
			number, security, gender, born, p.family, w.word(p.identity(), p, "given"), w.word(p.identity(), p, "family"),
			w.address(p), w.draw(p.place(), p, "address-postcode", "@@# #@@"), w.phone(p),
			strings.Replace(w.draw(p.place(), p, "email", "~~~~~~~~.example.org"), ".", "@", 1), odsCode,
			w.draw(p.place(), p, "general-practitioner", "@#####"), w.draw(p.place(), p, "managing-organization", "@#####"), more, beside)
	}
	died := ""
	if death != "" {
		died = `,"deceasedDateTime":"` + death + `T10:00:00+00:00"`
	}
	w.load(line(p.number(), "U", "", ""))
	w.grantProxies(p)
	w.applyToPractice(p)
	merged := func(more string) string {
		return line(citizenNumber(10+p.index), "U", more, `"supersededBy":"`+p.number()+`"`)
	}
	w.load(line(p.number(), p.security, "", ""), merged(""),
		details{citizenNumber(20 + p.index), p.family, "Ann", "female", secretBirthDate, "HX1 2AB"}.plain())
	if died != "" {
		// The patient dies last, because services reject new care for the dead.
		w.last = append(w.last, line(p.number(), p.security, died, ""), merged(died))
	}
	w.addRead("Patient", pds+"/Patient/"+p.number())
}

func (w *secretWorld) storeSummary(p secretPatient) {
	body := strings.Replace(summaryOf(p.number(), uuid.NewString()), `"title":"Allergies"`,
		`"title":"Allergies","text":{"status":"generated","div":"<div xmlns=\"http://www.w3.org/1999/xhtml\">`+w.typed(p)+`</div>"}`, 1)
	body = withJSON(body, "entry.0.resource.meta.lastUpdated", `"2020-12-14T13:23:10+00:00"`)
	headers := []string{"Content-Type", "application/fhir+json", "NHSD-Session-URID", "555254240100"}
	w.checkWrite(w.ask("user:clinician", "POST", scr+"/Bundle", body, headers...), 201)
	w.addRead("Bundle", scr+"/DocumentReference?patient="+identified+p.number(), headers...)
}

// storeOptOut opts the restricted patients out. The unrestricted one has to stay in pseudonymised exports.
func (w *secretWorld) storeOptOut(p secretPatient) {
	if p.security != "U" {
		w.optOut(p.index)
	}
	w.addRead("Consent", "/national-data-opt-out/STU3/Consent?patient=https://demographics.spineservices.nhs.uk/STU3/Patient/"+p.number(),
		"X-Correlation-ID", uuid.NewString(), "NHSD-Session-URID", "555021935107")
}

func (w *secretWorld) storePointer(p secretPatient) {
	body := withJSON(pointerTo("", p.number()), "id", "", "custodian.identifier.value", `"A83008"`, "description", strconv.Quote(w.typed(p)),
		"content.0.attachment.title", strconv.Quote(w.typed(p)))
	w.checkWrite(w.ask("user:clinician", "POST", producerPath+"/DocumentReference", body,
		"Content-Type", "application/fhir+json", "NHSD-End-User-Organisation-ODS", "A83008"), 201)
	w.addRead("DocumentReference", consumerPath+"/DocumentReference?subject:identifier="+identified+p.number(),
		"NHSD-End-User-Organisation-ODS", otherOrganisation)
}

func (w *secretWorld) storeVaccination(p secretPatient) {
	body := dose(w.t, p.number(), uuid.NewString(), "lotNumber", `"LOTImmunization"`, "contained.0.address", "["+w.address(p)+"]",
		"location", w.site(p), "performer.0.actor.identifier.value", strconv.Quote(w.siteCode(p)),
		"reasonCode", `[{"coding":[{"system":"http://snomed.info/sct","code":"443684005","display":`+strconv.Quote(w.typed(p))+`}]}]`)
	created := w.ask("app:imms", "POST", imms, body)
	w.checkWrite(created, 201)
	w.addRead("Immunization", imms+"/"+path.Base(created.Header().Get("Location")))
}

func (w *secretWorld) storePrescription(p secretPatient) {
	id, now := prescriptionID(p.index), w.Now().UTC()
	pharmacy := w.draw(map[bool]secretClass{true: secretPharmacy}[p.security != "U"], p, "pharmacy", "F@@##")
	replacer := strings.NewReplacer("2026-11-20T11:00:00Z", now.Format(time.RFC3339), "2027-09-01", now.AddDate(0, 9, 0).Format(time.DateOnly),
		"2026-11-20", now.Format(time.DateOnly), "E725A8-A83008-E4287S", id, prescribed, p.number(), "VNE51", pharmacy,
		"Amoxicillin 250mg capsules", w.typed(p))
	send := func(as, at, name string, edits ...string) string {
		body := withJSON(replacer.Replace(prescriptionMessage(w.t.(*testing.T), name)), edits...)
		return w.checkWrite(w.ask(as, "POST", prescriptionBase+at, body, "Content-Type", "application/fhir+json"), 200).Get("id").Raw
	}
	unit := w.word(p.place()&secretPersonal, p, "unit")
	directions := fmt.Sprint(w.word(p.place()&secretPersonal, p, "directions"), " at ", pharmacy, ", ", w.typed(p))
	dosage := fmt.Sprintf(`[{"text":%[1]q,"patientInstruction":%[1]q,"additionalInstruction":[{"text":%[1]q}],"route":%s,
		"timing":{"repeat":{"frequency":2,"period":1,"periodUnit":"d"},"code":{"text":%[1]q}},
		"doseAndRate":[{"doseQuantity":{"value":1,"unit":%[3]q}}]}]`, directions, w.typedConcept(p, "26643006"), unit)
	send("user:prescriber", "/$process-message", "order.json", "entry.1.resource.dosageInstruction", dosage,
		"entry.1.resource.note", fmt.Sprintf(`[{"text":%q}]`, directions),
		"entry.1.resource.dispenseRequest.quantity.unit", strconv.Quote(unit))
	release := send("user:dispenser", "/Task/$release", "release.json")
	send("user:dispenser", "/$process-message", "dispense.json", "entry.0.resource.response.identifier", release,
		"entry.1.resource.dosageInstruction", dosage, "entry.1.resource.quantity.unit", strconv.Quote(unit),
		"entry.2.resource.type.coding.0.code", `"0004"`, "entry.1.resource.medicationCodeableConcept", "",
		"entry.1.resource.medicationReference", `{"reference":"#pack"}`, "entry.1.resource.contained.-1",
		`{"resourceType":"Medication","id":"pack","code":`+snomedConcept("222222", "Amoxil")+`,"batch":{"lotNumber":"LOTMedicationDispense"}}`)
	w.addRead("RequestGroup", prescriptionBase+"/Task?patient:identifier="+p.number())
}

// refer sends a request of the helpline to the centre, and returns the response.
func (w *secretWorld) refer(method, path, body string, status int, headers ...string) gjson.Result {
	headers = append(append(barsHeaders("X27", centre), "Content-Type", "application/fhir+json"), headers...)
	return w.checkWrite(w.ask("app:bars:X27", method, bars+path, body, headers...), status)
}

func (w *secretWorld) storeReferrals(p secretPatient) {
	message := func(class secretClass, name string, edits ...string) string {
		note := strconv.Quote(w.typed(p) + " " + w.word(class, p, name))
		return referralMessage(p.number(), append([]string{msgFocus + "note", `[{"text":` + note + `}]`,
			msgFocus + "code", w.typedConcept(p, "306206005")}, edits...)...)
	}
	ended := w.refer("POST", "/$process-message", message(secretEndedReferral, "ended referral"), 200).Get(msgFocus + "id").Str
	w.refer("POST", "/$process-message", message(secretEndedReferral, "ended referral",
		updating(ended, "entered-in-error", msgFocus+"meta.lastUpdated", `"2026-11-20T10:30:00+00:00"`)...), 200)
	open := w.refer("POST", "/$process-message", message(secretOpenReferral, "open referral"), 200).Get(msgFocus + "id").Str
	w.addRead("ServiceRequest", bars+"/ServiceRequest/"+open, "X-Correlation-Id", uuid.NewString())
}

func (w *secretWorld) storeBookings(p secretPatient) {
	start := w.Now().UTC().Truncate(time.Hour).Add(48 * time.Hour)
	times := fmt.Sprintf(`"start":%q,"end":%q`, start.Format(time.RFC3339), start.Add(10*time.Minute).Format(time.RFC3339))
	book := func(class secretClass, name string) string {
		offer := w.ask("app:bars:X26", "POST", bars+"/Slot", strings.Replace(slotsBody(1), slotTimes, times, 1),
			append(barsHeaders("X26", centre), "Content-Type", "application/fhir+json")...)
		body := appointmentBody(p.number(), w.checkWrite(offer, 200).Get("entry.0.resource.id").Str,
			"comment", strconv.Quote(w.typed(p)+" "+w.word(class, p, name)), "serviceType", "["+w.typedConcept(p, "306206005")+"]")
		return w.refer("POST", "/Appointment", strings.Replace(body, slotTimes, times, 1), 200).Get("id").Str
	}
	w.refer("PUT", "/Appointment/"+book(secretEndedReferral, "cancelled booking"), `{"resourceType":"Appointment","status":"cancelled"}`,
		200, "If-Match", `W/"1"`)
	w.addRead("Appointment", bars+"/Appointment/"+book(secretOpenReferral, "open booking"), "X-Correlation-Id", uuid.NewString())
}

// storeRaw stores a resource without validation, as earlier releases stored submissions.
func (w *secretWorld) storeRaw(p secretPatient, table record.Table, resourceType, fields string) {
	key := record.Key{Subject: record.Subject(p.number()), Table: table, Rest: fmt.Sprint(resourceType, p.index)}
	body := fmt.Sprintf(`{"resourceType":%q,"id":%q,"subject":{"reference":"Patient/%s"},%s}`, resourceType, key.Rest, p.number(), fields)
	write := record.Write{Key: key, Version: 1, Attributes: []byte(resourceType + "\x00" + w.siteCode(p)),
		Body: []byte(strings.NewReplacer("\n", "", "\t", "").Replace(body))}
	w.change(p.number(), func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Subject: key.Subject, Writes: []record.Write{write}}, nil
	})
}

func (w *secretWorld) storeInvitation(p secretPatient) {
	w.storeRaw(p, record.Communications, "Communication",
		`"status":"completed","sent":"2025-01-01T10:00:00Z","category":[{"coding":[{"system":"urn:screening","code":"breast"}]}]`)
}

// storeSubmitted stores an activity with a product, and with a place in each element that all four types have.
// The latitude has many digits, because a search for four of them can match part of a random UUID.
func (w *secretWorld) storeSubmitted(p secretPatient, resourceType, lot, fields string) {
	place := func(name string) string { return w.word(p.place(), p, name) }
	w.storeRaw(p, record.Activities, resourceType, fmt.Sprintf(`%s,"meta":{"source":"https://%[2]s.example"},
		"identifier":[{"system":"https://%[2]s.example","value":"1","assigner":%[3]s}],
		"text":{"status":"generated","div":"<div xmlns=\"http://www.w3.org/1999/xhtml\">%[4]s</div>"},
		"extension":[{"url":"https://trust.example/ward","valueString":%[4]q},{"url":"https://trust.example/at","valueAddress":{"city":%[5]q}}],
		"contained":[{"resourceType":"Location","id":"l","name":%[6]q,"address":{"city":%[5]q},"position":{"latitude":%[7]s,"longitude":1}},
			{"resourceType":"Device","id":"d","lotNumber":%[8]q,"owner":%[3]s,"location":{"reference":"#l"}}]`,
		fields, place("host"), w.site(p), place("ward"), place("town"), place("building"), w.draw(p.place(), p, "latitude", "5#.##########"), lot))
}

func (w *secretWorld) storeEncounter(p secretPatient) {
	w.storeSubmitted(p, "Encounter", "LOTEncounter", fmt.Sprintf(`"status":"finished","class":{"code":"HH"},"type":[%s],
		"reasonCode":[{"text":"Seen at %s"}],"period":{"start":"2025-02-01","end":"2025-02-01"},"serviceProvider":%[3]s,
		"location":[{"location":{"reference":"#l"}}],"hospitalization":{"origin":%[3]s,"destination":%[3]s},
		"participant":[{"individual":{"display":%[4]q}}]`,
		w.typedConcept(p, w.draw(secretDiagnosis, p, "code of Encounter", "######00#")), w.word(p.place(), p, "building"), w.site(p),
		w.word(p.place(), p, "clinician")))
}

func (w *secretWorld) storeProcedure(p secretPatient) {
	w.storeSubmitted(p, "Procedure", "LOTProcedure", fmt.Sprintf(`"status":"completed","code":%s,"performedDateTime":"2025-02-01",
		"location":%[2]s,"performer":[{"actor":{"display":"A nurse"},"onBehalfOf":%[2]s}],"usedReference":[{"reference":"#d"},{"reference":"#l"}],
		"encounter":{"reference":"https://%[3]s.example/Encounter/1"}`,
		w.typedConcept(p, w.draw(secretDiagnosis, p, "code of Procedure", "######00#")), w.site(p), w.word(p.place(), p, "host")))
}

func (w *secretWorld) storeCondition(p secretPatient) {
	w.storeSubmitted(p, "Condition", w.draw(secretDiagnosis, p, "lot of Condition", "@@####"), fmt.Sprintf(`"code":%s,
		"recordedDate":"2025-02-01","asserter":%s,"note":[{"text":%q}],"verificationStatus":{"coding":[{"code":"confirmed"}]}`,
		w.typedConcept(p, w.draw(secretDiagnosis, p, "code of Condition", "######00#")), w.site(p), w.word(p.place(), p, "refuge")))
}

// storeNewbornResult publishes a hearing screen, whose result is stored as an Observation.
func (w *secretWorld) storeNewbornResult(p secretPatient) {
	body := hearingScreen(w.t, p.number(), "entry.3.resource.identifier.0.value", strconv.Quote(w.siteCode(p)),
		"entry.3.resource.name", strconv.Quote(w.word(p.place(), p, "site")),
		"entry.4.resource.outcome", w.typedConcept(p, w.draw(secretDiagnosis, p, "newborn result", "######00#")))
	w.checkWrite(w.ask("nems:A83008", "POST", publishPath, body, hearingHeaders...), 202)
}

func (w *secretWorld) storeObservation(p secretPatient) {
	w.storeNewbornResult(p)
	unit := w.word(p.place()&secretPersonal, p, "unit")
	w.storeSubmitted(p, "Observation", w.draw(secretDiagnosis, p, "lot of Observation", "@@####"), fmt.Sprintf(`"status":"final",
		"code":%s,"effectiveDateTime":"2025-02-01","performer":[%s],
		"valueQuantity":{"value":71.5,"unit":%[3]q,"system":"http://unitsofmeasure.org","code":"kg{%[3]s}"},
		"component":[{"code":{"text":%[3]q},"valueQuantity":{"value":1,"system":"urn:%[3]s","code":%[3]q}}]`,
		w.typedConcept(p, w.draw(secretDiagnosis, p, "code of Observation", "######00#")), w.site(p), unit))
}
