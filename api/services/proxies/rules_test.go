package proxies

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	patientReference = `{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9000000009"}}`
	validReason      = `{"url":"` + reasonURL + `","valueCodeableConcept":{"coding":[{"code":"ROLE_CREATED"}]}}`
	validConsent     = `{"resourceType":"Consent","status":"active","scope":{"coding":[{"code":"patient-privacy"}]},
		"category":[{"coding":[{"code":"INFA"}]}],"dateTime":"2026-01-01","patient":` + patientReference + `,
		"performer":[{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9000000017"}}],
		"policyRule":{"coding":[{"code":"consent"}]},"provision":{"period":{"start":"2026-06-01","end":"2030-06-30"}},
		"extension":[` + validReason + `,
		{"url":"` + grantorURL + `","valueReference":{"identifier":{"system":"` + odsSystem + `","value":"A83008"}}}]}`
	validRequest = `{"resourceType":"QuestionnaireResponse","status":"completed","source":` + patientReference + `,
		"subject":` + patientReference + `,"item":[{"linkId":"a","answer":[{"valueString":""}]},
		{"linkId":"b","item":[{"linkId":"relatedPerson_identifier","answer":[{"valueString":"9000000017"}]}]}]}`
	endPath, basisPath = "provision.period.end", "policyRule.coding.0.code"
)

// edited applies pairs of a path and a JSON value. An empty value deletes the path.
func edited(body string, edits ...string) []byte {
	for edit := range slices.Chunk(edits, 2) {
		if edit[1] == "" {
			body, _ = sjson.Delete(body, edit[0])
		} else {
			body, _ = sjson.SetRaw(body, edit[0], edit[1])
		}
	}
	return []byte(body)
}

func testRole(edits ...string) role {
	consent, _ := fhir.ParseJSON(edited(validConsent, edits...))
	return role{key: roleTable.Key("9000000009", "00000000-0000-4000-8000-000000000000"), consent: consent}
}

func testPair() (patient, proxy person) {
	of := func(n fhir.Number) person {
		return person{Holder: people.Holder{Number: n, Known: true, Security: people.Unrestricted}, numbers: []fhir.Number{n}}
	}
	return of("9000000009"), of("9000000017")
}

func outcome(err error) string {
	if issue, ok := errors.AsType[*fhir.Issue](err); ok {
		return fmt.Sprint(issue.Status, " ", issue.Coding.Code)
	}
	return fmt.Sprint(err)
}

const accepted = "<nil>"

func TestParseConsent(t *testing.T) {
	const reason, grantor = "extension.0.valueCodeableConcept.coding.0.code", "extension.1.valueReference"
	for _, c := range [][3]string{
		{"policyRule", `[{"coding":[{"code":"UNK"}]}]`, accepted},
		{endPath, `"2026-06-01"`, accepted},
		{"provision.actor", `[{"reference":{"type":"RelatedPerson"}}]`, accepted},
		{"provision.actor", `[{"role":{"text":"Carer"}}]`, "400 BAD_REQUEST"},
		{"provision.type", `"permit"`, accepted},
		{"provision.class", `[]`, accepted},
		{"provision.type", `"deny"`, "400 BAD_REQUEST"},
		{"provision.class", `[{"code":"Appointment"}]`, "400 BAD_REQUEST"},
		{"provision.dataPeriod", `{"start":"2020"}`, "400 BAD_REQUEST"},
		{"provision.provision", `[{"type":"permit"}]`, "400 BAD_REQUEST"},
		{"resourceType", `"Patient"`, "400 BAD_REQUEST"},
		{"unknown", "1", "400 BAD_REQUEST"},
		{endPath, `"soon"`, "400 BAD_REQUEST"},
		{"status", "", "400 MISSING_STATUS"},
		{"scope", "", "400 MISSING_SCOPE"},
		{"category", "[]", "400 MISSING_CATEGORY"},
		{"dateTime", "", "400 MISSING_DATETIME"},
		{"performer", "", "400 MISSING_IDENTIFIER_VALUE"},
		{"patient.identifier.system", `"urn:x"`, "422 INVALID_IDENTIFIER_SYSTEM"},
		{"patient.identifier.value", `"9000000000"`, "422 INVALID_IDENTIFIER_VALUE"},
		{"status", `"inactive"`, "422 INVALID_STATUS"},
		{"extension.0", "", "422 INVALID_STATUS_REASON"},
		{reason, `"X"`, "422 INVALID_STATUS_REASON"},
		{reason, `"OTHER"`, "422 MISSING_FREE_TEXT_FOR_OTHER"},
		{basisPath, `"x"`, "422 INVALID_LEGAL_BASIS_CODE"},
		{endPath, `"2026-05-31"`, "422 INVALID_END_DATE"},
		{"extension.1", "", "422 MISSING_GRANTOR"},
		{grantor, "", "422 MISSING_GRANTOR_REFERENCE"},
		{grantor + ".identifier.system", "", "422 MISSING_GRANTOR_IDENTIFIER"},
		{grantor + ".identifier.system", `"urn:x"`, "422 INVALID_GRANTOR_SYSTEM"},
		{grantor + ".identifier.value", `""`, "422 INVALID_GRANTOR_VALUE"},
		{"scope.text", `"` + strings.Repeat("x", maxRoleBytes) + `"`, "413 BAD_REQUEST"},
	} {
		if _, err := parseConsent(edited(validConsent, c[0], c[1])); outcome(err) != c[2] {
			t.Errorf("%s = %.50s: got %s, want %s", c[0], c[1], outcome(err), c[2])
		}
	}
}

func TestParseRequest(t *testing.T) {
	for _, c := range [][3]string{
		{"item.0.answer.0", `{"valueDate":""}`, accepted},
		{"item.0.text", `""`, "400 BAD_REQUEST"},
		{"item.1", "", "400 MISSING_IDENTIFIER_VALUE"},
		{"item.1.item.0.answer.-1", `{"valueString":"9000000025"}`, "400 BAD_REQUEST"},
	} {
		if _, err := parseRequest(edited(validRequest, c[0], c[1]), time.Unix(0, 0)); outcome(err) != c[2] {
			t.Errorf("%v: got %s", c, outcome(err))
		}
	}
}

func operation(path, value string) string {
	return `{"op":"add","path":"` + path + `","value":` + value + `}`
}

func toStatus(status string) string {
	return operation("/status", `"`+status+`"`) + "," + operation("/extension/-", "["+validReason+"]")
}

func TestPatch(t *testing.T) {
	patient, proxy := testPair()
	grantor := access.Caller{Mode: access.Application, Scopes: []string{grantScope}}
	carer := access.Caller{Mode: access.Patient, Patient: "9000000017", Scopes: []string{grantScope}}
	for _, c := range []struct {
		caller                 access.Caller
		from, operations, want string
	}{
		{carer, active, toStatus(inactive), accepted},
		{carer, inactive, toStatus(active), "403 FORBIDDEN"},
		{carer, active, toStatus(inactive) + "," + operation("/provision/period/end", `"2040"`), "403 FORBIDDEN"},
		{access.Caller{Mode: access.Patient, Patient: "9000000025"}, active, toStatus(inactive), "403 FORBIDDEN"},
		{access.Caller{Mode: access.HealthcareWorker}, active, toStatus(inactive), "403 FORBIDDEN"},
		{grantor, rejected, toStatus(proposed), accepted},
		{grantor, proposed, toStatus(active), "400 MISSING_GRANTOR"},
		{grantor, active, toStatus(proposed), "422 INVALID_STATE_TRANSITION"},
		{grantor, enteredInError, toStatus(active), "422 INVALID_STATE_TRANSITION"},
		{grantor, active, toStatus("draft"), "422 INVALID_STATUS_CODE"},
		{grantor, active, operation("/status", `"inactive"`), "422 INVALID_STATUS_REASON"},
		{grantor, proposed, operation("/provision/period/end", `"2020"`), "422 INVALID_END_DATE"},
		{grantor, proposed, operation("/provision/period/end", `1`), "400 BAD_REQUEST"},
		{grantor, active, operation("/patient", patientReference), "422 INVALID_PATCH_PATH"},
		{grantor, active, operation("/extension/-", validReason), "400 INVALID_PATCH_FORMAT"},
		{grantor, active, `{"op":"remove","path":"/status"}`, "400 INVALID_PATCH_FORMAT"},
	} {
		p, err := parsePatch([]byte("[" + c.operations + "]"))
		if err == nil {
			err = p.authorise(c.caller, patient, proxy, time.Time{})
		}
		if err == nil {
			err = p.change(testRole("status", `"`+c.from+`"`, "extension.1", ""), patient, proxy, time.Time{})
		}
		if outcome(err) != c.want {
			t.Errorf("%+v: got %s", c, outcome(err))
		}
	}
}

// Days are British, so in summer they begin at 23:00 UTC.
func TestInForce(t *testing.T) {
	for _, c := range []struct {
		basis, birth, now string
		want              bool
	}{
		{"consent", "", "2026-05-31 22:59:59", false},
		{"consent", "", "2026-05-31 23:00:00", true},
		{"consent", "1950", "2030-06-30 22:59:59", true},
		{"consent", "1950", "2030-06-30 23:00:00", false},
		{parental, "2012-02-29", "2028-02-28 23:59:59", true},
		{parental, "2012-02-29", "2028-02-29 00:00:00", false},
		{parental, "2012", "2028-01-01 00:00:00", false},
		{parental, "", "2027-01-01 00:00:00", false},
	} {
		patient, proxy := testPair()
		patient.birth = c.birth
		now, _ := time.Parse(time.DateTime, c.now)
		if got := testRole(basisPath, `"`+c.basis+`"`).inForce(patient, proxy, now); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestWhoMayActAndForHowLong(t *testing.T) {
	now := time.Date(2028, 1, 10, 12, 0, 0, 0, time.UTC)
	const justSixteen, fifteen = "2012-01-10", "2012-01-11"
	for _, c := range []struct {
		basis, patientBirth, proxyBirth string
		activeFor                       time.Duration
		edits                           []string
		want                            bool
	}{
		{"UNK", justSixteen, "", 13 * time.Hour, nil, false},
		{"best-interest", justSixteen, "", 13 * time.Hour, nil, false},
		{"best-interest", justSixteen, "", 12 * time.Hour, nil, true},
		{"best-interest", fifteen, "", 13 * time.Hour, nil, true},
		{ownConsent, justSixteen, "", 13 * time.Hour, nil, true},
		{ownConsent, "1950", fifteen, 0, nil, false},
		{ownConsent, "1950", justSixteen, 0, nil, true},
		{parental, "2027", fifteen, 0, nil, true},
		{ownConsent, "1950", "", 0, []string{"provision.type", `"deny"`}, false},
		{ownConsent, "1950", "", 0, []string{"patient.identifier.value", `"9000000025"`}, false},
	} {
		patient, proxy := testPair()
		r := testRole(append(c.edits, basisPath, `"`+c.basis+`"`)...)
		patient.birth, proxy.birth, r.activated = c.patientBirth, c.proxyBirth, now.Add(-c.activeFor)
		if got := r.inForce(patient, proxy, now); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestStoredContentNeverPreventsARevocation(t *testing.T) {
	patient, proxy := testPair()
	for _, c := range [][4]string{
		{"provision.type", active, inactive, accepted}, {"unknown", active, inactive, accepted},
		{"provision.type", inactive, active, "400 BAD_REQUEST"},
	} {
		p, _ := parsePatch([]byte("[" + toStatus(c[2]) + "]"))
		err := p.change(testRole(c[0], `"deny"`, "status", `"`+c[1]+`"`), patient, proxy, time.Time{})
		if outcome(err) != c[3] {
			t.Errorf("%v: got %s", c, outcome(err))
		}
	}
}

func TestDeadProxyHasNoAccess(t *testing.T) {
	patient, proxy := testPair()
	for _, proxy.dead = range []bool{false, true} {
		if got := testRole().inForce(patient, proxy, time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)); got == proxy.dead {
			t.Errorf("dead = %t: in force = %t", proxy.dead, got)
		}
	}
}

func TestRequestsLeaveRoomForGrants(t *testing.T) {
	const same, other, full = `"9000000017"`, `"9000000025"`, "422 TOO_COSTLY"
	grantor := access.Caller{Mode: access.Application, Scopes: []string{grantScope}}
	for _, c := range []struct {
		ended                 int
		proxy, request, grant string
	}{
		{4, same, accepted, accepted},
		{5, same, full, accepted},
		{49, other, accepted, accepted},
		{50, other, full, accepted},
		{99, same, full, accepted},
		{100, other, full, full},
	} {
		patient, proxy := testPair()
		ended := testRole("status", `"inactive"`, "performer.0.identifier.value", c.proxy)
		patient.roles = slices.Repeat([]role{ended}, c.ended)
		request := proposal{request: fhir.Object()}.admit(access.Caller{Mode: access.Patient}, patient, proxy, time.Time{})
		grant := proposal{}.admit(grantor, patient, proxy, time.Time{})
		if outcome(request) != c.request || outcome(grant) != c.grant {
			t.Errorf("%+v: got %s and %s", c, outcome(request), outcome(grant))
		}
	}
}

// oneRecord is a reader whose Get always returns the same record.
type oneRecord struct {
	record.Reader
	stored record.Record
}

func (r oneRecord) Get(record.Key) (record.Record, bool, error) { return r.stored, true, nil }

func TestRestoreNeverWidensAccess(t *testing.T) {
	stored := func(edits []string) record.Record {
		r := testRole(edits...)
		return record.Record{Key: r.key, Version: 1, Body: r.consent.JSON()}
	}
	revoked, shorter := []string{"status", `"inactive"`}, []string{endPath, `"2027-01-01"`}
	for _, c := range []struct{ restored, later, want []string }{
		{nil, revoked, revoked},
		{revoked, nil, revoked},
		{nil, shorter, shorter},
		{shorter, nil, shorter},
		{nil, []string{basisPath, `"` + parental + `"`, endPath, ""}, []string{basisPath, `"` + parental + `"`}},
	} {
		got := stored(c.restored)
		m, err := txn.Run(oneRecord{stored: got}, got.Key.Subject, func(tx *txn.Tx) error {
			return reapplyRevocation(tx, stored(c.later))
		})
		for _, w := range m.Writes {
			got.Body = w.Body
		}
		if err != nil || !slices.Equal(got.Body, stored(c.want).Body) {
			t.Errorf("%v: got %s, %v", c, got.Body, err)
		}
	}
}

// Whatever is accepted leaves a valid role of the same proxy.
func FuzzBodies(f *testing.F) {
	for _, seed := range []string{validConsent, validRequest, "[" + toStatus(inactive) + "]"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		check := func(p proposal, err error) {
			if err == nil && (checkConsent(p.consent, 400) != nil || (role{consent: p.consent}).proxy() != p.proxy) {
				t.Errorf("accepted as %s", p.consent.JSON())
			}
		}
		check(parseConsent(body))
		check(parseRequest(body, time.Unix(0, 0)))
		if p, err := parsePatch(body); err == nil {
			patient, proxy := testPair()
			r := testRole()
			check(proposal{consent: r.consent, proxy: proxy.Number}, p.change(r, patient, proxy, time.Time{}))
		}
	})
}
