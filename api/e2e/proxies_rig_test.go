package e2e

import (
	"fmt"
	"path"
	"regexp"
	"strconv"

	"github.com/google/uuid"
)

const (
	proxyRoles       = "/validated-relationships/FHIR/R4/Consent"
	proxyRequests    = "/validated-relationships/FHIR/R4/QuestionnaireResponse"
	ownPrescriptions = "/prescriptions-for-patients/Bundle"
	roleReason       = `{"url":"https://fhir.nhs.uk/England/StructureDefinition/Extension-England-Consent-Status-Reason",
		"valueCodeableConcept":{"coding":[{"code":"ROLE_CHANGED"}]}}`
	roleParty = `{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}}`
)

// proxyRoleBody returns an active role, with edits applied.
func proxyRoleBody(patient, proxy string, edits ...string) string {
	return withJSON(fmt.Sprintf(`{"resourceType":"Consent","status":"active","scope":{"coding":[{"code":"patient-privacy"}]},
		"category":[{"coding":[{"code":"INFA"}]}],"dateTime":"2025-01-01","policyRule":{"coding":[{"code":"consent"}]},
		"patient":`+roleParty+`,"performer":[`+roleParty+`],"extension":[`+roleReason+`,
		{"url":"https://hl7.org/fhir/5.0/StructureDefinition/extension-Consent.grantor",
		"valueReference":{"identifier":{"system":%q,"value":"X26"}}}]}`, patient, proxy, odsCode), edits...)
}

func proxyStatusPatch(status string) string {
	return `[{"op":"replace","path":"/status","value":"` + status + `"},{"op":"add","path":"/extension/-","value":[` + roleReason + `]}]`
}

func proxyRequestBody(author, patient, proxy, note string) string {
	return fmt.Sprintf(`{"resourceType":"QuestionnaireResponse","status":"completed","source":`+roleParty+`,"subject":`+roleParty+`,
		"item":[{"linkId":"relatedPerson_identifier","answer":[{"valueString":%q}]},{"linkId":"note","answer":[{"valueString":%q}]}]}`,
		author, patient, proxy, note)
}

// proxySamples returns the access samples of proxy roles and of patients' own prescriptions.
func proxySamples() []sample {
	const api, grant = "validated-relationships", "proxies:grant"
	return []sample{
		{"proxies", "CreateProxyRole", "POST", proxyRoles, "{}", "WAP", grant, api, "", ""},
		{"proxies", "PatchProxyRole", "PATCH", proxyRoles + anID, "[]", "WAPS", grant, api, "", ""},
		{"proxies", "SearchProxyRoles", "GET", proxyRoles + "?patient:identifier=" + self, "", "WAPS", "", api, "", ""},
		{"proxies", "SearchProxyRoles", "GET", proxyRoles + "?patient:identifier=" + someone, "", "WAP", "", api, "", ""},
		{"proxies", "ReadProxyRole", "GET", proxyRoles + anID, "", "WAP", "", api, "", ""},
		{"proxies", "RequestProxyAccess", "POST", proxyRequests, "{}", "S", "", api, "", ""},
		{"proxies", "ReadProxyRequest", "GET", proxyRequests + anID, "", "WAPS", grant, api, "", ""},
		{"patientprescriptions", "ListOwnPrescriptions", "GET", ownPrescriptions, "", "S", "", "prescriptions-for-patients", "", ""},
	}
}

// proxyDisclosureRequests returns the disclosure test's requests about roles. The rig's patient is the proxy in them,
// because a restricted patient has no roles of their own.
func proxyDisclosureRequests() map[string]func(*disclosureRig) disclosureRequest {
	const includes = "_include=Consent:patient&_include=Consent:performer"
	made, id := 0, ""
	newPatient := func(w *disclosureRig) string {
		made++
		w.put(w.T, details{nth(700 + made), "Ward", "Ann", "female", "1950-01-01", "HX1 2AB"}.plain())
		return nth(700 + made)
	}
	request := sending("POST", proxyRequests, func(w *disclosureRig) string {
		return proxyRequestBody(w.number, newPatient(w), w.number, "")
	})
	withID := func(method, base, query, body string) func(*disclosureRig) disclosureRequest {
		return func(w *disclosureRig) disclosureRequest {
			if id == "" {
				_, response := w.ask("Proxies/RequestProxyAccess", "patient", "HTTP", request(w))
				id = path.Base(regexp.MustCompile(proxyRequests + `/[0-9a-f-]+`).FindString(response))
			}
			return disclosureRequest{method: method, path: base + "/" + id + query, body: body}
		}
	}
	return map[string]func(*disclosureRig) disclosureRequest{
		"PatientPrescriptions/ListOwnPrescriptions": getRequest(ownPrescriptions),

		"Proxies/CreateProxyRole": sending("POST", proxyRoles, func(w *disclosureRig) string {
			return proxyRoleBody(newPatient(w), w.number, "performer.0.display", `"Of 1 Secret Street"`)
		}),
		"Proxies/PatchProxyRole":     withID("PATCH", proxyRoles, "", proxyStatusPatch("entered-in-error")),
		"Proxies/SearchProxyRoles":   getRequest(proxyRoles + "?performer:identifier=NUMBER&" + includes),
		"Proxies/ReadProxyRole":      withID("GET", proxyRoles, "?"+includes, ""),
		"Proxies/RequestProxyAccess": request,
		"Proxies/ReadProxyRequest":   withID("GET", proxyRequests, "", ""),
	}
}

// The numbers of the proxies of every secretPatient: the carer's role is active, and the former carer's is revoked.
func secretCarer() string       { return citizenNumber(21) }
func secretFormerCarer() string { return citizenNumber(31) }

// grantProxies gives a patient, who must not be restricted yet, both proxies.
func (w *secretWorld) grantProxies(p secretPatient) {
	w.load(details{secretCarer(), "Upton", "Ann", "female", secretBirthDate, "HX1 2AB"}.plain(),
		details{secretFormerCarer(), "Former", "Ann", "female", "1950-01-01", "HX1 2AB"}.plain())
	w.checkWrite(w.ask("app:proxies", "POST", proxyRoles,
		proxyRoleBody(p.number(), secretCarer(), "patient.display", strconv.Quote(w.typed(p)))), 201)
	former := w.ask("app:proxies", "POST", proxyRoles, proxyRoleBody(p.number(), secretFormerCarer()))
	w.checkWrite(w.ask("patient-access:"+p.number(), "PATCH", former.Header().Get("Location"), proxyStatusPatch("inactive")), 200)
}

// storeProxyRequest has the patient ask to become the proxy of the former carer.
func (w *secretWorld) storeProxyRequest(p secretPatient) {
	body := proxyRequestBody(p.number(), secretFormerCarer(), p.number(), w.typed(p))
	created := w.ask("patient-access:"+p.number(), "POST", proxyRequests, body)
	w.checkWrite(created, 200)
	w.addRead("QuestionnaireResponse", created.Header().Get("Location"))
}

// searchProxyRoles searches for the roles on both sides of a person.
func (o *observation) searchProxyRoles(as, number string) {
	for _, side := range []string{"patient", "performer"} {
		query := "?_include=Consent:patient,Consent:performer&" + side + ":identifier=" + number
		if status, body := o.get(as, proxyRoles+query); status != 200 {
			o.t.Errorf("%s: status %d: %s", query, status, body)
		}
	}
}

// actAsProxy sends every read as a proxy of each patient, and checks which of them admit it.
func (o *observation) actAsProxy(proxy string) {
	o.searchProxyRoles("patient-access:"+proxy, proxy)
	for _, p := range secretPatients {
		as, query := "proxy:"+proxy+":"+p.number(), "?patient:identifier="+identified+p.number()
		for _, path := range []string{
			pds + "/Patient/" + p.number(), ownPrescriptions, "/patient-record/FHIR/R4/Patient/" + p.number() + "/$everything",
			bars + "/ServiceRequest" + query, bars + "/Appointment" + query, bars + "/Encounter" + query,
		} {
			status, body := o.get(as, path, "X-Correlation-Id", uuid.NewString())
			if want := map[bool]int{true: 200, false: 403}[proxy == secretCarer() && p.security == "U"]; status != want {
				o.t.Errorf("%s as %s: status %d, want %d: %.300s", path, as, status, want, body)
			}
		}
		for resourceType, reads := range o.reads {
			for i, read := range reads {
				w := o.ask(as, "GET", read.path, "", read.headers...)
				o.record(fmt.Sprint(as, " reads ", resourceType, i), fmt.Sprint(w.Code, " ", w.Body))
			}
		}
	}
}
