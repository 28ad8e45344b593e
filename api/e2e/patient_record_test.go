package e2e

import (
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

const (
	recordBase   = "/patient-record/FHIR/R4"
	recordPath   = recordBase + "/Patient/"
	cardKeysPath = recordBase + "/.well-known/jwks.json"
	cardRequest  = `{"resourceType":"Parameters","parameter":[{"name":"credentialType","valueUri":"Immunization"}]}`
	publishPath  = nems + "/Events/1/$process-message"
	recordOwner  = "patient-access:" + self
	// leftOutTypes is the path of the types that $everything reports as left out.
	leftOutTypes = `entry.#(search.mode=="outcome").resource.issue.#.expression.0`
)

var hearingHeaders = []string{"Content-Type", "application/fhir+json", "fromASID", "200000000115",
	"toASID", "999999999999", "InteractionID", "urn:nhs:names:services:events:NewbornHearing.Write"}

// transcriptBody returns a request body of the transcripts, for another patient.
func transcriptBody(t testing.TB, name, number string, edits ...string) string {
	t.Helper()
	body, err := os.ReadFile("../../lab/system/testdata/cases/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return withJSON(strings.ReplaceAll(string(body), "9995000008", number), edits...)
}

func hearingScreen(t testing.TB, number string, edits ...string) string {
	return transcriptBody(t, "hearing.json", number, edits...)
}

// cardContents returns the claim "vc" of each card in a response.
func cardContents(t testing.TB, response string) (all []string) {
	t.Helper()
	for _, card := range gjson.Get(response, "parameter.#.valueString").Array() {
		compressed, undecodable := base64.RawURLEncoding.DecodeString(strings.Split(card.Str, ".")[1])
		payload, err := io.ReadAll(flate.NewReader(bytes.NewReader(compressed)))
		if err = cmp.Or(undecodable, err); err != nil {
			t.Fatal(err)
		}
		all = append(all, gjson.GetBytes(payload, "vc").Raw)
	}
	return all
}

// wholeRecordRig has an unrestricted patient with the number self.
type wholeRecordRig struct{ *personaRig }

func newWholeRecordRig(t *testing.T) wholeRecordRig {
	t.Parallel()
	r := wholeRecordRig{newPersonaRig(t, nil, recordOwner, "patient-access:"+someone, "proxy:"+someone+":"+self,
		"user:clinician", "app:imms", "app:proxies", "nems:A83008")}
	r.store(self, "U", "LS1 6AE")
	return r
}

func (r wholeRecordRig) store(number, security, postcode string) {
	r.loadPerson(details{number, "Quincey", "Ann", "female", "1984-03-02", postcode}.line(security, "", ""))
}

// mark returns the parameter _at for the present, and advances the clock.
func (r wholeRecordRig) mark() string {
	defer func() { r.cluster.Time = r.cluster.Time.Add(time.Hour) }()
	return "_at=" + r.cluster.Time.Format(time.RFC3339)
}

func (r wholeRecordRig) everything(as, query string) personaResponse {
	return r.call(as, "GET", recordPath+self+"/$everything?"+query, "")
}

func (r wholeRecordRig) vaccinate(number string, edits ...string) string {
	return r.call("app:imms", "POST", imms, dose(r.T, number, uuid.NewString(), edits...)).is(201).get(":Location")
}

func TestWholeRecordHasPastVersions(t *testing.T) {
	r := newWholeRecordRig(t)
	upload := func(title string) {
		body := withJSON(summaryOf(self, uuid.NewString()), "entry.0.resource.title", `"`+title+`"`)
		r.call("user:clinician", "POST", scr+"/Bundle", body).is(201)
	}
	empty := r.mark()
	deleted := r.vaccinate(self, "lotNumber", `"OLD"`)
	upload("old")
	then := r.mark()
	r.call("app:imms", "DELETE", deleted, "").is(204)
	r.vaccinate(self, "lotNumber", `"NEW"`)
	upload("new")
	r.store(self, "U", "YO1 7HH")
	const facts = "[entry.0.resource.address.0.postalCode,entry.1.resource.entry.0.resource.title,entry.#.resource.lotNumber]"
	r.everything(recordOwner, empty).is(200, "total", "1")
	r.everything(recordOwner, then).is(200, facts, `["LS1 6AE","old",["OLD"]]`)
	r.everything(recordOwner, r.mark()).is(200, facts, `["YO1 7HH","new",["NEW"]]`)
}

func TestWholeRecordAppliesTheStricterRestriction(t *testing.T) {
	t.Parallel()
	for _, levels := range []string{"UU", "UR", "RU", "UV", "VU", "RV"} {
		t.Run(levels, func(t *testing.T) {
			r := newWholeRecordRig(t)
			r.vaccinate(self, "site", `{"text":"Given at LS1 6AE","coding":[{"system":"http://snomed.info/sct","code":"368208006"}]}`)
			r.store(self, levels[:1], "LS1 6AE")
			then := r.mark()
			r.store(self, levels[1:], "YO1 7HH")
			body, named := r.everything("user:clinician", then).is(200).Body.String(), !strings.Contains(levels, "V")
			for text, want := range map[string]bool{"LS1 6AE": levels == "UU", "Quincey": named, "368208006": named} {
				if strings.Contains(body, text) != want {
					t.Errorf("%q is shown: %t, want %t, in %s", text, !want, want, body)
				}
			}
			r.call("user:clinician", "GET", recordPath+self+"/$summary?"+then, "").is(map[bool]int{true: 200, false: 404}[named])
		})
	}
}

func TestWholeRecordFollowsMerges(t *testing.T) {
	r := newWholeRecordRig(t)
	r.store(someone, "U", "LS1 6AE")
	r.vaccinate(someone)
	r.call("", "POST", "/admin/v1/organisations", `{"ods":"A83008","asids":["200000000115"]}`).is(200)
	r.call("nems:A83008", "POST", publishPath, hearingScreen(t, someone), hearingHeaders...).is(202)
	r.everything("patient-access:"+someone, "").is(403)
	r.merge(someone, self)
	corrected := hearingScreen(t, self, "entry.4.resource.outcome", `{"text":"Corrected"}`)
	r.call("nems:A83008", "POST", publishPath, corrected, hearingHeaders...).is(202)
	r.call("patient-access:"+someone, "GET", recordPath+someone+"/$everything", "").is(200, "total", "3",
		"entry.0.resource.id", self, "entry.2.resource.subject.reference", "Patient/"+self,
		"entry.2.resource.valueCodeableConcept.text", "Corrected")
}

// A second view would let a write slip in between two parts, and a stale one would miss an acknowledged write.
func TestWholeRecordIsOneLinearizableView(t *testing.T) {
	r := newWholeRecordRig(t)
	r.vaccinate(self)
	views := 0
	r.cluster.Behind, r.cluster.Stale = r.cluster.Writes()-1, time.Second
	r.cluster.Before = func(_ context.Context, method string) error {
		if method == "View" {
			views++
		}
		return nil
	}
	r.call(recordOwner, "GET", recordPath+self+"/$everything", "", "Cache-Control", "max-age=60").is(200, "total", "2")
	if views != 1 {
		t.Errorf("%d views, want 1", views)
	}
}

func TestWholeRecordDependsOnTheCaller(t *testing.T) {
	r := newWholeRecordRig(t)
	const proxy = "proxy:" + someone + ":" + self
	r.everything(recordOwner, "").is(200, leftOutTypes, "")
	r.everything(proxy, "").is(403)
	r.store(someone, "U", "LS1 6AE")
	r.call("app:proxies", "POST", proxyRoles, proxyRoleBody(self, someone)).is(201)
	r.everything(proxy, "").is(200, leftOutTypes, `["Consent","Communication"]`)
	r.everything(proxy, r.mark()).is(403)
	r.call(proxy, "GET", recordPath+someone+"/$everything", "").is(403)

	unverified := callerOf(access.Patient)
	unverified.IdentityProofing = "P5.Cp.Cd"
	r.tokens[access.TokenID("unverified")] = unverified
	r.everything("unverified", "").is(403)
}

func TestWholeRecordNeedsTheScopeOfEachPart(t *testing.T) {
	t.Parallel()
	r := newRulesRig(t)
	(&rig{cluster: r.cluster}).put(t, patientWithLocation(self, "U", "Quincey"))
	types := []string{"Bundle", "DocumentReference", "MedicationRequest", "Immunization", "ServiceRequest", "Condition"}
	for apis, shown := range map[string]string{
		"": "", "summary-care-record": "Bundle", "immunisation-fhir-api": "Immunization", "record-search": "Condition",
		"clinical-prescription-tracker": "MedicationRequest", "booking-and-referral": "",
		"booking-and-referral record-locator": "DocumentReference ServiceRequest",
	} {
		caller := callerOf(access.HealthcareWorker)
		for _, name := range strings.Fields("patient-record " + apis) {
			caller.Scopes = append(caller.Scopes, apiScopes[caller.Mode]+name)
		}
		_, _, body := doURL(t, "GET", r.base+recordPath+self+"/$everything", "", "Authorization", "Bearer "+r.tokenOf(t, caller))
		for _, name := range types {
			if withheld := strings.Contains(gjson.Get(body, leftOutTypes).Raw, name); withheld == strings.Contains(shown, name) {
				t.Errorf("with the scopes %q, %s is withheld: %t", apis, name, withheld)
			}
		}
	}
}

func TestWholeRecordIsNeverTruncated(t *testing.T) {
	r := newWholeRecordRig(t)
	add := func(from, to int) {
		_, err := r.cluster.Update(t.Context(), self, record.RequestID{}, txn.Rule(self, func(tx *txn.Tx) error {
			for i := from; i < to; i++ {
				tx.BlindWrite(record.Write{Key: record.Key{Subject: self, Table: record.Activities, Rest: fmt.Sprint(i)},
					Version: 1, Attributes: []byte("Condition"), Body: fmt.Appendf(nil, `{"resourceType":"Condition","id":"%d"}`, i)})
			}
			return nil
		}))
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < 9_999; i += 101 {
		add(i, i+101)
	}
	r.everything(recordOwner, "").is(200, "total", "10000")
	add(9_999, 10_000)
	r.everything(recordOwner, "").is(422, "issue.0.code", "too-costly")
	r.everything(recordOwner, "_type=Observation").is(200, "total", "1")
}

func TestCardKeysRotate(t *testing.T) {
	r := newWholeRecordRig(t)
	r.vaccinate(self)
	var cards []*jose.JSONWebSignature
	// issue adds a card, and checks which of all cards verify against the published keys.
	issue := func(want ...bool) {
		t.Helper()
		response := r.call(recordOwner, "POST", recordPath+self+"/$health-cards-issue", cardRequest).is(200)
		card, err := jose.ParseSignedCompact(response.get("parameter.0.valueString"), []jose.SignatureAlgorithm{jose.ES256})
		var keys jose.JSONWebKeySet
		published := r.call("", "GET", cardKeysPath, "", "Authorization", "").is(200, "keys.#.d", "[]")
		if err = cmp.Or(err, json.Unmarshal(published.Body.Bytes(), &keys)); err != nil {
			t.Fatal(err)
		}
		cards = append(cards, card)
		for i, card := range cards {
			if _, err := card.Verify(keys); (err == nil) != want[i] {
				t.Errorf("card %d: %v, want valid: %t", i, err, want[i])
			}
		}
	}
	withdraw := func(card int) personaResponse {
		return r.call("", "DELETE", "/admin/v1/card-keys?kid="+cards[card].Signatures[0].Header.KeyID, "")
	}
	issue(true)
	r.call("", "POST", "/admin/v1/card-keys", "").is(200, "keys.#.signs", "[true,false]")
	issue(true, true)
	withdraw(1).is(200, "keys.#.signs", "[true,false]")
	issue(true, false, true)
	r.cluster.Applied = func(m record.Mutation) error {
		if m.Repeatable {
			r.cluster.Applied = nil
			return base.ErrOutcomeUnknown // the next run finds that the key is gone
		}
		return nil
	}
	withdraw(0).is(200, "keys.#", "1")
	withdraw(0).is(404)
	issue(false, false, true, true)
}

// BenchmarkEverything reads a record of 200 resources from one node, through the HTTP handler without a socket. The record
// has a Patient, a summary, 50 prescribed items, 50 dispenses, 30 vaccinations, 18 pointers and 50 observations.
func BenchmarkEverything(b *testing.B) {
	s := newSpine(b)
	(&secretWorld{spine: s}).register()
	s.load(details{self, "Quincey", "Ann", "female", "1984-03-02", "LS1 6AE"}.plain())
	post := func(as, path, body string, status int, headers ...string) gjson.Result {
		return s.expect(s.ask(as, "POST", path, body, append(headers, "Content-Type", "application/fhir+json")...), status)
	}
	post("user:clinician", scr+"/Bundle", transcriptBody(b, "gp-summary.json", self), 201)
	for i := range 25 {
		now := s.Now().UTC()
		fill := strings.NewReplacer("2026-11-20T11:00:00Z", now.Format(time.RFC3339), "2026-11-20", now.Format(time.DateOnly),
			"2027-09-01", now.AddDate(0, 9, 0).Format(time.DateOnly), "E725A8-A83008-E4287S", prescriptionID(i), prescribed, self).Replace
		post("user:prescriber", eps+"/$process-message", fill(prescriptionMessage(b, "order.json")), 200)
		release := post("user:dispenser", eps+"/Task/$release", fill(prescriptionMessage(b, "release.json")), 200)
		post("user:dispenser", eps+"/$process-message", withJSON(fill(prescriptionMessage(b, "dispense.json")),
			"entry.0.resource.response.identifier", release.Get("id").Raw), 200)
	}
	for range 30 {
		post("app:imms", imms, dose(b, self, uuid.NewString()), 201)
	}
	for range 18 {
		pointer := withJSON(pointerTo("", self), "id", "", "custodian.identifier.value", `"A83008"`)
		post("user:clinician", producer, pointer, 201, "NHSD-End-User-Organisation-ODS", "A83008")
	}
	for i := range 50 {
		screen := hearingScreen(b, self, "entry.1.resource.identifier.0.value", fmt.Sprintf(`"%d"`, i))
		post("nems:A83008", publishPath, screen, 202, hearingHeaders...)
	}
	const path = recordPath + self + "/$everything"
	s.expect(s.ask(recordOwner, "GET", path, ""), 200, "total", "200")
	var times []time.Duration
	b.ReportAllocs()
	for b.Loop() {
		start := time.Now()
		if w := s.ask(recordOwner, "GET", path, ""); w.Code != 200 {
			b.Fatal(w.Body)
		}
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds()*1000, "median-ms")
}
