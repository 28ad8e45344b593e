package e2e

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/services/demographics"
	"vertebra/cluster/clustertest"
)

const noFixedAbode = "ZZ99 3VZ"

func TestPlaceholdersTwinsAndResemblances(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		david := details{nth(50), "Jones", "David", "male", "1971-06-02", noFixedAbode}
		amina := details{nth(51), "Yusuf", "Amina", "female", "1990-01-01", "LS7 2AA"}
		unidentified := details{nth(52), "Unknown", "Unknown", "male", "1980-01-01", noFixedAbode}
		hamza := details{nth(53), "Iqbal", "Muhammad Hamza", "male", "2015-05-05", "LS7 2AA"}
		bilal := hamza.with("number", nth(54), "given", "Muhammad Bilal")
		lan := details{nth(55), "Tran", "Thi Thu Lan", "female", "1948-01-01", "LS7 2AA"}
		baby := details{nth(56), "Crowther", "Baby", "female", "2024-01-01", "LS7 2AA"}
		abdi := details{nth(57), "Warsame", "Abdi", "male", "1962", "LS7 2AA"}
		maria := details{nth(58), "Ferreira", "Maria", "female", "2009-11-23", "LS7 2AA"}
		clara := maria.with("number", nth(59), "given", "Maria Clara")
		s.load(david.plain(), amina.plain(), amina.with("number", nth(60), "postcode", noFixedAbode).plain(), unidentified.plain(),
			hamza.plain(), strings.Replace(bilal.plain(), `Muhammad","Bilal`, "Muhammad Bilal", 1), lan.plain(), baby.plain(),
			abdi.plain(), maria.plain(), clara.plain(), twinMia.plain(), twinMya.plain(), unidentified.with("number", nth(61)).plain())

		m := matching.Matcher{Store: s.env().Store, Index: demographics.Index{}}
		for _, c := range []struct {
			name string
			sent details
			want string // the NHS number, or else the outcome
		}{
			{"no fixed abode", unnumbered(david), david.number},
			{"another man of no fixed abode", unnumbered(david).with("family", "James"), "none"},
			{"a placeholder does not choose", unnumbered(amina).with("postcode", noFixedAbode), "several"},
			{"only placeholders", unnumbered(unidentified), "too-little"},
			{"placeholders and a number", unidentified, unidentified.number},
			{"a twin", unnumbered(hamza), hamza.number},
			{"a twin whose names share a field", unnumbered(bilal), bilal.number},
			{"a twin with a hyphen", unnumbered(bilal).with("given", "Muhammad-Bilal"), bilal.number},
			{"a twin's initial and a typo", unnumbered(bilal).with("given", "Muhammad B", "family", "Iqbaal"), bilal.number},
			{"either twin", unnumbered(hamza).with("given", "Muhammad"), "several"},
			{"a triplet without a record", unnumbered(hamza).with("given", "Muhammad Usman"), "none"},
			{"the other twin's number", bilal.with("number", hamza.number), bilal.number},
			{"another further name with the number", lan.with("given", "Thi Thu Hoa"), lan.number},
			{"the longer of two names", unnumbered(clara), clara.number},
			{"the shorter of two names", unnumbered(maria), maria.number},
			{"the shorter, without a postcode", unnumbered(maria).with("postcode", ""), "several"},
			{"one name alone", unnumbered(lan).with("given", "", "postcode", ""), "none"},
			{"one name at the postcode", unnumbered(lan).with("given", ""), lan.number},
			{"a similar twin's number", twinMya.with("number", twinMia.number), twinMya.number},
			{"the same without a postcode", twinMya.with("number", twinMia.number, "postcode", ""), "several"},
			{"a baby who has been named", baby.with("given", "Isla"), baby.number},
			{"a day in the recorded year", abdi.with("birth", "1962-01-01"), abdi.number},
		} {
			d := c.sent
			given, further, _ := strings.Cut(d.given, " ")
			got, err := m.Match(t.Context(), matching.Details{Number: fhir.Number(d.number), Gender: d.gender, Birth: d.birth,
				Names: []matching.Name{{Family: d.family, Given: given, Further: further}}, Postcode: d.postcode})
			if err != nil || string(got.Person.Number) != c.want && string(got.Outcome) != c.want {
				t.Errorf("%s: %s %s, %v; want %s", c.name, got.Outcome, string(got.Person.Number), err, c.want)
			}
		}

		s.expect(s.ask("user:clinician", "POST", pds+"/Patient/$match", matchBody(unnumbered(amina).with("postcode", noFixedAbode))), 200,
			"entry.0.search.extension.0.valueCode", "probable")

		s.openSubmissions()
		line := `{"resourceType":"Encounter","identifier":[{"value":%[1]q}],` + finishedEncounter + `,"subject":{"reference":"#p"},` +
			`"contained":[{"resourceType":"Patient","id":"p","name":[{"family":"Iqbal","given":["Muhammad",%[1]q]}],` +
			`"gender":"male","birthDate":"2015-05-05"}]}` + "\n"
		s.submit("CLINIC", "l1", fmt.Sprintf(line, "Bilal")+fmt.Sprintf(line, "Usman"))
		report := s.submissionReport("l1")
		if got := fmt.Sprint(s.activities(hamza.number), s.activities(bilal.number)); got != "[] [Bilal]" || !strings.HasSuffix(report, " 2:none") {
			t.Error(got, report)
		}

		s.pass(aDay)
		s.await("the duplicate checks", func() bool { return s.isDuplicate(maria) && s.isDuplicate(amina) && s.isDuplicate(twinMia) })
		if s.isDuplicate(hamza) || s.isDuplicate(unidentified) {
			t.Error("twins or unidentified patients are possible duplicates")
		}

		james := unnumbered(david).with("family", "James")
		s.expectDoubts("no fixed abode", 1, dayOfDeath, james, david, "postcode")
		s.expectDoubts("a shared middle name", 2, dayOfDeath, unnumbered(lan).with("given", "Thi Thu Hoa"), lan, "further-given-names")
		s.expectDoubts("an unnamed baby's number", 4, dayOfDeath, baby, baby, "")
		s.expectDoubts("another placeholder", 5, dayOfDeath, baby.with("given", "Twin 2"), baby, "given-name")
		s.recordUnconfirmed(3, james, david)
		version := s.expect(s.readPatient(david.number), 200).Get("meta.versionId").Str
		review := sendAdmin(s.edge, "GET", "/admin/v1/deaths/review", "")
		s.expect(review, 200, "deaths.0.nhsNumber", david.number, "deaths.0.doubts.#.code", `["no-match","postcode"]`)
		s.expectDeath(david, dayOfDeath, "2", version)
	})
}

func TestATemporaryIdentityIsNoEvidence(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		m := matching.Matcher{Store: s.env().Store, Index: demographics.Index{}}
		matched := func(d details) string {
			got, err := m.Match(t.Context(), matching.Details{Number: fhir.Number(d.number), Gender: d.gender,
				Birth: d.birth, Names: []matching.Name{{Family: d.family, Given: d.given}}, Postcode: d.postcode})
			if err != nil {
				t.Fatal(err)
			}
			return string(got.Person.Number)
		}
		create := func(d details, query string) int {
			body := withJSON(newcomer, "name.0.family", `"`+d.family+`"`, "name.0.given.0", `"`+d.given+`"`,
				"gender", `"male"`, "birthDate", `"`+d.birth+`"`, "address.0.postalCode", `"`+d.postcode+`"`)
			return s.ask("user:clinician", "POST", createPath+query, body).Code
		}
		for i, c := range []struct {
			family, given, birth, postcode string
			temporary                      bool
		}{
			{"Unknown", "Male", "1961-01-01", noFixedAbode, true},
			{"Kilo", "Delta", "1962-01-01", noFixedAbode, true},
			{"Doe", "John", "1963-06-15", noFixedAbode, true},
			{"Lima", "Sierra", "1964-01-01", "LS7 2AA", false},
			{"Ormerod", "Peter", "1965-01-01", noFixedAbode, false},
		} {
			merged := details{nth(70 + i), c.family, c.given, "male", c.birth, c.postcode}
			survivor := harold.with("number", nth(80+i))
			s.load(merged.plain(), survivor.plain())
			s.expect(s.office("merge", mergeArgs(merged.number, survivor.number)), 200)

			search := s.ask("user:clinician", "GET", pds+"/Patient?family="+c.family+"&birthdate=eq"+c.birth, "")
			got := fmt.Sprint(matched(merged) == survivor.number, matched(unnumbered(merged)) == "",
				s.expect(search, 200).Get("total").Int() == 0, create(merged, "") == 201)
			if want := fmt.Sprint(true, c.temporary, c.temporary, c.temporary); got != want {
				t.Errorf("%+v: matched by number, unmatched without, not found and created again are %s, want %s",
					c, got, want)
			}
		}

		current := details{nth(90), "Zulu", "Foxtrot", "male", "1966-01-01", noFixedAbode}
		s.load(current.plain())
		if matched(unnumbered(current)) != "" || matched(unnumbered(current).with("postcode", "LS7 2AA")) != "" {
			t.Error("a name of the phonetic alphabet matches an unidentified patient")
		}
		if status := create(current, ignoreAlikes); status != 201 {
			t.Errorf("a second patient with that name gets %d", status)
		}
		if !s.issues(current).Get(`issues.#(code=="placeholder-name")`).Exists() {
			t.Error("data quality takes that name for a real one")
		}
	})
}

func TestNeedForAnInterpreterIsNotLost(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		const core, somali = "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-", `{"coding":[{"code":"so"}]}`
		source, other := george.with("number", nth(50)), george.with("number", nth(51))
		s.load(george.plain(), other.line("U", `,"communication":[{"language":`+somali+`}]`, ""),
			source.line("U", `,"extension":[{"url":"`+core+`NHSCommunication","extension":[{"url":"language","valueCodeableConcept":`+somali+
				`},{"url":"interpreterRequired","valueBoolean":true}]},{"url":"`+core+`ContactPreference","extension":[`+
				`{"url":"PreferredWrittenCommunicationFormat","valueCodeableConcept":{"coding":[{"code":"12"}]}}]}]`, ""))
		const patient, differences = "entry.1.resource.", `parameter.#(name=="difference")#.valueString`
		for _, c := range []struct{ number, interpreter, differences string }{
			{source.number, "true", `["communication","contactPreference"]`},
			{other.number, "", `["communication"]`},
		} {
			s.expect(s.ask("user:clinician", "GET", recordPath+c.number+"/$summary", ""), 200,
				patient+"communication.0.language.coding.0.code", "so", patient+"extension.0.valueBoolean", c.interpreter)
			s.expect(s.office("merge", mergeArgs(c.number, george.number), previewArg), 200, differences, c.differences)
		}
	})
}
