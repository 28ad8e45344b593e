package e2e

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/framework/access"
	"vertebra/api/framework/fact"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

const (
	imms       = "/immunisation-fhir-api/FHIR/R4/Immunization"
	formType   = "application/x-www-form-urlencoded"
	diagnosis  = "issue.0.diagnostics"
	byPerson   = imms + "?-immunization.target=FLU,MMR&patient.identifier=" + identified
	bySupplier = imms + "?identifier=https://pharmacy.example/vaccinations|"
	mmr        = `[{"coding":[{"system":"http://snomed.info/sct","code":"36653000"}]},{"coding":[{"system":"http://snomed.info/sct","code":"14189004"}]},{"coding":[{"system":"http://snomed.info/sct","code":"36989005"}]}]`
	diseases   = "protocolApplied.0.targetDisease"
)

// dose returns an Immunization with the given NHS number, supplier identifier and edits.
func dose(t testing.TB, number, value string, edits ...string) string {
	body, err := os.ReadFile("../services/immunisations/testdata/immunization.json")
	if err != nil {
		t.Fatal(err)
	}
	return withJSON(strings.Replace(string(body), "9991679847", number, 1), append([]string{"identifier.0.value", strconv.Quote(value)}, edits...)...)
}

// immunization returns a dose with the patient's location in every field that can hold it.
func (w *disclosureRig) immunization(value string) string {
	return dose(w, w.number, value, "contained.0.address", `[{"line":["1 Secret Street"],"postalCode":"LS1 6AE"}]`, "patient.display", `"of Hidden Town"`,
		"location.display", `"Hidden Town Surgery"`, "performer.0.actor.identifier.value", `"Y12345"`, "performer.1", `{"actor":{"display":"Hidden Town Surgery"}}`,
		"reasonCode", `[{"text":`+strconv.Quote(story)+`}]`, "contained.0.birthDate", `"1984-03-02"`)
}

func (w *disclosureRig) vaccinate(value string) (id string) {
	_, resp := w.ask("Immunisations/CreateImmunization", "application", "HTTP", disclosureRequest{method: "POST", path: imms, body: w.immunization(value)})
	_, rest, _ := strings.Cut(resp, "/Immunization/")
	return rest[:min(36, len(rest))]
}

func (w *disclosureRig) immunizationID() string { return w.vaccinate(uuid.NewString()) }

func (w *disclosureRig) correctImmunization() disclosureRequest {
	value := uuid.NewString()
	id := w.vaccinate(value)
	return disclosureRequest{method: "PUT", path: imms + "/" + id, body: withJSON(w.immunization(value), "id", strconv.Quote(id)), headers: []string{"E-Tag", "1"}}
}

func newImmsRig(t *testing.T) *personaRig {
	return newPersonaRig(t, nil, "app", "app:imms", "app:imms-flu", "user:clinician", "patient-access:"+self, "nems:A83008")
}

// signals returns the signals of all mutations, as the events service decodes them.
func (r *personaRig) signals() (all []events.CloudEvent) {
	for _, e := range r.events {
		if e.Type != fact.Signal {
			continue
		}
		f, _ := fact.Parse(e)
		signal, err := events.ParseCloudEvent(f.Detail)
		if err != nil {
			r.Fatal(err, string(f.Detail))
		}
		all = append(all, signal)
	}
	return all
}

func TestImmunisationLife(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	r.put(t, patientWithLocation(self, "U", "Quincey"))
	first, retry := dose(t, self, "a"), []string{"X-Request-ID", uuid.NewString()}
	at := r.call("app:imms", "POST", imms, first, retry...).is(201, ":E-Tag", "1", ":ETag", `W/"1"`, ":Content-Length", "0").get(":Location")
	r.call("app:imms", "POST", imms, first, retry...).is(201, ":Location", at)
	r.call("app:imms", "POST", imms, dose(t, someone, "a")).is(422, "issue.0.details.coding.0.code", "DUPLICATE", "meta.profile.0", "~UKCore-OperationOutcome", "id", "~-")

	id := path.Base(at)
	next := withJSON(first, "id", strconv.Quote(id), "lotNumber", `"L2"`)
	for _, c := range []struct{ body, tag, want string }{
		{next, "", "version not specified in the request headers"},
		{next, "0", "version:0 in the request headers is invalid."},
		{"{", "1", "Request's body contains malformed JSON: "},
		{first, "1", "The provided immunization id:" + id + " doesn't match"},
		{withJSON(next, "identifier.0.value", `"b"`), "9", "errors: identifier[0].value doesn't match with the stored content"},
		{withJSON(next, "identifier.0.system", `"b"`), "1", "errors: identifier[0].system doesn't match"},
		{withJSON(next, "identifier.0", `{"system":"b","value":"b"}`), "1", "identifier[0].system and identifier[0].value doesn't match"},
		{strings.Replace(next, self, someone, 1), "1", "contained[?(@.resourceType=='Patient')].identifier[0].value doesn't match"},
		{next, "2", "version is inconsistent with the existing version."},
	} {
		r.call("app:imms", "PUT", at, c.body, "E-Tag", c.tag).is(400, diagnosis, "~"+c.want)
	}
	r.call("app:imms", "PUT", imms+anID, withJSON(next, "id", strconv.Quote(anID[1:])), "E-Tag", "1").is(404)
	for range 2 {
		r.call("app:imms", "PUT", at, next, append(retry, "If-Match", `W/"1"`)...).is(200, ":E-Tag", "2")
	}
	r.call("app:imms", "GET", at, "").is(200, "lotNumber", "L2", "meta.versionId", "2", ":E-Tag", "2")

	for range 2 {
		r.call("app:imms", "DELETE", at, "", retry...).is(204)
	}
	r.call("app:imms", "DELETE", at, "").is(404)
	r.call("app:imms", "GET", bySupplier+"a", "").is(200, "total", "0", "entry", "[]")
	r.call("app:imms", "POST", imms, first).is(201, ":Location", at, ":E-Tag", "3")
	r.call("app:imms", "DELETE", at, "").is(204)
	r.call("app:imms", "PUT", at, next, "E-Tag", "77").is(200, ":E-Tag", "4")

	// Another patient's record can take the identifier of a deleted record, and then keeps it.
	r.call("app:imms", "DELETE", at, "").is(204)
	other := r.call("app:imms", "POST", imms, dose(t, someone, "a")).is(201, ":E-Tag", "1").get(":Location")
	r.call("app:imms", "PUT", at, next, "E-Tag", "4").is(422)
	r.call("app:imms", "GET", at, "").is(404)
	r.call("app:imms", "GET", bySupplier+"a&_elements=id,meta", "").is(200, "entry.#", "1",
		"entry.0.resource", `{"resourceType":"Immunization","id":"`+path.Base(other)+`","meta":{"versionId":"1"}}`)

	var actions []string
	for _, signal := range r.signals() {
		actions = append(actions, signal.Filtering["action"])
	}
	if got := strings.Join(actions, " "); got != "CREATE UPDATE DELETE UPDATE DELETE UPDATE DELETE CREATE" {
		t.Error(got)
	}
	signal := r.signals()[0]
	if got, want := fmt.Sprint(signal.Subject, " ", signal.DataRef, " ", signal.Time.UTC(), " ", signal.Filtering), self+" "+at+" 2025-11-04 10:20:00 +0000 UTC "+
		"map[action:CREATE generalpractitioner:Y12345 immunisationtype:FLU sourceapplication:sandbox-imms sourceorganisation:FX127 subjectage:37]"; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func TestImmunisationAccess(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	const typeRefused, refused = "Unauthorized request for vaccine type", "Unauthorized request"
	flu := r.call("app:imms-flu", "POST", imms, dose(t, self, "flu")).is(201).get(":Location")
	measles := r.call("app:imms", "POST", imms, dose(t, someone, "mmr", diseases, mmr)).is(201).get(":Location")
	r.call("", "GET", flu, "", "Authorization", "").is(401, "issue.0.code", "expired", "issue.0.details.coding.0.code", "SEND_UNAUTHORIZED")
	r.call("app", "GET", imms+"/a_b", "").is(400, "issue.0.code", "invalid")
	r.call("app", "GET", imms+anID, "").is(403, diagnosis, refused)
	r.call("app:imms-flu", "GET", imms+anID, "").is(404)
	r.call("app:imms-flu", "GET", measles, "").is(403, diagnosis, typeRefused)
	r.call("app:imms-flu", "GET", bySupplier+"mmr", "").is(403, diagnosis, typeRefused)
	r.call("app:imms-flu", "DELETE", measles, "").is(403, diagnosis, typeRefused)
	r.call("app:imms-flu", "PUT", flu, dose(t, self, "flu", "id", strconv.Quote(path.Base(flu)), diseases, mmr), "E-Tag", "1").is(403, diagnosis, typeRefused)
	r.call("app:imms-flu", "PUT", measles, dose(t, someone, "mmr", "id", strconv.Quote(path.Base(measles))), "E-Tag", "1").is(403, diagnosis, typeRefused)
	r.call("app:imms-flu", "GET", byPerson+someone, "").is(200, "total", "0", "entry.0.resource.issue.0.code", "unauthorized", "entry.0.resource.issue.0.severity", "warning")
	r.call("user:clinician", "GET", measles, "").is(200)
	r.call("user:clinician", "DELETE", measles, "").is(403, diagnosis, refused)
	r.call("patient-access:"+self, "GET", flu, "").is(200)
	for _, at := range []string{measles, bySupplier + "mmr", byPerson + someone} {
		r.call("patient-access:"+self, "GET", at, "").is(403, diagnosis, refused)
	}
	r.call("app:imms", "PATCH", flu, "").is(405, ":Allow", "GET, PUT, DELETE", "issue.0.details.coding.0.code", "NOT-SUPPORTED")
	r.call("app:imms", "POST", imms, dose(t, self, "long", "lotNumber", strconv.Quote(strings.Repeat("x", 64<<10)))).is(413, "issue.0.code", "too-long")
}

func TestImmunisationSearch(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	r.put(t, patientWithLocation(self, "U", "Quincey"))
	nurse := []string{"contained.1", `{"resourceType":"Practitioner","id":"n"}`, "performer.1", `{"actor":{"reference":"#n"}}`}
	r.call("app:imms", "POST", imms, dose(t, self, "old", append(nurse, "occurrenceDateTime", `"2020-06-01T00:30:00+01:00"`)...)).is(201)
	r.call("app:imms", "POST", imms, dose(t, formerNumber, "merged", "occurrenceDateTime", `"2022-01-01"`, diseases, mmr)).is(201)
	at := r.call("app:imms", "POST", imms, dose(t, self, "new")).is(201).get(":Location")
	r.merge(formerNumber, self)

	const values = `entry.#(search.mode=="match")#.resource.identifier.0.value`
	for _, number := range []string{self, formerNumber} {
		found := r.call("patient-access:"+self, "GET", byPerson+number, "")
		found.is(200, "total", "3", values, `["new","merged","old"]`, "link.0.relation", "self", "entry.0.fullUrl", at,
			"entry.1.resource.patient.identifier.value", formerNumber, "entry.2.resource.performer.#", "1", "entry.2.resource.identifier.0.use", "official",
			"entry.2.resource.patient.reference", found.get("entry.3.fullUrl"), "entry.3.resource.id", self, "entry.#.resource.contained", "[]")
	}
	r.call("app:imms", "GET", byPerson+self+"&-date.from=2020-06-01&-date.to=2022-01-01", "").is(200, values, `["merged","old"]`)
	r.call("app:imms", "POST", imms+"/_search?patient.identifier="+identified+self, "target-disease=http%3A%2F%2Fsnomed.info%2Fsct%7C14189004", "Content-Type", formType).is(200, values, `["merged"]`)
	r.call("app:imms", "POST", imms+"/_search", "{}").is(415)

	for i := range 18 {
		r.call("app:imms", "POST", imms, dose(t, someone, fmt.Sprint(i), "lotNumber", strconv.Quote(strings.Repeat("x", 60<<10)))).is(201)
	}
	r.call("app:imms", "GET", byPerson+someone, "").is(400, diagnosis, "Search returned too many results. Please narrow down the search")
}

func TestImmunisationsOfRestrictedPeople(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	at := r.call("app:imms", "POST", imms, dose(t, formerNumber, "a")).is(201).get(":Location")
	person := func(code string) {
		r.loadPerson(strings.Replace(patientWithLocation(self, code, "Quincey"), `"versionId":"1",`, "", 1))
	}
	person("R")
	r.merge(formerNumber, self)
	r.call("app:imms", "GET", at, "").is(200, "contained.0.address", `[{"postalCode":"ZZ99 3CZ"}]`, "performer.0.actor.identifier.value", "N2N9I", "location", "", "contained.0.name.0.family", "Okoro")
	for _, search := range []string{byPerson + self, bySupplier + "a"} {
		r.call("app:imms", "GET", search, "").is(200, "entry.0.resource.performer.0.actor.identifier.value", "N2N9I", "entry.0.resource.location", "")
	}
	person("V")
	r.call("app:imms", "GET", at, "").is(404)
	r.call("app:imms", "DELETE", at, "").is(404)
	r.call("app:imms", "GET", byPerson+self, "").is(200, "entry", "[]")
	r.call("app:imms", "GET", bySupplier+"a", "").is(200, "entry", "[]")
	person("U")
	r.call("app:imms", "GET", at, "").is(200, "contained.0.address.0.postalCode", "LS7 4QT", "location.identifier.value", "FX127")
}

// Exactly one of several concurrent requests for the same identifier or version succeeds.
func TestImmunisationRaces(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	var at atomic.Value
	race := func(good, bad int, request func(i int) personaResponse) {
		t.Helper()
		statuses := make([]int, 8)
		var clients sync.WaitGroup
		for i := range statuses {
			clients.Go(func() {
				a := request(i)
				statuses[i] = a.Code
				if a.Code == 201 {
					at.Store(a.get(":Location"))
				}
			})
		}
		clients.Wait()
		slices.Sort(statuses)
		if statuses[0] != good || statuses[1] != bad || statuses[7] != bad {
			t.Fatal(statuses)
		}
	}
	for round := range 10 {
		value := fmt.Sprint(round)
		race(201, 422, func(i int) personaResponse {
			return r.call("app:imms", "POST", imms, dose(t, []string{self, someone}[i%2], value))
		})
		url := at.Load().(string)
		body := r.call("app:imms", "GET", url, "").is(200).Body.String()
		put := func(int) personaResponse { return r.call("app:imms", "PUT", url, body, "E-Tag", "1") }
		race(200, 400, put)
		race(204, 404, func(int) personaResponse { return r.call("app:imms", "DELETE", url, "") })
		race(200, 400, put)
	}
}

func TestImmunisationLimitOfAPerson(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	_, err := r.cluster.Update(t.Context(), self, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Subject: self, Writes: []record.Write{{Key: record.Key{Subject: self, Table: record.ImmunisationIdentifiers}, Version: 1999}}}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	r.call("app:imms", "POST", imms, dose(t, self, "last")).is(201)
	r.call("app:imms", "POST", imms, dose(t, self, "more")).is(422, "issue.0.code", "too-costly")
	r.call("app:imms", "POST", imms, dose(t, someone, "more")).is(201) // the rejected request reserved nothing
}

func TestOperatorsAddVaccineTypes(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	const types = "/admin/v1/vaccine-types"
	chickenpox := dose(t, self, "a", diseases+".0.coding.0.code", `"38907003"`)
	r.call("app:imms", "POST", imms, chickenpox).is(400)
	for body, want := range map[string]string{
		`{"type":"X","diseases":["38907004"]}`:   "is not a SNOMED code",
		`{"type":"X","diseases":["6142004"]}`:    "the vaccine type FLU",
		`{"type":"FLU","diseases":["38907003"]}`: "cannot be changed",
		`{"type":"A.B","diseases":["38907003"]}`: "1 to 32 letters",
		`{"type":"X"}`:                           "1 to 20 diseases",
	} {
		r.call("", "POST", types, body).is(400, "@this", "~"+want)
	}
	for range 2 {
		r.call("", "POST", types, `{"type":"varicella","diseases":["38907003"]}`).is(200, "VARICELLA.0", "38907003", "FLU.0", "6142004")
	}
	r.call("app:imms", "POST", imms, chickenpox).is(201)
	for _, target := range []string{"VARICELLA", "*"} {
		r.call("app:imms", "GET", imms+"?-immunization.target="+target+"&patient.identifier="+identified+self, "").is(200, "total", "1", "entry.#", "2")
	}
}

// publishDose publishes a message that was written on a day of November 2025, and returns the patient's vaccinations.
func (r *personaRig) publishDose(number, kind, day string, edits ...string) personaResponse {
	r.Helper()
	r.call("", "POST", "/admin/v1/organisations", `{"ods":"A83008","asids":["200000000115"]}`).is(200)
	message, err := os.ReadFile("../services/immunisations/testdata/message.json")
	if err != nil {
		r.Fatal(err)
	}
	body := withJSON(strings.ReplaceAll(string(message), "9991679847", number), append([]string{
		"entry.0.resource.extension.1.valueCodeableConcept.coding.0.code", strconv.Quote(kind),
		"entry.0.resource.meta.lastUpdated", `"2025-11-` + day + `T15:00:00+00:00"`}, edits...)...)
	r.call("nems:A83008", "POST", nems+"/Events/1/$process-message", body, "fromASID", "200000000115", "toASID", "200000000115",
		"InteractionID", "urn:nhs:names:services:events:Vaccinations.Write").is(202)
	return r.call("app:imms", "GET", byPerson+number, "")
}

func TestADelayedMessageDoesNotUndoAWithdrawal(t *testing.T) {
	t.Parallel()
	for name, history := range map[string][]string{
		"deleted":           {"new 01", "delete 05"},
		"entered in error":  {"new 01", `update 05 entry.1.resource.status "entered-in-error"`},
		"not given":         {"new 01", "update 05 entry.1.resource.notGiven true"},
		"deleted again":     {"new 01", "delete 02", "delete 05", "delete 03"},
		"before its record": {"delete 05"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newImmsRig(t)
			r.put(t, patientWithLocation(self, "U", "Quincey"))
			for _, message := range history {
				words := strings.Fields(message)
				r.publishDose(formerNumber, words[0], words[1], words[2:]...)
			}
			r.publishDose(formerNumber, "update", "04").is(200, "total", "0")
			r.merge(formerNumber, self)
			r.publishDose(self, "update", "05").is(200, "total", "0")
			r.publishDose(self, "update", "06").is(200, "total", "1")
		})
	}
}

func TestOnlyItsSupplierWithdrawsAPublishedVaccination(t *testing.T) {
	t.Parallel()
	r, token := newImmsRig(t), access.TokenID("nems:A83008")
	r.publishDose(self, "delete", "05")
	supplier := r.tokens[token]
	supplier.Application = "another"
	r.tokens[token] = supplier
	r.publishDose(self, "new", "01", "entry.3.resource.identifier.0.value", `"B86016"`).is(200, "total", "1")
}

func TestADelayedMessageDoesNotUndoADeleteRequest(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	supplier := r.tokens[access.TokenID("app:imms")]
	supplier.Application = r.tokens[access.TokenID("nems:A83008")].Application
	r.tokens[access.TokenID("app:imms")] = supplier
	id := r.publishDose(self, "new", "01").get("entry.0.resource.id")
	r.call("app:imms", "DELETE", imms+"/"+id, "").is(204)
	r.publishDose(self, "update", "02").is(200, "total", "0")
	now := strconv.Quote(testDate().Format(time.RFC3339))
	r.publishDose(self, "update", "03", "entry.0.resource.meta.lastUpdated", now).is(200, "total", "1")
}

func TestPublishedVaccinationsAreKept(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	publish := func(kind, day string, edits ...string) personaResponse {
		t.Helper()
		return r.publishDose("9991679847", kind, day, edits...)
	}
	const given, lot = "entry.1.resource.", "entry.0.resource.lotNumber"
	publish("new", "01", given+"vaccinationProtocol", "").is(200, "total", "0")
	publish("new", "01", given+"notGiven", "true").is(200, "total", "0")
	publish("delete", "01").is(200, "total", "0")
	publish("new", "02").is(200, "total", "1", lot, "LOT-1", "entry.0.resource.occurrenceDateTime", "2025-11-01T12:00:00+00:00", "entry.0.resource.location.identifier.value", "A83008001")
	publish("new", "02").is(200, "entry.0.resource.meta.versionId", "1")
	publish("update", "04", given+"lotNumber", `"LOT-2"`).is(200, lot, "LOT-2")
	publish("update", "03").is(200, lot, "LOT-2")
	publish("delete", "05").is(200, "total", "0")
	publish("update", "04").is(200, "total", "0")
	for day, withdrawal := range [][]string{{given + "notGiven", "true"}, {given + "status", `"entered-in-error"`}} {
		publish("new", strconv.Itoa(10+2*day)).is(200, "total", "1")
		publish("update", "09", withdrawal...).is(200, "total", "1")
		publish("update", strconv.Itoa(11+2*day), append(withdrawal, given+"vaccinationProtocol", "")...).is(200, "total", "0")
	}

	r.call("app:imms", "POST", imms, dose(t, "9991679847", "theirs")).is(201)
	theirs := []string{given + "identifier.0", `{"system":"https://pharmacy.example/vaccinations","value":"theirs"}`}
	publish("update", "09", theirs...).is(200, "total", "1", lot, "")
	publish("update", "09", append(theirs, given+"notGiven", "true")...).is(200, "total", "1")
	publish("delete", "09", theirs...).is(200, "total", "1")
}

// A load follows its own lines, but undoes neither a client's correction nor a deletion.
func TestALoadKeepsChangedVaccinations(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	client := vertebrav1.NewLocatorClient(r.dial(t))
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer user:clinician")
	number := self
	withLot := func(value, lot string) string { return dose(t, number, value, "lotNumber", strconv.Quote(lot)) }
	load := func(value, lot string, want codes.Code) {
		t.Helper()
		put := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(withLot(value, lot))}}
		if _, err := client.Write(ctx, &vertebrav1.WriteRequest{Write: put}); status.Code(err) != want {
			t.Errorf("dose %s with lot %s: %v, want %v", value, lot, err, want)
		}
	}
	find := func(value string) personaResponse { return r.call("app:imms", "GET", bySupplier+value, "") }
	const lot, id = "entry.0.resource.lotNumber", "entry.0.resource.id"

	for _, next := range []string{"L1", "L2", "L1"} {
		load("a", next, codes.OK)
		find("a").is(200, lot, next)
	}
	a := find("a").get(id)
	r.call("app:imms", "PUT", imms+"/"+a, withJSON(withLot("a", "L3"), "id", strconv.Quote(a)), "E-Tag", "3").is(200)
	load("a", "L1", codes.InvalidArgument)
	load("a", "L3", codes.OK)
	load("a", "L4", codes.InvalidArgument)
	find("a").is(200, lot, "L3")

	load("b", "L1", codes.OK)
	r.call("app:imms", "DELETE", imms+"/"+find("b").get(id), "").is(204)
	load("b", "L1", codes.InvalidArgument)
	find("b").is(200, "total", "0")

	// After a merge, the source's next file has the surviving number.
	r.loadPerson(strings.Replace(patientWithLocation(someone, "U", "Quincey"), `"versionId":"1",`, "", 1))
	r.loadPerson(mergedInto(details{self, "Quincey", "Ann", "female", "1984-03-02", "LS1 6AE"}, someone))
	number = someone
	load("b", "L1", codes.InvalidArgument)
	find("b").is(200, "total", "0")
	load("c", "L1", codes.OK)
}

func TestImmunisationsInTheLocator(t *testing.T) {
	t.Parallel()
	r := newImmsRig(t)
	r.put(t, patientWithLocation(self, "R", "Quincey"))
	r.merge(formerNumber, self)
	client := vertebrav1.NewLocatorClient(r.dial(t))
	as := func(persona string) context.Context {
		return metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+persona)
	}
	load := func(line string) error {
		_, err := client.Write(as("user:clinician"), &vertebrav1.WriteRequest{Write: &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(line)}}})
		return err
	}
	lines := []string{dose(t, self, "a", "id", `"foreign"`), dose(t, formerNumber, "b", diseases, mmr, "occurrenceDateTime", `"2020-01-01"`)}
	for _, line := range append(lines, lines[0], withJSON(lines[1], "lotNumber", `"L2"`)) {
		if err := load(line); err != nil {
			t.Fatal(err)
		}
	}
	if load(dose(t, someone, "a")) == nil || load(dose(t, self, "c", "status", "")) == nil || len(r.signals()) > 0 {
		t.Error("another person's identifier or an invalid line is loaded, or a load sends signals")
	}
	for persona, want := range map[string]string{"user:clinician": `["1","2"]`, "app:imms-flu": `["1"]`, "app": ""} {
		got, err := client.Get(as(persona), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: formerNumber}})
		if err != nil {
			t.Fatal(err)
		}
		var bundle string
		for _, held := range got.GetHeld().GetRecords() {
			if held.GetKind() == vertebrav1.Kind_KIND_IMMUNISATIONS {
				bundle = string(held.GetJson())
			}
		}
		if gjson.Get(bundle, "entry.#.resource.meta.versionId").Raw != want || strings.Contains(bundle, "FX127") {
			t.Errorf("%s: %s", persona, bundle)
		}
	}
}
