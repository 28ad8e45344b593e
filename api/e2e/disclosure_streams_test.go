package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"vertebra/api/services/mailboxes"
)

// compareStreams requires that two worlds gave the same response to each request.
func compareStreams(t *testing.T, first, second map[string]string) {
	t.Helper()
	if len(first) != len(second) {
		t.Errorf("the worlds have %d and %d responses", len(first), len(second))
	}
	for _, what := range slices.Sorted(maps.Keys(first)) {
		if a, b := comparableResponse(first[what]), comparableResponse(second[what]); a != b {
			t.Errorf("%s depends on a hidden place:\n%s", what, differingLines(a, b))
		}
	}
}

// streams runs every operation, and returns what an identified export and the mailboxes then give their callers.
func (w *disclosureRig) streams() map[string]string {
	for _, caller := range [...]string{"application", "worker"} { // the worker's search for a plan causes a notice
		for _, what := range slices.Sorted(maps.Keys(w.asking)) {
			operation, _, _ := strings.Cut(what, " ")
			w.ask(operation, caller, "HTTP", w.asking[what](w))
		}
	}
	responses := map[string]string{}
	if w.code != "V" { // exports omit very restricted patients
		responses["the export"] = storyInAnyForm.ReplaceAllString(w.exported(), "story")
	}
	w.deliver()
	for _, id := range w.given {
		_, mailbox, _ := strings.Cut(id, "_")
		download := disclosureRequest{method: "GET", path: "/messageexchange/" + mailbox + "/inbox/" + id}
		ok, message := w.exchange(mailbox, mailboxes.FormatV2, download)
		if !ok {
			w.Errorf("a delivery cannot be fetched: %s", message)
		}
		responses["the messages to "+mailbox] += "{" + message // their order may follow random ids
	}
	// Subscribers get no events about a restricted patient, so only these can differ.
	for _, workflow := range [...]string{"BARS_MESSAGE", "PATHOLOGY_RESULT", "CPIS_ALERT"} {
		if !strings.Contains(responses["the messages to MAILBOX"], "["+workflow+"]") {
			w.Errorf("no %s is delivered", workflow)
		}
	}
	letter, asking := w.post("1:1"), exchanges()
	for _, operation := range slices.Sorted(maps.Keys(asking)) {
		for _, format := range [...]mailboxes.Format{mailboxes.FormatV1, mailboxes.FormatV2} {
			for _, caller := range testMailboxes {
				what := fmt.Sprint(operation, " as ", caller, " in ", format.ContentType())
				_, responses[what] = w.exchange(caller, format, asking[operation](w, caller, letter))
			}
		}
	}
	return responses
}

// retrievals returns the retrieval proxy's responses about a restricted patient who has been moved by elsewhere. The
// sender is not the patient's practice, which may migrate the record.
func retrievals(t *testing.T, code, number string, elsewhere *strings.Replacer) map[string]string {
	responses := map[string]string{}
	runProxy(t, provideDocuments, nil, func(r *proxyRig) {
		const unrestricted, target = "9990000034", "/ssp/" + providerAddress
		r.loadPerson(elsewhere.Replace(patientWithLocation(number, code, "Quincey")))
		r.loadPerson(patientWithLocation(unrestricted, "U", "Zettler"))
		for _, n := range [...]string{number, unrestricted} {
			document := "/plan-" + n[7:]
			r.point("RR8", n, providerAddress+document)
			body := `{"parameter":[{"name":"patientNHSNumber","valueIdentifier":{"value":"` + n + `"}}]}`
			as := func(interaction string) []string { return proxyHeaders("Ssp-InteractionID", interaction) }
			for what, response := range map[string]personaResponse{
				"a document": r.call("", "GET", target+document, "", proxyHeaders()...),
				"a user's document": r.call("worker", "GET", "/ssp/document?custodian=RR8&url="+providerAddress+document, "",
					"Test-Certificate", "gp.example"),
				"a record":    r.call("", "POST", target, body, as(getRecord)...),
				"a migration": r.call("", "POST", target, body, as(migrateRecord)...),
				"a guess":     r.call("", "GET", target+"/Patient?identifier="+n+"&address-postalcode=LS16AE", "", as("other")...),
			} {
				if isPassed := n == unrestricted && what != "a migration"; isPassed != (response.Code == 200) {
					r.Errorf("%s of %s: %d %s", what, n, response.Code, response.Body)
				}
				responses[what+" of "+n] = fmt.Sprint(response.Code, " ", response.Header(), " ", response.Body)
			}
		}
	})
	return responses
}
