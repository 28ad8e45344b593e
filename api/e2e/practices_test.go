package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/services/mailboxes"
	"vertebra/cluster/clustertest"
)

func (s registryRig) applicationsAndUnmerges() {
	const practice, number = "generalPractitioner.0.identifier.value", "for.identifier.value"
	older := s.apply(2)
	s.merge(1, 2)
	application := s.apply(1)
	s.get(newGP, older, "status", "cancelled")
	transfer := s.complete(application)
	s.get(newGP, pds+"/Patient/"+citizenNumber(2), practice, "B86016")
	s.get(asCitizen(2), gpTasks+ofPatient+citizenNumber(2), "total", "3")

	s.setPatient(1, "U")
	s.get(asCitizen(2), gpTasks+ofPatient+citizenNumber(2), "total", "1")
	s.get(asCitizen(1), gpTasks+ofPatient+citizenNumber(1), "total", "2", "entry.0.resource."+number, citizenNumber(1))
	s.get(asCitizen(1), application, "status", "completed", number, citizenNumber(1))
	s.expect(s.ask(asCitizen(2), "GET", transfer, ""), 403)
	s.expect(s.put(oldGP, transfer, taskStatus("in-progress"), 1), 200, number, citizenNumber(1))
}

func (s registryRig) onlyPracticesRegister() {
	application := s.apply(1)
	listOrganisation(s.t, s.env().Store, "B86016", false) // open, but without the role of a practice
	s.expect(s.put(newGP, application, taskStatus("completed"), 1), 422, "issue.0.code", "business-rule")
	s.expect(s.ask(newGP, "POST", gpTasks, gpApplication(citizenNumber(2), "B86016")), 422, "issue.0.code", "business-rule")
	s.expect(s.put(newGP, application, taskStatus("rejected"), 1), 200)
}

// letter sends a message to the practice of the first patient, and checks the status.
func (s registryRig) letter(status int) {
	s.t.Helper()
	to := "GPPROVIDER_" + citizenNumber(1) + "_19510302_Bancroft"
	s.expect(s.ask("B86016B", "POST", "/messageexchange/B86016B/outbox", `{"id":"letter"}`,
		"mex-To", to, "mex-WorkflowID", "REPORT"), status)
}

func (s registryRig) closedPractice() {
	const successor = "user:clinician:C81001"
	store := s.env().Store
	s.change(string(mailboxes.RegistrySubject("C81001A")), practiceMailbox("C81001A"))
	earlier := s.complete(s.apply(3))
	s.receive("A83008A", "code.coding.0.code", "record-transfer")
	s.expect(s.ask(successor, "GET", earlier, ""), 403)

	listOrganisation(s.t, store, "A83008", true)
	s.letter(417)
	listOrganisation(s.t, store, "A83008", true, "C81001")
	s.letter(202)
	s.receive("C81001A", "id", "letter")
	s.expect(s.ask("app:lab", "POST", labPath, labDocument(citizenNumber(1), "1")), 200)
	s.receive("C81001A", "resourceType", "Bundle")
	s.complete(s.apply(2))
	s.receive("C81001A", "owner.identifier.value", "C81001")
	s.expect(s.put(successor, earlier, taskStatus("in-progress"), 1), 200)
	s.get("A83008A", "/messageexchange/A83008A/inbox", "messages.#", "0")

	for code, status := range map[string]int{"A83008": 400, "C81001": 200} {
		patient := pds + "/Patient/" + citizenNumber(2)
		read := s.ask(oldGP, "GET", patient, "")
		patch := `{"patches":[{"op":"add","path":"/extension/-","value":{"url":` +
			`"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-NominatedPharmacy",` +
			`"valueReference":{"identifier":{"system":"` + odsCode + `","value":"` + code + `"}}}}]}`
		if status == 200 {
			patch = strings.Replace(patch, "NominatedPharmacy", "MedicalApplianceSupplier", 1)
		}
		s.expect(s.ask(oldGP, "PATCH", patient, patch,
			"If-Match", read.Header().Get("ETag"), "Content-Type", "application/json-patch+json"), status)
	}
	listOrganisation(s.t, store, "VNE51", true, "C81001")
	s.expect(s.ask("user:prescriber", "POST", prescriptionBase+"/$process-message",
		prescriptionMessage(s.t, "order.json")), 400, "issue.0.details.coding.0.display",
		"Invalid value of MedicationRequest.dispenseRequest.performer: the pharmacy has closed")
}

func (s registryRig) endedRegistration() {
	last := s.Now().AddDate(0, 0, 2).Format(time.DateOnly)
	s.rewrite(1, "U", `"generalPractitioner":[{"identifier":{"value":"A83008","period":{"end":"`+last+`"}}}],`)
	listed := func() bool {
		list := s.get(oldGP, "/data-quality/v1/issues?practice=A83008")
		return strings.Contains(list.Raw, citizenNumber(1))
	}
	s.letter(202)
	s.await("the patient in the practice's list", listed)
	s.pass(4 * 24 * time.Hour)
	s.letter(417)
	s.await("a list without the patient", func() bool { return !listed() })
	s.get(asCitizen(1), "/data-quality/v1/Patient/"+citizenNumber(1), "practice", "",
		`issues.#(code=="no-practice").severity`, "minor")
	s.expect(s.put(newGP, s.apply(1), taskStatus("completed"), 1), 200, "output", "")
}

func TestProxyRolesThroughLifeEvents(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		person := func(n int) details { return details{nth(n), "Ward", "Ann", "female", "1950-01-01", "HX1 2AB"} }
		for n := 1; n <= 9; n++ {
			s.load(person(n).plain())
		}
		grant := func(patient, proxy int, edits ...string) string {
			t.Helper()
			w := s.ask("app:proxies", "POST", proxyRoles, proxyRoleBody(nth(patient), nth(proxy), edits...))
			s.expect(w, 201)
			return w.Header().Get("Location")
		}
		acts := func(patient, proxy, status int) {
			t.Helper()
			s.expect(s.ask("proxy:"+nth(proxy)+":"+nth(patient), "GET", ownPrescriptions, ""), status)
		}
		ends := func(role string) {
			t.Helper()
			s.await("the end of the role", func() bool {
				return gjson.Get(s.ask("app", "GET", role, "").Body.String(), "entry.0.resource.status").Str == "inactive"
			})
		}

		// An unmerge.
		s.load(person(1).line("U", "", `"supersededBy":"`+nth(2)+`"`))
		role := grant(1, 3)
		acts(2, 3, 200)
		s.load(person(1).plain())
		acts(2, 3, 403)
		acts(1, 3, 200)

		// A restriction. An unrelated caller's revocation has no effect, and the responses do not differ.
		revocation := withJSON(proxyStatusPatch("inactive"), "1.value.0.valueCodeableConcept.text", `"At 2 Pier Road"`)
		for _, c := range []struct{ by, status int }{{4, 200}, {1, 403}} {
			s.load(person(1).line("R", "", ""))
			s.expect(s.ask("patient-access:"+nth(c.by), "PATCH", role, revocation), 404)
			s.load(person(1).line("U", "", ""))
			acts(1, 3, c.status)
		}
		const reason = "entry.0.resource.extension.0.valueCodeableConcept."
		own := proxyRoles + "?performer:identifier=" + nth(3)
		s.expect(s.ask("app", "GET", own, ""), 200, reason+"text", "At 2 Pier Road")
		s.expect(s.ask("patient-access:"+nth(3), "GET", own, ""), 200,
			reason+"text", "", reason+"coding.0.code", "ROLE_CHANGED")

		// A new identity.
		grant(5, 6)
		asProxy, kept := grant(7, 5), grant(7, 6)
		renamed := s.expect(s.office("new-identity", adoptionArgs(nth(5))), 200).Get(newPath).Str
		acts(7, 5, 403)
		s.expect(s.ask("proxy:"+nth(6)+":"+renamed, "GET", ownPrescriptions, ""), 403)
		s.pass(time.Second)
		ends(asProxy)
		s.expect(s.ask("app", "GET", kept, ""), 200, "entry.0.resource.status", "active")

		// A child turns 16. Only a role that is granted again afterwards continues.
		birth := s.Now().AddDate(-16, 0, 3).Format(time.DateOnly)
		s.load(person(8).but(func(d *details) { d.birth = birth }).plain())
		role = grant(8, 9, "policyRule.coding.0.code", `"best-interest"`)
		acts(8, 9, 200)
		s.expect(s.ask("app:proxies", "POST", proxyRoles, proxyRoleBody(nth(9), nth(8))), 422)
		s.pass(6 * 24 * time.Hour)
		acts(8, 9, 403)
		ends(role)
		s.expect(s.ask("app:proxies", "PATCH", role, proxyStatusPatch("active")), 200)
		acts(8, 9, 200)
	})
}
