package demographics_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/fhirtest"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// effectOf returns what a transaction stores and emits, or its error.
func effectOf(d result, err error) string {
	if err != nil {
		return "rejected: " + diagnostics(err)
	}
	var effect strings.Builder
	for _, w := range d.Mutation.Writes {
		effect.Write(w.Body)
	}
	for _, e := range d.Mutation.Events {
		effect.Write(e.Body)
	}
	return effect.String()
}

// createFrom runs a create request or a birth notification on an empty shard, without applying it.
func createFrom(body []byte) (d result, ignored []string, err error) {
	n, err := demographics.ParseCreate(body, noon())
	if fhir.StringField(body, "resourceType") == "Bundle" {
		n, err = demographics.ParseBirth(body, false, noon())
	}
	if err != nil {
		return d, nil, err
	}
	claim := demographics.Claim{Number: jane, Until: noon().Add(demographics.ClaimDuration)}
	d, err = runCreate(newShelf(), n, demographics.Creation{Claim: claim, Now: noon(), NewID: sequence()})
	return d, n.IgnoredFields(), err
}

func createEffect(body []byte) (string, []string) {
	d, ignored, err := createFrom(body)
	return effectOf(d, err), ignored
}

// structural matches the fields of a birth notification that say no more than an entry's role and code do.
var structural = regexp.MustCompile(`^Bundle\.(type|entry\[\d+]\.(fullUrl|request\..*|resource\.(` +
	`(subject|patient)\.reference|extension\[\d+]\.url|` +
	`.*coding\[0]\.(system|display)|(valueQuantity|identifier\[0])\.system)))$`)

// mothersDetails matches the fields that are compared with the mother's record, which createFrom does not have.
var mothersDetails = regexp.MustCompile(`^Bundle\.entry\[7]\.resource\.(birthDate|name\[\d+]\.(use|family|given))`)

// checkNoDrops checks that each value of a request is stored, acted on or named as ignored. It returns the named ones.
func checkNoDrops(t *testing.T, name, root, body string, write fhirtest.Write) []string {
	t.Helper()
	request, err := fhir.ParseJSON([]byte(body))
	if err != nil {
		t.Fatal(name, err)
	}
	effect, named := write([]byte(body))
	if strings.HasPrefix(effect, "rejected") {
		t.Errorf("%s is %s", name, effect)
		return nil
	}
	drops := slices.DeleteFunc(fhirtest.SilentDrops(root, request, write), structural.MatchString)
	if drops = slices.DeleteFunc(drops, mothersDetails.MatchString); len(drops) > 0 {
		t.Errorf("%s: these fields are dropped silently: %v", name, drops)
	}
	return named
}

func TestNoFieldIsDroppedSilently(t *testing.T) {
	patient := edited(t, newcomer, "maritalStatus.text", `"married"`, "deceasedDateTime", `"2024-02-29"`, "name.0.text", `"Zeb"`)
	got := checkNoDrops(t, "create", "Patient", patient, createEffect)
	want := []string{"Patient.name[0].text", "Patient.extension[0]", "Patient.extension[1]", "Patient.maritalStatus"}
	if !slices.Equal(got, want) {
		t.Errorf("a create ignores %v, want %v", got, want)
	}
	birth := edited(t, birthBundle(), stillbirthPath, `"2"`, babyPath+"_birthDate", birthTime("2025-05-30T04:12:00Z"),
		babyPath+"extension.-1", deathStatus("2"), "entry.1.resource.valueQuantity.unit", `"oz"`,
		"entry.9.resource.identifier", `[{"value":"RR8G5"}]`, "entry.8.resource.identifier", `[{"value":"A83008"}]`)
	got = checkNoDrops(t, "birth", "Bundle", birth, createEffect)
	want = []string{
		"Bundle.entry[0].resource.extension[0].extension[0]", "Bundle.entry[1].resource.valueQuantity.unit",
		"Bundle.entry[8].resource.identifier",
	}
	if !slices.Equal(got, want) {
		t.Errorf("a birth ignores %v, want %v", got, want)
	}
}

// placeholders fills in the variables of the published examples.
var placeholders = strings.NewReplacer(
	`"#(babyGivenName)"`, `["Rowan"]`, `"#(givenName)"`, `["Imogen"]`, `"#(prefix)"`, `["Ms"]`, "#(familyName)", "Thackray",
	"#(babyBirthDate)", "2025-05-30", "#(babyBirthTime)", "2025-05-30T04:12:00+00:00", "#(babyGender)", "male",
	`"#(babyBirthOrder)"`, "1", `"#(babyBirthWeight)"`, "3552", "#(motherNhsNumber)", anne, "#(birthDate)", "1994-09-03",
	"#(telecomValue)", "01632960111", "#(telecomUse)", "home", "#(mobileNumber)", "07700900123",
	"#(deceasedDate)", "2024-01-02T10:00:00+00:00",
	`"#(address)"`, `{"use":"home","period":{"start":"2020-01-01"},"line":["8 Tenter Croft","","","Otley"],"postalCode":"LS21 1AA"}`,
)

func TestNoFieldOfAnExampleIsDroppedSilently(t *testing.T) {
	folder := testenv.External(t, "examples", "demographics-and-pointers", "pds")
	example := func(name string) string {
		text, err := os.ReadFile(filepath.Join(folder, filepath.FromSlash(name)+".json"))
		if err != nil {
			t.Fatal(err)
		}
		return placeholders.Replace(string(text))
	}
	check := func(name, root string, write fhirtest.Write) {
		t.Log(name, checkNoDrops(t, name, root, example("requests/"+name), write))
	}
	for _, name := range []string{"Allocate_NHS_Number", "Single_Match_found", "Multi_Match_found"} {
		check("create/"+name, "Patient", createEffect)
	}
	check("birth/create-pds-record-at-birth", "Bundle", createEffect)
	check("birth/create-pds-record-at-birth-maximal", "Bundle", createEffect)

	const number = "9000000009"
	full, bare := newShelf(), newShelf()
	full.store(t, personOf(t, []byte(gjson.Get(example("patient/patient_"+number), "@ugly").Raw)))
	bare.load(t, resident{number: number, names: named("usual", "Hart", "Jo"), birth: "1984-03-02", postcode: "LS1 6AE"}.seed())
	version := func(s *shelf) uint64 {
		return s.Records[record.Key{Subject: number, Table: record.Demographics}].Version
	}
	for s, names := range map[*shelf][]string{
		bare: {"add-extension", "add-name", "karate_deceasedDateTime", "karate_emergencyContact", "karate_nominatedPharmacy",
			"karate_placeOfBirth", "update-gender"},
		full: {"add-deceased-date-time", "delete-extension", "update-address", "update-address-alternative", "update-extension"},
	} {
		for _, name := range names {
			check("patch/"+name, "", func(body []byte) (string, []string) {
				req := patchRequest(number, version(s), "")
				req.Body = body
				return effectOf(decidePatch(s, req)), nil
			})
		}
	}
	check("coverage/Coverage", "Coverage", func(body []byte) (string, []string) {
		req := demographics.CoverageRequest{Caller: patient(number), IfMatch: fhir.ETag(version(bare)), Body: body, Now: noon()}
		d, err := runWrite(bare, number, func(tx *txn.Tx) (fhir.Response, error) { return demographics.ReplaceCoverage(tx, req) })
		return effectOf(d, err), nil
	})
}
