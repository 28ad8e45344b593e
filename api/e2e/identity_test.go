package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// someoneAt returns the details of a patient with the nth test number.
func someoneAt(n int) details { return winifred.with("number", nth(n)) }

// identityNotices waits until A83008 has the given number of notices, and returns their categories and numbers.
func (s *spine) identityNotices(count int) (all []string) {
	s.t.Helper()
	const inbox = "/messageexchange/A83008GP/inbox"
	var ids []gjson.Result
	s.await("the notices", func() bool {
		ids = gjson.Get(s.ask("A83008GP", "GET", inbox+"?workflow_filter=IDENTITY_NOTICE", "").Body.String(), "messages").Array()
		return len(ids) >= count
	})
	for _, id := range ids {
		n := gjson.Parse(s.ask("A83008GP", "GET", inbox+"/"+id.Str, "").Body.String())
		all = append(all, strings.TrimSpace(fmt.Sprint(n.Get("category.0.coding.0.code"), " ",
			n.Get("subject.identifier.value"), " ", n.Get("about.0.identifier.value"))))
	}
	slices.Sort(all)
	return all
}

func TestIdentityOperationsRejectWhatTheRulesForbid(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		a, b, merged, dead, invalid, child := nth(101), nth(102), nth(103), nth(104), nth(105), nth(106)
		s.load(someoneAt(101).plain(), someoneAt(102).plain(), someoneAt(103).line("U", "", `"supersededBy":"`+a+`"`),
			someoneAt(104).line("U", `,"deceasedDateTime":"2020-01-01"`, ""), someoneAt(105).line("U", "", `"invalidated":true`),
			someoneAt(106).with("birth", s.Now().AddDate(-18, 0, 2).Format("2006-01-02")).plain())
		patient := func(n string) string { return numberArg("patient", n) }
		for _, c := range []struct {
			operation, parameters string
			status                int
			says                  string
		}{
			{"merge", mergeArgs(a, a), 422, "the same NHS number"},
			{"merge", mergeArgs(dead, a), 422, "Only one of the two records has a death"},
			{"merge", mergeArgs(a, dead), 422, "Only one of the two records has a death"},
			{"merge", mergeArgs(a, merged), 422, "target-patient is merged"},
			{"merge", mergeArgs(merged, b), 422, "source-patient is merged"},
			{"merge", mergeArgs(a, invalid), 422, "invalidated"},
			{"merge", mergeArgs(a, nth(199)), 404, "target-patient"},
			{"merge", mergeArgs(a, b) + `,{"name":"prevue","valueBoolean":true}`, 400, "prevue"},
			{"merge", mergeArgs(a, b) + `,{"name":"preview","valueString":"true"}`, 400, "valueBoolean"},
			{"merge", mergeArgs(a, b) + `,{"name":"source-patient","valueReference":{"reference":"Patient/` + b + `"}}`, 400, "one patient"},
			{"merge", mergeArgs(a, b) + "," + detailsArg("result-patient", `"deceasedDateTime":"2020-01-01"`), 400, "Only an unmerge"},
			{"merge", mergeArgs(a, b) + "," + detailsArg("result-patient", `"birthDate":"2999-01-01"`), 400, "irth"},
			{"unmerge", patient(a), 422, "not merged"},
			{"restrict", patient(a) + "," + codeArg("confidentiality", "S"), 400, "R, V, U"},
			{"invalidate", patient(merged), 422, "is merged"},
			{"not-duplicate", patient(a) + "," + numberArg("other-patient", merged), 422, "one patient"},
			{"new-identity", adoptionArgs(dead), 422, "has died"},
			{"new-identity", patient(a) + "," + codeArg("cause", "adoption"), 400, "new name"},
			{"new-identity", patient(child) + "," + codeArg("cause", "gender-change") + "," +
				detailsArg("patient-details", `"gender":"male","name":[{"use":"usual","family":"Thorne"}]`), 422, "18"},
			{"review", patient(a) + "," + itemArg("0123456789abcdef", "release"), 404, "item"},
		} {
			if w := s.office(c.operation, c.parameters); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) {
				t.Errorf("%s %s: %d %s, want %d with %q", c.operation, c.parameters, w.Code, w.Body, c.status, c.says)
			}
		}
		unexplained := `{"resourceType":"Parameters","parameter":[` + mergeArgs(a, b) + `]}`
		s.expect(s.ask("user:backoffice", "POST", identityPath+"/Patient/$merge", unexplained), 400)
		s.expect(s.ask("user:clinician", "POST", identityPath+"/Patient/$merge", identityBody(mergeArgs(a, b))), 403)
		s.expect(s.readPatient(a), 200, "id", a, "meta.versionId", "1")
	})
}

func TestBackOfficeMergeAndUnmerge(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		source, target := george.number, georgeII.number
		s.load(george.line("R", registeredA, ""), georgeII.with("given", "Georgie").plain())
		s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(source, "before")), 201)

		s.expect(s.office("merge", mergeArgs(source, target), previewArg, detailsArg("result-patient", `"birthDate":"1941-01-21"`)), 200,
			statusAt, "preview", resultAt+"meta.security.0.code", "R", resultAt+"birthDate", "1941-01-21", resultAt+"address", "",
			`parameter.#(name=="difference")#.valueString`, `["name"]`)
		s.expect(s.readPatient(target), 200, "meta.versionId", "1")

		s.expect(s.office("merge", `{"name":"source-patient","valueReference":{"reference":"Patient/`+source+`"}}`,
			numberArg("target-patient", target)), 200, statusAt, "completed", resultAt+"id", target)
		s.expect(s.readPatient(source), 200, "id", target, "meta.security.0.code", "R")
		during := s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(target, "during")), 201).Get("id").Str
		s.expect(s.office("restrict", numberArg("patient", source), codeArg("confidentiality", "V")), 200, resultAt+"id", target)

		s.expect(s.office("unmerge", numberArg("patient", source), detailsArg("patient-details", `"deceasedDateTime":"2020-01-01"`),
			detailsArg("survivor-details", `"birthDate":"1942-02-02"`)), 200, resultAt+"meta.security.0.code", "V")
		for _, n := range []string{source, target} {
			s.expect(s.office("restrict", numberArg("patient", n), codeArg("confidentiality", "U")), 200)
		}
		s.expect(s.readPatient(source), 200, "id", source, "address.0.postalCode", george.postcode, "deceasedDateTime", "2020-01-01")
		s.expect(s.readPatient(target), 200, "birthDate", "1942-02-02", "deceasedDateTime", "")
		if got, want := s.identityNotices(1), "examine-records "+source+" "+target; len(got) != 1 || got[0] != want {
			t.Errorf("notices are %q, want %q", got, want)
		}
		err := s.env().Store.View(t.Context(), record.Subject(target), func(r record.Reader) error {
			others, err := people.NotDuplicates(r, fhir.Number(target))
			if !slices.Equal(others, []fhir.Number{fhir.Number(source)}) {
				t.Errorf("the survivor is known to differ from %v", others)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}

		implants := func(more ...string) []gjson.Result {
			list := s.expect(s.office("review-list", append(more, numberArg("patient", source))...), 200)
			return slices.DeleteFunc(list.Get("parameter").Array(), func(p gjson.Result) bool { return !strings.Contains(p.Raw, "implant") })
		}
		listed := implants()
		if len(listed) != 1 || !strings.Contains(listed[0].Raw, during) {
			t.Fatalf("the list has the implants %v, want only %s", listed, during)
		}
		reference := listed[0].Get("part.0.valueString").Str
		s.expect(s.office("review", numberArg("patient", source), itemArg(reference, "release")), 400)
		s.expect(s.office("review", numberArg("patient", source), itemArg(reference, "reviewed")), 200)
		if open, all := implants(), implants(`{"name":"include-decided","valueBoolean":true}`); len(open) != 0 || len(all) != 1 {
			t.Errorf("after the review the list has %v, and with decided items %v", open, all)
		}
	})
}

func TestLiftingARestrictionCoversMergedNumbers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		s.load(george.line("V", "", ""), georgeII.plain())
		s.expect(s.office("merge", mergeArgs(george.number, georgeII.number)), 200)
		s.expect(s.office("restrict", numberArg("patient", georgeII.number), codeArg("confidentiality", "U")), 200)
		holder, err := s.env().Store.Within(0).Survivor(t.Context(), fhir.Number(george.number))
		if err != nil || holder.Security != people.Unrestricted || s.countEvents(fact.FlagsChange, georgeII.number) != 2 {
			t.Errorf("the merged number leads to %+v, %v", holder, err)
		}
	})
}

func TestIdentityOperationsAreAuditedWithTheirReason(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		s.load(george.plain(), georgeII.plain())
		s.expect(s.office("merge", mergeArgs(george.number, georgeII.number)), 200)
		s.mu.Lock()
		defer s.mu.Unlock()
		if e := s.accesses[len(s.accesses)-1]; e.Operation != "MergePatients" || e.Reason != "Case 7" || len(e.Subjects) != 2 {
			t.Errorf("the audit entry is %+v", e)
		}
	})
}

func TestNewIdentity(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		former, duplicate := george.number, georgeII.number
		s.load(george.line("U", registeredA, ""), georgeII.line("U", "", `"supersededBy":"`+former+`"`))
		notes := `[{"text":"Healing well"},{"text":"Mr Pickles walks"},{"text":"Also known as ` + former + `"}]`
		original := s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(former, "1", "note", notes)), 201).Get("id").Str
		s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(duplicate, "2")), 201)
		s.expect(s.office("restrict", numberArg("patient", former), codeArg("confidentiality", "R")), 200)

		current := s.expect(s.office("new-identity", adoptionArgs(duplicate)), 200, resultAt+"meta.security.0.code", "R").Get(newPath).Str
		s.expect(s.office("restrict", numberArg("patient", current), codeArg("confidentiality", "U")), 200)
		s.expect(s.readPatient(current), 200, "name.0.family", "Thorne", "birthDate", george.birth, "address", "",
			"generalPractitioner.0.identifier.value", "A83008")
		copies := func() string {
			return s.expect(s.ask("user:clinician", "GET", implantPath+ofPatient+current, ""), 200, "total", "2").Raw
		}
		for _, secret := range []string{former, duplicate, original, "Pickles", "Healing"} {
			if text := copies(); strings.Contains(text, secret) {
				t.Errorf("the copies have %s: %s", secret, text)
			}
		}
		for _, n := range []string{former, duplicate} {
			s.expect(s.readPatient(n), 404)
			s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(n, "3")), 404)
			s.expect(s.office("unmerge", numberArg("patient", n)), 422)
			s.expect(s.office("merge", mergeArgs(n, current)), 422)
		}
		s.expect(s.office("identity-link", numberArg("patient", duplicate)), 200, "parameter.#", "1",
			"parameter.0.name", "new-identity", "parameter.0.part.0.valueIdentifier.value", current)
		s.expect(s.office("identity-link", numberArg("patient", current)), 200,
			"parameter.0.name", "former-identity", "parameter.0.part.0.valueIdentifier.value", former)
		if got, want := s.identityNotices(2), []string{"register-patient " + current, "registration-ended " + former}; !slices.Equal(got, want) {
			t.Errorf("notices are %q, want %q", got, want)
		}

		list := s.expect(s.office("review-list", numberArg("patient", current)), 200)
		reference := func(text string) string {
			at := slices.IndexFunc(list.Get("parameter").Array(), func(p gjson.Result) bool { return strings.Contains(p.Raw, text) })
			return list.Get(fmt.Sprintf("parameter.%d.part.0.valueString", at)).Str
		}
		patient := numberArg("patient", current)
		s.expect(s.office("review", patient, itemArg(reference("Also known"), "release")), 422)
		s.expect(s.office("review", patient, itemArg(reference("Healing"), "release"), itemArg(reference("Also known"), "withhold"),
			itemArg(reference("Pickles"), "release", `{"name":"text","valueString":"The patient walks"}`)), 200)
		s.expect(s.office("review", patient, itemArg(reference("Healing"), "withhold")), 422)
		if text := copies(); !strings.Contains(text, "Healing well") || !strings.Contains(text, "The patient walks") || strings.Contains(text, "Also known") {
			t.Errorf("after the review the copies are %s", text)
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		links := func(text string) bool {
			return strings.Contains(text, current) && (strings.Contains(text, former) || strings.Contains(text, duplicate))
		}
		for _, e := range s.events {
			if links(string(e.Subject) + string(e.Body)) {
				t.Errorf("an event of type %s links the identities", e.Type)
			}
		}
		for _, e := range s.accesses {
			named := ""
			for _, subject := range e.Subjects {
				named += " " + string(subject)
			}
			if links(named) && e.Status < 400 {
				t.Errorf("the audit entry of %s links the identities", e.Operation)
			}
		}
	})
}
