package e2e

import (
	"fmt"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/services/pointers"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// clinicalRig is a node with the patient self and a duplicate record of hers.
type clinicalRig struct {
	*spine
	patient, duplicate details
}

func newClinicalRig(t *testing.T) clinicalRig {
	r := clinicalRig{spine: newSpine(t), patient: details{self, "Twitchett", "Stacey", "female", "1984-03-02", "KT11 2QY"}}
	r.duplicate = r.patient.but(func(d *details) { d.number = nth(7) })
	r.load(r.patient.plain(), r.duplicate.plain())
	r.change(string(pointers.PermissionKey("sandbox", "A83008").Subject), txn.Rule("", func(tx *txn.Tx) error {
		return pointers.Grant(tx, pointers.Permission{Application: "sandbox", Organisation: "A83008", Types: pointers.KnownTypes()})
	}))
	return r
}

func (r clinicalRig) send(as, method, url, body string, headers ...string) *httptest.ResponseRecorder {
	role := "555254240100"
	if as == "user:ndop" {
		role = "555021935107"
	}
	if as == "user:ndop" || strings.HasPrefix(url, scr) {
		headers = append(headers, "NHSD-Session-URID", role)
	}
	return r.ask(as, method, url, body, append(headers, "Content-Type", "application/fhir+json",
		"X-Correlation-ID", uuid.NewString(), "NHSD-End-User-Organisation-ODS", "A83008")...)
}

func (r clinicalRig) get(url string) *httptest.ResponseRecorder {
	return r.send("user:clinician", "GET", url, "")
}

func (r clinicalRig) consent(n string) *httptest.ResponseRecorder {
	return r.send("user:ndop", "GET", optOut+"?patient=https://demographics.spineservices.nhs.uk/STU3/Patient/"+n, "")
}

func (r clinicalRig) summary(n string) *httptest.ResponseRecorder {
	return r.get(scr + "/DocumentReference?patient=" + identified + n)
}

func (r clinicalRig) permit(n, code string) {
	r.t.Helper()
	r.expect(r.send("user:clinician", "POST", scr+"/$setPermission", permissionOf(n, code)), 201)
}

func (r clinicalRig) uploadAllergy(n, text string) {
	r.t.Helper()
	body := withJSON(summaryOf(n, uuid.NewString()), "entry.0.resource.section.0.text",
		`{"status":"generated","div":`+strconv.Quote(carry.Narrative(text))+`}`)
	r.expect(r.send("user:clinician", "POST", scr+"/Bundle", body), 201)
}

func (r clinicalRig) decline(n, category string, version int) *httptest.ResponseRecorder {
	return r.send("user:clinician", "PUT", choicesPath+n, `{"resourceType":"Consent","status":"active","provision":{"type":"permit",
		"provision":[{"type":"deny","code":[{"coding":[{"system":"urn:screening","code":"`+category+`"}]}]}]}}`,
		"If-Match", fmt.Sprintf(`W/"%d"`, version))
}

func (r clinicalRig) declines(n, want string) {
	r.t.Helper()
	r.expect(r.get(choicesPath+n), 200, "provision.provision.#.code.0.coding.0.code", want)
}

func (r clinicalRig) storePlan(n, end string) {
	r.t.Helper()
	r.expect(r.ask("la:E08000035", "PUT", "/cpis/FHIR/R4/plans/"+n+"/CPP", `{"nhsNumber":"`+n+`","planType":"CPP",
		"startDate":"2024-01-01","endDate":"`+end+`","localAuthority":{"code":"E08000035","name":"Leeds",
		"officeHoursPhone":"01134960001","emergencyDutyTeamPhone":"01134960002"}}`), 200, "replaces", "")
}

func (r clinicalRig) hasPlans(n, plans, accesses string) {
	r.t.Helper()
	r.expect(r.get("/cpis/FHIR/R4/CareTeam?setting=ED&care=unscheduled&patient="+n), 200, "plans.#", plans, "accesses.#", accesses)
}

func ownPointer(n string, edits ...string) string {
	return withJSON(pointerTo("", n), append([]string{"id", "", "custodian.identifier.value", `"A83008"`}, edits...)...)
}

func (r clinicalRig) create(as, url, body string) (id string) {
	r.t.Helper()
	created := r.send(as, "POST", url, body)
	r.expect(created, 201)
	return path.Base(created.Header().Get("Location"))
}

func (r clinicalRig) pointers(n string) *httptest.ResponseRecorder {
	return r.get(consumerPath + "/DocumentReference?subject:identifier=" + identified + n)
}

// unmerge separates the two records, and waits for the follow-up.
func (r clinicalRig) unmerge() {
	r.load(r.duplicate.plain())
	r.await("the follow-up of the unmerge", func() (done bool) {
		r.pass(time.Second)
		err := r.env().Store.View(r.t.Context(), record.Subject(r.duplicate.number), func(v record.Reader) error {
			done = true
			for range v.Scan(record.Subject(r.duplicate.number), record.IdentityOperations) {
				done = false
			}
			return nil
		})
		return done && err == nil
	})
}

func TestEitherNumberChangesClinicalRecords(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newClinicalRig(t)
		old, stranger, documents := r.duplicate.number, harold.number, producerPath+"/DocumentReference"
		pointer := r.create("user:clinician", documents, ownPointer(old))
		vaccination := r.create("app:imms", imms, dose(t, old, "first"))
		consent := r.create("user:ndop", optOut, consentOf(old, "inactive"))
		r.storePlan(old, "")
		r.hasPlans(old, "1", "1")
		r.load(mergedInto(r.duplicate, self), harold.plain())

		replaces := []string{"relatesTo", `[{"code":"replaces","target":{"identifier":{"value":"` + pointer + `"}}}]`}
		for n, rejected := range map[string]bool{stranger: true, self: false} {
			for _, resp := range []*httptest.ResponseRecorder{
				r.send("user:clinician", "PUT", documents+"/"+pointer, ownPointer(n, "id", strconv.Quote(pointer))),
				r.send("app:imms", "PUT", imms+"/"+vaccination, dose(t, n, "first", "id", strconv.Quote(vaccination)), "E-Tag", "1"),
				r.send("user:ndop", "PUT", optOut+"/"+consent, consentOf(n, "active")),
			} {
				if (resp.Code != 200) != rejected {
					t.Errorf("status %d, want a rejection: %t: %s", resp.Code, rejected, resp.Body)
				}
			}
		}
		r.expect(r.send("user:clinician", "POST", documents, ownPointer(stranger, replaces...)), 400)
		next := r.create("user:clinician", documents, ownPointer(self, replaces...))
		r.expect(r.pointers(old), 200, "entry.#.resource.id", `["`+next+`"]`)
		r.expect(r.send("app:imms", "GET", imms+"/"+vaccination, ""), 200, "meta.versionId", "2",
			`contained.#(resourceType=="Patient").identifier.0.value`, old)
		r.storePlan(self, "")
		r.hasPlans(old, "1", "2")
		r.storePlan(self, "2024-02-01")
		r.hasPlans(old, "0", "0")

		r.unmerge()
		r.hasPlans(old, "1", "2")
		r.hasPlans(self, "0", "0")
		r.expect(r.consent(self), 200, "entry.0.resource.status", "active")
	})
}

func TestUnmergeRestoresEachPatientsChoices(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		for _, swap := range []bool{false, true} {
			r := newClinicalRig(t)
			careful, other := r.duplicate.number, self
			if swap {
				careful, other = other, careful
			}
			r.create("user:ndop", optOut, consentOf(careful, "active"))
			consent := r.create("user:ndop", optOut, consentOf(other, "inactive"))
			r.permit(careful, "No")
			r.expect(r.decline(careful, "breast", 0), 200)
			r.load(mergedInto(r.duplicate, self))

			r.expect(r.send("user:ndop", "PUT", optOut+"/"+consent, consentOf(other, "inactive")), 200)
			r.expect(r.consent(careful), 200, "entry.0.resource.status", "inactive")
			r.permit(other, "Ask")
			r.permit(other, "Yes")
			r.uploadAllergy(careful, "Kiwi")
			version := int(r.expect(r.get(choicesPath+other), 200).Get("meta.versionId").Int())
			r.expect(r.decline(other, "bowel", version), 200)
			r.expect(r.decline(careful, "cervix", version), 409)
			r.declines(careful, `["bowel"]`)

			r.unmerge()
			r.expect(r.consent(careful), 200, "entry.0.resource.status", "active")
			r.expect(r.consent(other), 200, "entry.0.resource.status", "inactive")
			r.expect(r.summary(careful), 403)
			r.expect(r.summary(other), 200)
			r.declines(careful, `["breast"]`)
			r.declines(other, `["bowel"]`)
		}
	})
}

func TestPrescriptionStaysWithTheNumberThatWasSent(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newClinicalRig(t)
		r.load(mergedInto(r.patient, r.duplicate.number))
		prescribe(r.spine, "order")
		r.expect(r.get(eps+"/Task?patient:identifier="+r.duplicate.number), 200, "total", "1")
		r.load(r.patient.plain())
		r.expect(r.get(eps+"/Task?patient:identifier="+r.duplicate.number), 200, "total", "0")
		r.expect(r.get(eps+"/Task?patient:identifier="+self), 200, "total", "1")
	})
}

// newIdentity takes the steps of a new identity for the clinical kinds of record, each of them twice, and returns the
// function that releases all that was withheld.
func (r clinicalRig) newIdentity(to details) (release func()) {
	ctx, store := r.t.Context(), r.env().Store
	check := func(err error) {
		r.t.Helper()
		if err != nil {
			r.t.Fatal(err)
		}
	}
	resource := func(d details) *fhir.Value {
		v, err := fhir.ParseJSON([]byte(gjson.Get(d.plain(), "resource").Raw))
		check(err)
		return v
	}
	former := []fhir.Number{self, fhir.Number(r.duplicate.number)}
	c := carry.New([]byte("secret"), carry.Identities{FormerNumbers: former, Former: []*fhir.Value{resource(r.patient)},
		Number: fhir.Number(to.number), Patient: resource(to)}, r.Now())
	r.load(to.plain(), r.patient.line("U", "", `"invalidated":true`))
	var releases []func(carry.Release)
	for _, kind := range catalogue() {
		switch kind.Table {
		case record.Prescriptions, record.SummaryStates, record.Pointers, record.Immunisations, record.Preferences,
			record.SafeguardingPlans, record.InvitationPreferences, record.Communications:
		default:
			continue
		}
		for _, n := range append(former, former...) {
			check(kind.Life.Carry(ctx, store, c, n))
		}
		for i := 0; i < 4 && kind.Life.Retire != nil; i++ {
			check(store.Update(ctx, record.Subject(former[i%2]), func(tx *txn.Tx) error {
				_, err := kind.Life.Retire(tx, r.Now())
				return err
			}))
		}
		releases = append(releases, func(approved carry.Release) { check(kind.Life.Release(ctx, store, c.To, approved)) })
	}
	r.change(self, txn.Rule(self, func(tx *txn.Tx) error {
		people.Decision{Kind: people.DecidedNewIdentity}.Put(tx)
		return nil
	}))
	return func() {
		approved := carry.Release{}
		for _, withheld := range c.TakeWithheld() {
			value, err := fhir.ParseJSON(withheld.Value)
			check(err)
			approved[withheld.Reference] = value
		}
		for _, release := range releases {
			release(approved)
		}
	}
}

// lacks checks that nothing that is stored under an NHS number contains any of the texts.
func (r clinicalRig) lacks(n string, texts ...string) {
	r.t.Helper()
	err := r.env().Store.View(r.t.Context(), record.Subject(n), func(v record.Reader) error {
		for _, kind := range catalogue().Personal() {
			for _, table := range append([]record.Table{kind.Table}, kind.Auxiliary...) {
				for rec := range v.Scan(record.Subject(n), table) {
					stored := strings.ToLower(rec.Key.Rest + string(rec.Attributes) + string(rec.Body))
					for _, text := range texts {
						if strings.Contains(stored, strings.ToLower(text)) {
							r.t.Errorf("table %d has %q: %s", table, text, rec.Body)
						}
					}
				}
			}
		}
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

var renamed = details{nth(8), "Holloway", "Robin", "female", "1984-03-02", "YO1 7HH"}

func TestClinicalRecordsFollowANewIdentity(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newClinicalRig(t)
		old, to, documents := r.duplicate.number, renamed.number, producerPath+"/DocumentReference"
		pointer := r.create("user:clinician", documents, ownPointer(old, "description", `"Plan for Stacey"`))
		vaccination := r.create("app:imms", imms, dose(t, old, "supplier-7"))
		r.create("user:ndop", optOut, consentOf(self, "inactive"))
		consent := r.create("user:ndop", optOut, consentOf(old, "active"))
		r.expect(r.decline(self, "breast", 0), 200)
		r.expect(r.decline(old, "bowel", 0), 200)
		r.storePlan(old, "")
		r.hasPlans(old, "1", "1")
		r.uploadAllergy(old, "Penicillin")
		r.uploadAllergy(self, "Kiwi")
		r.permit(old, "No")
		r.load(mergedInto(r.duplicate, self))
		invite := func() int {
			group := r.group("app:bulk", uuid.NewString(), "Patient?gender=female")
			return len(r.awaitJob("app:bulk", r.kickOff("app:bulk", "POST", group+"/$call", `{"resourceType":"Parameters","parameter":[
			{"name":"category","valueCoding":{"system":"urn:screening","code":"eyes"}},
			{"name":"round","valueString":"1"},{"name":"interval","valueString":"P1Y"}]}`)).output)
		}
		if invited := invite(); invited != 1 {
			t.Fatalf("%d invitations, want 1", invited)
		}

		release := r.newIdentity(renamed)
		r.lacks(to, self, old, "Twitchett", "Stacey", "KT11", pointer, vaccination, consent, "supplier-7", "my-doc.pdf", "Kiwi")
		if invited := invite(); invited != 0 {
			t.Errorf("%d invitations within the interval", invited)
		}
		r.expect(r.get(consumerPath+"/DocumentReference/"+pointer), 404)
		r.expect(r.send("app:imms", "GET", imms+"/"+vaccination, ""), 404)
		r.expect(r.send("user:ndop", "GET", optOut+"/"+consent, ""), 404)
		r.expect(r.consent(old), 200, "total", "0")
		r.hasPlans(old, "0", "0")

		r.expect(r.consent(to), 200, "entry.0.resource.status", "active")
		r.declines(to, `["breast","bowel"]`)
		r.hasPlans(to, "1", "2")
		r.expect(r.summary(to), 403)
		r.permit(to, "Ask")
		const allergies = `entry.0.resource.section.#(title=="Allergies and intolerances")`
		patientSummary := r.expect(r.get(recordPath+to+"/$summary"), 200, allergies+".emptyReason.coding.0.code", "withheld",
			`entry.#(resource.resourceType=="AllergyIntolerance")#|#`, "0")
		if text := patientSummary.Get(allergies + ".text.div").Str; strings.Contains(text, "No information") {
			t.Errorf("the allergies that await review: %s", text)
		}

		release()
		r.expect(r.get(recordPath+to+"/$summary"), 200,
			`entry.#(resource.resourceType=="AllergyIntolerance")#.resource.code.text`, `["Kiwi","Penicillin"]`)
		r.uploadAllergy(to, "Nuts")
		r.expect(r.get(recordPath+to+"/$summary"), 200, `entry.#(resource.resourceType=="AllergyIntolerance")#.resource.code.text`, `["Nuts"]`)
		copied := r.expect(r.pointers(to), 200, "total", "1", "entry.0.resource.description", "Plan for Stacey").Get("entry.0.resource")
		r.expect(r.send("user:clinician", "PUT", documents+"/"+copied.Get("id").Str, copied.Raw), 200)
		r.expect(r.send("user:clinician", "DELETE", documents+"/"+copied.Get("id").Str, ""), 200)
		copied = r.expect(r.send("app:imms", "GET", byPerson+to, ""), 200, "total", "1").Get("entry.0.resource")
		identifier := copied.Get("identifier.0.value").Str
		r.expect(r.send("app:imms", "GET", bySupplier+identifier, ""), 200, "total", "1")
		r.expect(r.send("app:imms", "POST", imms, dose(t, harold.number, identifier)), 422)
		r.expect(r.send("app:imms", "DELETE", imms+"/"+copied.Get("id").Str, ""), 204)
	})
}

func TestPrescriptionsFollowANewIdentity(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const original, status = "E725A8-A83008-E4287S", "entry.0.resource.businessStatus.coding.0.code"
		for _, c := range []struct{ steps, status string }{
			{"order", "0001"}, {"order release update", "0002"}, {"order release dispense claim", "0008"},
		} {
			r := newClinicalRig(t)
			prescribe(r.spine, strings.Fields(c.steps)...)
			release := r.newIdentity(renamed)
			r.lacks(renamed.number, self, "Twitchett", "Stacey", "HEATHFIELD", "KT11", original[:19], "11111111-1111")
			release()
			id := r.expect(r.get(eps+"/Task?patient:identifier="+renamed.number), 200, "total", "1", status, c.status).
				Get("entry.0.resource.focus.identifier.value").Str
			if body := r.get(recordPath + renamed.number + "/$summary").Body.String(); !strings.Contains(body, "2 times a day for 10 days") {
				t.Errorf("%s: the summary lacks the dose: %s", c.steps, body)
			}
			download := func(id string) *httptest.ResponseRecorder {
				body := strings.Replace(prescriptionMessage(t, "release.json"), original, id, 1)
				return r.ask("user:dispenser", "POST", eps+"/Task/$release", body, "Content-Type", "application/fhir+json")
			}
			r.expect(r.get(eps+"/Task?identifier="+original), 200, "total", "0")
			r.expect(download(original), 400, "issue.0.details.coding.0.code", "RESOURCE_NOT_FOUND")
			switch c.status {
			case "0001":
				r.expect(download(id), 200, "parameter.0.resource.total", "0", "parameter.1.resource.total", "1",
					"parameter.1.resource.entry.1.resource.entry.1.resource.groupIdentifier.value", id)
			case "0002":
				r.expect(download(id), 400, "issue.0.details.coding.0.code", "PRESCRIPTION_WITH_ANOTHER_DISPENSER")
				r.expect(r.ask("patient-access:"+renamed.number, "GET", "/prescriptions-for-patients/Bundle", ""), 200,
					"entry.0.resource.entry.0.resource.extension.0.extension.0.valueCoding.code", "Ready to Collect")
			}
		}
	})
}
