package message

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/prescriptions"
	"vertebra/storage/record"
)

// fixtures is the folder with the messages of the end-to-end transcripts.
const fixtures = "../../../../lab/system/testdata/cases/eps"

var noon = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)

// fixture returns a message with its placeholders filled.
func fixture(t testing.TB, name string) []byte {
	t.Helper()
	body, err := os.ReadFile(filepath.Join(fixtures, name))
	if err != nil {
		t.Fatal(err)
	}
	const id = "11111111-1111-4111-8111-0000000000aa"
	return []byte(strings.NewReplacer("{now}", noon.Format(time.RFC3339), "{today}", "2026-03-02", "{today+330d}", "2027-01-26",
		"{uuid}", id, "{release}", id, "{notification}", id).Replace(string(body)))
}

func tree(t testing.TB, body []byte) *fhir.Value {
	t.Helper()
	v, err := fhir.ParseJSON(body)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func orderOf(t testing.TB, body []byte, s Signatures) prescriptions.Order {
	t.Helper()
	b, err := ReadBundle(body)
	if err != nil {
		t.Fatal(err)
	}
	o, err := ParseOrder(b, s, noon)
	if err != nil {
		t.Fatal(err, diagnostics(err))
	}
	return o
}

func TestAnOrderIsRead(t *testing.T) {
	o := orderOf(t, fixture(t, "order.json"), Signatures{})
	if o.ID != "E725A8-A83008-E4287S" || o.Person != "9995000008" || o.Course != prescriptions.Acute || o.Issues != 1 || o.SupplyDays != 28 ||
		o.Nominated != "VNE51" || o.SiteType != "P1" || o.Type != "0101" || !o.Written.Equal(noon) || o.Message != "11111111-1111-4111-8111-000000000001" {
		t.Errorf("%+v", o)
	}
	by := prescriptions.Actor{Organisation: "A83008", OrganisationName: "HALLGARTH SURGERY", Role: "200102238987", User: "555086689106", Name: "DR C BOIN"}
	if o.By != by {
		t.Errorf("%+v", o.By)
	}
	if len(o.Items) != 2 || o.Items[0] != (prescriptions.OrderItem{ID: "11111111-1111-4111-8111-000000000003", Issues: 1, Code: "39732311000001104", Medication: "Amoxicillin 250mg capsules"}) {
		t.Errorf("%+v", o.Items)
	}
	if erd := orderOf(t, fixture(t, "erd-order.json"), Signatures{}); erd.Course != prescriptions.RepeatDispensing || erd.Issues != 6 {
		t.Errorf("%+v", erd)
	}
}

func TestAnOrderOfAnotherAgeIsRefused(t *testing.T) {
	order := string(fixture(t, "order.json"))
	for _, date := range []string{"0026-03-02", "1970-01-01", "1970-01-01T00:00:00Z"} {
		for _, old := range []string{`"authoredOn": "` + noon.Format(time.RFC3339), `"start": "2026-03-02`} {
			field, _, _ := strings.Cut(old, "2026")
			b, err := ReadBundle([]byte(strings.ReplaceAll(order, old, field+date)))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := ParseOrder(b, Signatures{}, noon); err == nil || !strings.Contains(err.Error(), "INVALID_DATE_FORMAT") {
				t.Errorf("%s%s: %v", field, date, err)
			}
		}
	}
}

func TestANotificationIsRead(t *testing.T) {
	b, err := ReadBundle(fixture(t, "erd-dispense.json"))
	if err != nil {
		t.Fatal(err)
	}
	n, err := ParseDispense(b)
	if err != nil {
		t.Fatal(err, diagnostics(err))
	}
	if n.Issue != 1 || n.Issues != 6 || n.Status != prescriptions.Dispensed || len(n.Items) != 2 || n.By.Organisation != "VNE51" || n.By.User != "7654321" {
		t.Errorf("%+v", n)
	}
}

func TestOthersAreRead(t *testing.T) {
	back, withdrawal, err := ParseTask(fixture(t, "return.json"))
	if err != nil || withdrawal != nil || back.Reason != "0003" || back.By.Organisation != "VNE51" || back.By.User != "7654321" {
		t.Errorf("%+v %v", back, err)
	}
	back, withdrawal, err = ParseTask(fixture(t, "withdraw.json"))
	if err != nil || back != nil || withdrawal.Reason != "MU" || withdrawal.Notification != "11111111-1111-4111-8111-0000000000AA" {
		t.Errorf("%+v %v", withdrawal, err)
	}
	claim, err := ParseClaim(fixture(t, "claim.json"))
	if err != nil || claim.By.Organisation != "VNE51" || claim.Person != "9995000008" {
		t.Errorf("%+v %v", claim, err)
	}
	p, err := ReadRelease(fixture(t, "release.json"))
	if err != nil || !p.Named() {
		t.Fatal(err)
	}
	r, err := ParseRelease(p, true)
	if err != nil || r.By.Organisation != "VNE51" || r.By.User != "3415870201" || r.Message == "" || len(r.Owner) == 0 || len(r.Agent) == 0 {
		t.Errorf("%+v %v", r, err)
	}
	entries, err := ParseUpdates(fixture(t, "update.json"))
	if err != nil || len(entries) != 1 || entries[0].Err != nil || entries[0].Update.Status != "Ready to Collect" || entries[0].Update.Terminal {
		t.Errorf("%+v %v", entries, err)
	}
}

func TestEveryRefusalHasAnAnswer(t *testing.T) {
	for r := prescriptions.NotFound; r.Error() != "prescriptions: refused"; r++ {
		issue, ok := IssueFor(r)
		if !ok || issue.Coding.Code == "" || issue.Coding.Display == "" {
			t.Errorf("%v has no answer", r)
			continue
		}
		if status := map[bool]int{true: statusOK, false: statusBadRequest}[r == prescriptions.NoMore]; issue.Status != status {
			t.Errorf("%v: status %d", r, issue.Status)
		}
	}
	if _, ok := IssueFor(errors.New("another")); ok {
		t.Error("an error that is no refusal has an answer")
	}
	for a := prescriptions.CodeCancelled; a <= prescriptions.CodeNotDispensed; a++ {
		words, ok := cancelTexts[a]
		if bundle := a != prescriptions.CodeUnknown && a != 9; ok != bundle || ok && (words.display == "" || words.status == "") {
			t.Errorf("%s: %+v", a.Code(), words)
		}
	}
}

func TestPermissions(t *testing.T) {
	user := func(scopes ...string) access.Caller {
		return access.Caller{Mode: access.HealthcareWorker, Scopes: scopes}
	}
	app := func(scopes ...string) access.Caller { return access.Caller{Mode: access.Application, Scopes: scopes} }
	patient := access.Caller{Mode: access.Patient}
	for _, c := range []struct {
		use     RequestClass
		caller  access.Caller
		refused string
	}{
		{Prescribing, user("eps:prescribing"), ""},
		{Prescribing, user("urn:nhsd:apim:user-nhs-id:aal3:fhir-prescribing"), ""},
		{Prescribing, user("urn:nhsd:apim:user-nhs-id:aal3:fhir-dispensing"), "permission to access prescribing"},
		{Prescribing, user("urn:nhsd:apim:user-nhs-id:aal3:electronic-prescription-service-api:prescribing"), ""},
		{Dispensing, user("urn:nhsd:apim:user-nhs-id:aal3:electronic-prescription-service-api:prescribing"), "permission to access dispensing"},
		{Prescribing, app("eps:prescribing"), "Prescribing functionality can only"},
		{Dispensing, app("eps:dispensing"), "Dispensing functionality can only"},
		{Dispensing, user(), "permission to access dispensing"},
		{Collecting, app("eps:dispensing"), ""},
		{Collecting, app(), "permission to access dispensing"},
		{Collecting, patient, "Dispensing functionality can only"},
		{Tracking, app("eps:dispensing"), "Tracker functionality can only"},
		{Tracking, user(), ""},
		{Viewing, patient, "Tracker functionality can only"},
		{Reporting, app("eps:dispensing"), ""},
		{Reporting, user("eps:prescribing"), "permission to access dispensing"},
	} {
		err := Permit(c.use, c.caller)
		if (err == nil) != (c.refused == "") || err != nil && !strings.Contains(diagnostics(err), c.refused) {
			t.Errorf("%v %v: %v", c.use, c.caller, err)
		}
	}
}

func TestSignaturesAreVerified(t *testing.T) {
	for _, a := range algorithms {
		body := newSigner(t, nil).sign(t, a, fixture(t, "order.json"))
		if orderOf(t, body, Signatures{Verified: true}).SignatureFails {
			t.Errorf("%s: a right signature fails", a.name)
		}
		for _, change := range [][2]string{
			{`"value":20`, `"value":200`}, {"Amoxicillin 250mg", "Amoxicillin 500mg"}, {"E725A8-A83008-E4287S", "24F5DA-A83008-7EFE6Z"},
			{"555086689106", "555086689107"}, {"2 times a day", "9 times a day"},
		} {
			if o := orderOf(t, []byte(strings.ReplaceAll(string(body), change[0], change[1])), Signatures{Verified: true}); !o.SignatureFails {
				t.Errorf("%s: the signature holds for another order: %v", a.name, change)
			}
		}
	}
	if o := orderOf(t, fixture(t, "order.json"), Signatures{Verified: true}); !o.SignatureFails {
		t.Error("what is no signature holds")
	}
	if o := orderOf(t, fixture(t, "order.json"), Signatures{}); o.SignatureFails {
		t.Error("the signature is looked at where it is only to be present")
	}
}

func TestWhatIsPreparedIsWhatIsVerified(t *testing.T) {
	b, err := ReadBundle(fixture(t, "order.json"))
	if err != nil {
		t.Fatal(err)
	}
	body, err := Prepare(b, noon)
	if err != nil {
		t.Fatal(err)
	}
	resp := tree(t, body)
	raw, err := base64.StdEncoding.DecodeString(resp.Get("parameter").At(0).Get("valueString").Str())
	digest := base64.StdEncoding.EncodeToString(algorithms[0].sum(fragments(b)))
	if err != nil || string(raw) != algorithms[0].signedInfo(digest) {
		t.Errorf("%s %v", raw, err)
	}
}

func TestVerificationSaysWhichOrderFails(t *testing.T) {
	good, bad := tree(t, newSigner(t, nil).sign(t, algorithms[0], fixture(t, "order.json"))), tree(t, fixture(t, "order.json"))
	set := fhir.Object("resourceType", "Bundle", "type", "searchset", "entry", list(fhir.Object("resource", good), fhir.Object("resource", bad)))
	body, err := Signatures{}.Verification(set.JSON(), nil)
	if err != nil {
		t.Fatal(err)
	}
	var got struct {
		Parameter []struct {
			Part []struct {
				Resource struct{ Issue []struct{ Severity string } }
			}
		}
	}
	if err := json.Unmarshal(body, &got); err != nil || len(got.Parameter) != 2 ||
		got.Parameter[0].Part[1].Resource.Issue[0].Severity != "information" || got.Parameter[1].Part[1].Resource.Issue[0].Severity != "error" {
		t.Errorf("%s %v", body, err)
	}
}

// The OperationOutcome precedes the failed order, and the total counts only orders.
func TestAFailedReleaseSaysSo(t *testing.T) {
	p := &prescriptions.Prescription{ID: "E725A8-A83008-E4287S", Course: prescriptions.Acute, Issues: make([]prescriptions.Issue, 1)}
	results := []prescriptions.Result{{Prescription: p, Issue: 1, Failed: true, Body: fixture(t, "order.json")}}
	failed := tree(t, ReleaseResponse("r", results)).Get("parameter").At(1).Get("resource")
	entries := failed.Get("entry").List()
	if failed.Get("total").Text != "1" || len(entries) != 2 {
		t.Fatalf("%s", failed.JSON())
	}
	outcome := entries[0].Get("resource")
	if kind(outcome) != "OperationOutcome" || text(outcome, "issue", "details", "coding", "display") != "Signature is invalid." || kind(entries[1].Get("resource")) != "Bundle" {
		t.Errorf("%s", failed.JSON())
	}
}

// The response has the time and item statuses of the release, not the current ones.
func TestReleaseResponseUsesReleaseState(t *testing.T) {
	p := &prescriptions.Prescription{
		ID: "E725A8-A83008-E4287S", Course: prescriptions.Acute,
		Items:  []prescriptions.Item{{ID: "11111111-1111-4111-8111-000000000003"}},
		Issues: []prescriptions.Issue{{Items: []prescriptions.ItemState{{Status: prescriptions.ItemToBeDispensed}}}},
	}
	result := prescriptions.Result{At: noon, Prescription: p, Issue: 1, Body: fixture(t, "order.json"), Items: []prescriptions.ItemStatus{prescriptions.ItemWithDispenser}}
	passed := tree(t, ReleaseResponse("r", []prescriptions.Result{result})).Get("parameter").At(0).Get("resource")
	if got := text(passed, "meta", "lastUpdated"); !strings.HasPrefix(got, noon.Format("2006-01-02T15:04:05")) {
		t.Errorf("dated %s", got)
	}
	request := (&Bundle{root: passed.Get("entry").At(0).Get("resource")}).resource("MedicationRequest")
	if got := text(extension(extension(request, extDispensing), "dispenseStatus"), "valueCoding", "code"); got != "0008" {
		t.Errorf("the item is %q: %s", got, request.JSON())
	}
}

// After a merge, the Bundle must include a Patient for each NHS number that it references.
func TestListIncludesReferencedPatients(t *testing.T) {
	var found []TrackedPrescription
	for _, person := range []record.Subject{"9995000008", "9995000008", "9000000009"} {
		issue := prescriptions.Issue{Status: prescriptions.ToBeDispensed}
		found = append(found, TrackedPrescription{Prescription: &prescriptions.Prescription{ID: "E725A8-A83008-E4287S", Person: person, Issues: []prescriptions.Issue{issue}}})
	}
	entries, patients := tree(t, RequestGroups(found)).Get("entry").List(), map[string]bool{}
	for _, e := range entries {
		if kind(e.Get("resource")) == "Patient" {
			patients[e.Get("fullUrl").Str()] = true
		} else if subject := text(e, "resource", "subject", "reference"); !patients[subject] {
			t.Errorf("nobody is %s", subject)
		}
	}
	if len(patients) != 2 || len(entries) != 5 {
		t.Errorf("%d patients in %d entries", len(patients), len(entries))
	}
}

// The error for a missing prescription ID names the resource that lacks it.
func TestWhatLacksThePrescriptionIsNamed(t *testing.T) {
	without := func(file string, strip func(*fhir.Value)) []byte {
		root := tree(t, fixture(t, file))
		strip(root)
		return root.JSON()
	}
	nothing := fhir.NewString("")
	_, _, task := ParseTask(without("return.json", func(v *fhir.Value) { v.Set("groupIdentifier", nothing) }))
	_, claim := ParseClaim(without("claim.json", func(v *fhir.Value) { v.Set("prescription", nothing) }))
	parameters, err := ReadRelease(without("release.json", func(v *fhir.Value) {
		(Parameters{v}).parameter("group-identifier").Set("valueIdentifier", nothing)
	}))
	if err != nil {
		t.Fatal(err)
	}
	_, release := ParseRelease(parameters, true)
	for resource, err := range map[string]error{"Task": task, "Claim": claim, "Parameters": release} {
		if got := diagnostics(err); !strings.Contains(got, "ResourceType "+resource+" must contain") {
			t.Errorf("%s: %q", resource, got)
		}
	}
}

// TestNotificationIdentifiesDispenser checks that a notification names a release, which can stand in for the pharmacy.
func TestNotificationIdentifiesDispenser(t *testing.T) {
	for _, c := range []struct{ code, release, refused bool }{{true, true, false}, {true, false, true}, {false, true, false}, {false, false, true}} {
		b, err := ReadBundle(fixture(t, "dispense.json"))
		if err != nil {
			t.Fatal(err)
		}
		if !c.code {
			b.resource("Organization").Delete("identifier")
		}
		if !c.release {
			b.resource("MessageHeader").Delete("response")
		}
		if _, err := ParseDispense(b); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A claim with regenerated IDs and reordered details is a retry. One with another amount, payer or item count is not.
func TestRegeneratedClaimIsARetry(t *testing.T) {
	made := func(change func(details *fhir.Value)) []byte {
		root := tree(t, fixture(t, "claim.json"))
		change(at(root, "item").Get("detail"))
		return root.JSON()
	}
	name := func(detail *fhir.Value) *fhir.Value { return at(detail, "extension", "valueIdentifier", "value") }
	first, err := ParseClaim(fixture(t, "claim.json"))
	if err != nil {
		t.Fatal(err, diagnostics(err))
	}
	for _, c := range []struct {
		name string
		body []byte
		same bool
	}{
		{"as it was", fixture(t, "claim.json"), true},
		{"other names", made(func(details *fhir.Value) { name(details.At(0)).Text = "22222222-2222-4222-8222-000000000001" }), true},
		{"another order", made(func(details *fhir.Value) {
			slices.Reverse(details.Items)
			details.At(0).Get("sequence").Text, details.At(1).Get("sequence").Text = "1", "2"
		}), true},
		{"one less", made(func(details *fhir.Value) { details.Items = details.Items[1:] }), false},
		{"another amount", made(func(details *fhir.Value) { at(details, "quantity", "value").Text = "5" }), false},
		{"another payer", bytes.ReplaceAll(fixture(t, "claim.json"), []byte("T1450"), []byte("RQFZ1")), false},
	} {
		if got := first.Same(c.body); got != c.same {
			t.Errorf("%s: the same: %v", c.name, got)
		}
	}
}

// A notification with regenerated IDs and reordered lines is a retry. One with another medicine or payer is not.
func TestRegeneratedNotificationIsARetry(t *testing.T) {
	const reference = "urn:uuid:medication"
	made := func(change func(b *Bundle, line *fhir.Value)) []byte {
		root := tree(t, fixture(t, "dispense.json"))
		medication := fhir.NewObject()
		medication.Set("resourceType", fhir.NewString("Medication"))
		medication.Set("code", fhir.Object("coding", list(coding("", "1", "amoxicillin"))))
		entries := root.Get("entry")
		payer := fhir.Object("resourceType", "Organization", "name", "NHS BUSINESS SERVICES AUTHORITY")
		entries.Items = append(entries.Items, fhir.Object("fullUrl", nonEmpty(reference), "resource", medication), fhir.Object("resource", payer))
		b, err := ReadBundle(root.JSON())
		if err != nil {
			t.Fatal(err)
		}
		line := b.resource("MedicationDispense")
		line.Delete("medicationCodeableConcept")
		line.Set("medicationReference", fhir.Object("reference", nonEmpty(reference)))
		change(b, line)
		return b.root.JSON()
	}
	as := made(func(*Bundle, *fhir.Value) {})
	b, err := ReadBundle(as)
	if err != nil {
		t.Fatal(err)
	}
	first, err := ParseDispense(b)
	if err != nil {
		t.Fatal(err, diagnostics(err))
	}
	for _, c := range []struct {
		name string
		body []byte
		same bool
	}{
		{"as it was", as, true},
		{"other names", bytes.ReplaceAll(as, []byte("urn:uuid:"), []byte("urn:uuid:again-")), true},
		{"another order", made(func(b *Bundle, _ *fhir.Value) { slices.Reverse(b.root.Get("entry").Items[1:]) }), true},
		{"another medicine", made(func(b *Bundle, _ *fhir.Value) { b.resource("Medication").Set("code", fhir.NewString("ibuprofen")) }), false},
		{"another payer", bytes.ReplaceAll(as, []byte("T1450"), []byte("RQFZ1")), false},
		{"another day", made(func(_ *Bundle, line *fhir.Value) { line.Set("whenHandedOver", fhir.NewString("2026-03-01")) }), false},
		{"a minute later", made(func(_ *Bundle, line *fhir.Value) {
			day := line.Get("whenHandedOver").Str()[:len("2026-03-01")]
			line.Set("whenHandedOver", fhir.NewString(day+"T23:59:59+00:00"))
		}), true},
	} {
		if got := first.Same(c.body); got != c.same {
			t.Errorf("%s: the same: %v", c.name, got)
		}
	}
}

// A user's release needs an agent, and an application's does not.
func TestWhoReleases(t *testing.T) {
	for _, name := range []string{"release.json", "release-nominated.json"} {
		root := tree(t, fixture(t, name))
		all := root.Get("parameter")
		all.Items = slices.DeleteFunc(all.Items, func(v *fhir.Value) bool { return v.Get("name").Str() == "agent" })
		if _, err := ParseRelease(Parameters{root}, true); err == nil || diagnostics(err) != "Required parameter agent is missing." {
			t.Errorf("%s of a user: %v", name, err)
		}
		r, err := ParseRelease(Parameters{root}, false)
		if err != nil || r.By != (prescriptions.Actor{Organisation: "VNE51", OrganisationName: r.By.OrganisationName}) || r.Agent != nil {
			t.Errorf("%s of an application: %+v, %v", name, r.By, err)
		}
	}
}
