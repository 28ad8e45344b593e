package e2e

import (
	"fmt"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

const identityPath = "/identity/FHIR/R4"

// identityBody returns a Parameters resource with a reason.
func identityBody(parameters ...string) string {
	all := append([]string{`{"name":"reason","valueString":"Case 7"}`}, parameters...)
	return `{"resourceType":"Parameters","parameter":[` + strings.Join(all, ",") + `]}`
}

func numberArg(name, number string) string {
	return fmt.Sprintf(`{"name":"%s-identifier","valueIdentifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}}`, name, number)
}

func codeArg(name, code string) string { return fmt.Sprintf(`{"name":%q,"valueCode":%q}`, name, code) }

func detailsArg(name, elements string) string {
	return fmt.Sprintf(`{"name":%q,"resource":{"resourceType":"Patient",%s}}`, name, elements)
}

func itemArg(reference, decision string, more ...string) string {
	parts := append([]string{fmt.Sprintf(`{"name":"reference","valueString":%q}`, reference), codeArg("decision", decision)}, more...)
	return `{"name":"item","part":[` + strings.Join(parts, ",") + `]}`
}

func mergeArgs(source, target string) string {
	return numberArg("source-patient", source) + "," + numberArg("target-patient", target)
}

func adoptionArgs(number string) string {
	return numberArg("patient", number) + "," + codeArg("cause", "adoption") + "," +
		detailsArg("patient-details", `"name":[{"use":"usual","family":"Thorne","given":["Maya"]}]`)
}

const (
	previewArg  = `{"name":"preview","valueBoolean":true}`
	statusAt    = `parameter.#(name=="status").valueCode`
	resultAt    = `parameter.#(name=="result").resource.`
	newPath     = `parameter.#(name=="new-patient-identifier").valueIdentifier.value`
	registeredA = `,"generalPractitioner":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"A83008"}}]`
)

// newIdentitySpine returns a node on which the back office's operations are available, with a mailbox for A83008.
func newIdentitySpine(t *testing.T) *spine {
	s := newSpine(t)
	if _, err := s.Update(t.Context(), mailboxes.RegistrySubject("A83008GP"), record.RequestID{}, practiceMailbox("A83008GP")); err != nil {
		t.Fatal(err)
	}
	return s
}

// office sends one of the back office's operations.
func (s *spine) office(operation string, parameters ...string) *httptest.ResponseRecorder {
	return s.ask("user:backoffice", "POST", identityPath+"/Patient/$"+operation, identityBody(parameters...))
}

func (s *spine) readPatient(number string) *httptest.ResponseRecorder {
	return s.ask("privileged-application-restricted", "GET", pds+"/Patient/"+number, "")
}

func identitySamples() (all []sample) {
	for _, o := range [...][3]string{
		{"MergePatients", "merge", "merge"}, {"UnmergePatient", "unmerge", "unmerge"}, {"RestrictPatient", "restrict", "restrict"},
		{"InvalidatePatient", "invalidate", "invalidate"}, {"GiveNewIdentity", "new-identity", "new-identity"},
		{"MarkNotDuplicate", "not-duplicate", "not-duplicate"}, {"ListReviewItems", "review-list", "review"},
		{"ReviewItems", "review", "review"}, {"FindIdentityLink", "identity-link", "link"},
		{"UnlinkPatient", "unlink", "unlink"},
	} {
		all = append(all, sample{table: "identity", operation: o[0], method: "POST", path: identityPath + "/Patient/$" + o[1],
			body: "{}", who: "W", scopes: "identity:" + o[2]})
	}
	return append(all, sample{table: "identity", operation: "ReadIdentityOperation", method: "GET",
		path: identityPath + "/_operations" + anID, who: "W", scopes: "identity:merge identity:new-identity"})
}

// identityRequests leaves the patient as they are for the other requests: it previews, or changes a twin record.
func identityRequests() map[string]func(*disclosureRig) disclosureRequest {
	type builder = func(*disclosureRig) disclosureRequest
	post := func(operation string, parameters ...string) builder {
		return sending("POST", identityPath+"/Patient/$"+operation, saying(identityBody(parameters...)))
	}
	// twin loads another patient with the same details and restriction.
	twin := func(w *disclosureRig) string {
		w.ids++
		number := nth(5000 + w.ids)
		w.put(w.T, strings.NewReplacer(w.number, number, "Quincey", "Twin", "1984-03-02", "1985-04-03").Replace(w.person("")))
		return number
	}
	send := func(w *disclosureRig, request builder) gjson.Result {
		_, response := w.ask("", "worker", "HTTP", request(w))
		return gjson.Parse(response[max(0, strings.Index(response, `{"resourceType"`)):])
	}
	merged := func(w *disclosureRig) (source string, response gjson.Result) {
		source = twin(w)
		return source, send(w, post("merge", mergeArgs(source, twin(w)), detailsArg("result-patient", `"gender":"unknown"`)))
	}
	patient := numberArg("patient", "NUMBER")
	return map[string]builder{
		"Identity/MergePatients": func(w *disclosureRig) disclosureRequest { return post("merge", mergeArgs(twin(w), twin(w)))(w) },
		"Identity/MergePatients as a preview": func(w *disclosureRig) disclosureRequest {
			return post("merge", mergeArgs("NUMBER", twin(w)), previewArg)(w)
		},
		"Identity/UnmergePatient": func(w *disclosureRig) disclosureRequest {
			source, _ := merged(w)
			return post("unmerge", numberArg("patient", source))(w)
		},
		"Identity/ReadIdentityOperation": func(w *disclosureRig) disclosureRequest {
			_, response := merged(w)
			return getRequest(identityPath + "/_operations/" + path.Base(response.Get(`parameter.#(name=="operation").valueUrl`).Str))(w)
		},
		"Identity/ReviewItems": func(w *disclosureRig) disclosureRequest {
			source, _ := merged(w)
			send(w, post("unmerge", numberArg("patient", source)))
			reference := send(w, post("review-list", numberArg("patient", source))).Get("parameter.0.part.0.valueString").Str
			return post("review", numberArg("patient", source), itemArg(reference, "reviewed"))(w)
		},
		"Identity/RestrictPatient": func(w *disclosureRig) disclosureRequest {
			return post("restrict", patient, codeArg("confidentiality", w.code))(w)
		},
		"Identity/GiveNewIdentity": func(w *disclosureRig) disclosureRequest { return post("new-identity", adoptionArgs(twin(w)))(w) },
		"Identity/MarkNotDuplicate": func(w *disclosureRig) disclosureRequest {
			return post("not-duplicate", patient, numberArg("other-patient", twin(w)))(w)
		},
		"Identity/UnlinkPatient": func(w *disclosureRig) disclosureRequest {
			return post("unlink", numberArg("patient", w.child), numberArg("other-patient", "NUMBER"), previewArg)(w)
		},
		"Identity/InvalidatePatient": post("invalidate", patient, previewArg),
		"Identity/ListReviewItems":   post("review-list", patient),
		"Identity/FindIdentityLink":  post("identity-link", patient),
	}
}
