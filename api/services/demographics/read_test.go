package demographics_test

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

func TestReadAnswersTheStoredBytes(t *testing.T) {
	s := shelfWith(t)
	resp, err := demographics.Read(s, worker, fullNumber)
	if err != nil {
		t.Fatal(err)
	}
	stored := s.patient(fullNumber)
	if resp.Status != 200 || resp.Version != 4 || &resp.Body[0] != &stored[0] || len(resp.Body) != len(stored) {
		t.Errorf("status %d, version %d, %d bytes of %d: an unrestricted person's body is what is stored, not a copy",
			resp.Status, resp.Version, len(resp.Body), len(stored))
	}
	if allocs := testing.AllocsPerRun(100, func() {
		if _, err := demographics.Read(s, worker, fullNumber); err != nil {
			t.Fatal(err)
		}
	}); allocs > 1 {
		t.Errorf("%v allocations", allocs)
	}
}

func TestReadErrors(t *testing.T) {
	s := shelfWith(t)
	withdrawn := personOf(t, s.patient(fullNumber))
	withdrawn.Status = people.Status{State: people.Invalidated}
	gone := newShelf()
	gone.store(t, withdrawn)
	const patientRefused = "403 ACCESS_DENIED Your access token has insufficient permissions. See documentation regarding Patient access restrictions https://digital.nhs.uk/developer/api-catalogue/personal-demographics-service-fhir"
	unproved := patient(fullNumber)
	unproved.IdentityProofing = "P5.Cp.Cd"
	for _, c := range []struct {
		name   string
		reader *shelf
		caller access.Caller
		number string
		want   string
	}{
		{"no number", s, worker, "9000000000", "400 INVALID_RESOURCE_ID"},
		{"no number at all", s, worker, "", "400 INVALID_RESOURCE_ID"},
		{"nobody", s, worker, absentNumber, "404 RESOURCE_NOT_FOUND"},
		{"invalidated", gone, worker, fullNumber, "404 INVALIDATED_RESOURCE"},
		{"an application", s, app, fullNumber, ""},
		{"a privileged application", s, privileged, fullNumber, ""},
		{"a patient", s, patient(fullNumber), fullNumber, ""},
		{"another patient", s, patient(deceasedNumber), fullNumber, patientRefused},
		{"another patient, who is not there", s, patient(deceasedNumber), absentNumber, patientRefused},
		{"a patient, no number", s, patient(deceasedNumber), "12", "400 INVALID_RESOURCE_ID"},
		{"identity not proved", s, unproved, fullNumber, patientRefused},
		{"nobody in particular", s, access.Caller{}, fullNumber, patientRefused},
	} {
		if _, err := demographics.Read(c.reader, c.caller, c.number); issueOf(err) != c.want {
			t.Errorf("%s: %q, want %q", c.name, issueOf(err), c.want)
		}
	}
}

func TestReadOfASupersededNumberLeadsToTheRetainedOne(t *testing.T) {
	s := shelfWith(t)
	old := personOf(t, s.patient(deceasedNumber))
	old.Status = people.Status{State: people.Superseded, MergedInto: fullNumber}
	s.store(t, old)
	for _, caller := range []access.Caller{worker, patient(deceasedNumber)} {
		_, err := demographics.Read(s, caller, deceasedNumber)
		var superseded *people.SupersededError
		if !errors.As(err, &superseded) || superseded.By != fullNumber {
			t.Fatalf("%s: %v", caller.Mode, err)
		}
		if strings.ContainsAny(err.Error(), "0123456789") {
			t.Errorf("%q names somebody", err)
		}
		resp, err := demographics.ReadSurvivor(s, caller, superseded.By)
		if err != nil || resp.Version != 4 || get(t, resp.Body, "id") != fullNumber {
			t.Errorf("%s: version %d, %v", caller.Mode, resp.Version, err)
		}
	}
}

func TestReadOfDamagedAttributesIsAFault(t *testing.T) {
	s := shelfWith(t)
	key := record.Key{Subject: fullNumber, Table: record.Demographics}
	for _, damaged := range [][]byte{nil, {1}, {9, 0, 'U', 1}, {1, 2, 'U', 1, '9'}, {1, 0, 'R', 0, 1, 200, 200, 1}} {
		rec := s.Records[key]
		rec.Attributes = damaged
		s.Records[key] = rec
		if _, err := demographics.Read(s, worker, fullNumber); !errors.Is(err, people.ErrCorrupt) {
			t.Errorf("%v: %v", damaged, err)
		}
	}
}

// members lists the top-level fields of a Patient, with the length of each array.
func members(t *testing.T, body []byte) string {
	t.Helper()
	v, err := fhir.ParseJSON(body)
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	var names []string
	for _, p := range v.Properties {
		name := p.Name
		for _, item := range p.Value.List() {
			url := item.Get("url").Str()
			name += " " + item.Get("use").Str() + url[strings.LastIndexAny(url, "/-")+1:]
		}
		names = append(names, strings.TrimSpace(name))
	}
	return strings.Join(names, ", ")
}

const wholePatient = "resourceType, id, identifier, meta, name usual nickname maiden, gender, birthDate, multipleBirthInteger, address home temp work, telecom home home mobile, contact, generalPractitioner, managingOrganization, " +
	"extension NominatedPharmacy NHSCommunication ContactPreference birthPlace RemovalFromRegistration"

func TestViews(t *testing.T) {
	const (
		restricted = "resourceType, id, identifier, meta, name usual nickname maiden, gender, birthDate, multipleBirthInteger, extension NHSCommunication ContactPreference"
		minimal    = "resourceType, id, identifier, meta"
		found      = "resourceType, id, identifier, meta, name usual nickname, gender, birthDate, multipleBirthInteger, address home, telecom home home mobile, contact, generalPractitioner"
		withheld   = "resourceType, id, identifier, meta, name usual nickname, gender, birthDate, multipleBirthInteger"
	)
	for _, c := range []struct {
		security     string
		caller       access.Caller
		read, search string
	}{
		{"U", worker, wholePatient, found},
		{"U", app, wholePatient, found},
		{"U", patient(fullNumber), wholePatient, found},
		{"U", privileged, wholePatient, "resourceType, id, identifier, meta, name usual nickname, gender, birthDate, multipleBirthInteger, telecom home home mobile, contact"},
		{"R", worker, restricted, withheld},
		{"R", app, restricted, withheld},
		{"R", patient(fullNumber), restricted, withheld},
		{"R", privileged, wholePatient, withheld},
		{"V", worker, minimal, minimal},
		{"V", privileged, minimal, minimal},
		{"REDACTED", worker, minimal, minimal},
	} {
		s := shelfWith(t, security(c.security))
		resp, err := demographics.Read(s, c.caller, fullNumber)
		if err != nil {
			t.Fatal(err)
		}
		if got := members(t, resp.Body); got != c.read {
			t.Errorf("%s read by %s:\n%s\nwant\n%s", c.security, c.caller.Mode, got, c.read)
		}
		view, err := demographics.SearchView(c.caller, s.Records[record.Key{Subject: fullNumber, Table: record.Demographics}])
		if err != nil {
			t.Fatal(err)
		}
		if got := members(t, view); got != c.search {
			t.Errorf("%s found by %s:\n%s\nwant\n%s", c.security, c.caller.Mode, got, c.search)
		}
	}
}

// A search returns one extension, and restricted people keep it.
func TestDeathNotificationIsNeverHidden(t *testing.T) {
	for _, code := range []string{"U", "R"} {
		s := shelfWith(t, security(code))
		view, err := demographics.SearchView(worker, s.Records[record.Key{Subject: deceasedNumber, Table: record.Demographics}])
		if err != nil {
			t.Fatal(err)
		}
		want := "resourceType, id, meta, name usual, gender, birthDate, deceasedDateTime, extension DeathNotificationStatus"
		if got := members(t, view); got != want {
			t.Errorf("%s: %s", code, got)
		}
	}
}

func TestConsentAndUnknownMembersOfARestrictedPatientAreHidden(t *testing.T) {
	consent := func(tree *fhir.Value) {
		tree.Set("extension", fhir.NewArray(fhir.NewObject(fhir.Property{Name: "url", Value: fhir.NewString("https://hl7.org/fhir/R4/consent.html")})))
		tree.Set("photo", fhir.NewString("of the front door"))
	}
	resp, err := demographics.Read(shelfWith(t, consent), worker, bareNumber)
	if want := "resourceType, id, meta, photo"; err != nil || members(t, resp.Body) != want {
		t.Errorf("%v: %s", err, resp.Body)
	}
	resp, err = demographics.Read(shelfWith(t, consent, security("R")), worker, bareNumber)
	if want := "resourceType, id, meta"; err != nil || members(t, resp.Body) != want {
		t.Errorf("%v: %s", err, resp.Body)
	}
}

func TestAttributesOfASupersededPersonNeedTheNumber(t *testing.T) {
	if _, err := demographics.Attributes([]byte(`{}`), people.Status{State: people.Superseded}); err == nil {
		t.Error("superseded by nobody")
	}
	if _, err := demographics.Attributes([]byte(`[]`), people.Status{}); err == nil {
		t.Error("a Patient that is an array")
	}
}

func BenchmarkRead(b *testing.B) {
	s := shelfWith(b)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := demographics.Read(s, worker, fullNumber); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkReadRestricted(b *testing.B) {
	s := shelfWith(b, security("R"))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := demographics.Read(s, worker, fullNumber); err != nil {
			b.Fatal(err)
		}
	}
}

// TestInternalReasonsForRemovalAreOtherReasons checks that confidential codes are returned as ORR.
func TestInternalReasonsForRemovalAreOtherReasons(t *testing.T) {
	const code = "extension.4.extension.0.valueCodeableConcept.coding.0.code"
	for stored, want := range map[string]string{"SCT": "SCT", "AFN": "ORR", "": "ORR"} {
		s := shelfWith(t, func(tree *fhir.Value) {
			if removal := tree.Get("extension").At(4); removal != nil {
				removal.Get("extension").At(0).Get("valueCodeableConcept").Get("coding").At(0).Set("code", fhir.NewString(stored))
			}
		})
		resp, err := demographics.Read(s, worker, fullNumber)
		if err != nil || get(t, resp.Body, code) != want {
			t.Errorf("%q is shown as %q, %v", stored, get(t, resp.Body, code), err)
		}
		if got := get(t, s.patient(fullNumber), code); got != stored {
			t.Errorf("%q is stored as %q", stored, got)
		}
	}
}
