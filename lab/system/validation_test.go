package system

import (
	"net/http"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/fhirtest"
	"vertebra/lab/testenv"
)

// validatedWrites maps the examples in /openapi3.json whose bodies are validated to their services' exceptions.
var validatedWrites = map[string]fhirtest.Tolerance{
	"order": {}, "prepare-order": {}, "validate-order": {}, "release": {}, "return": {}, "update-status": {}, "dispense": {},
	"claim": {}, "upload-summary": {}, "raise-alert": {}, "create-consent": {}, "update-consent": {},
	"create-immunization": {}, "update-immunization": {}, "refer": {}, "offer-slots": {}, "book": {}, "cancel-appointment": {},
	"publish-message": {EmptyStrings: true},
	"create-pointer":  {UnknownFields: true}, "upsert-pointer": {UnknownFields: true}, "update-pointer": {UnknownFields: true},
}

// TestDamagedWritesAreRejected sends the documented examples to a sandbox in order. Before each write it sends copies
// with one invalid field each. They must be rejected, and the example must then still succeed, which shows that they
// left nothing behind. Damages that may be harmless are sent last, and must not cause a server error.
func TestDamagedWritesAreRejected(t *testing.T) {
	t.Parallel()
	const seed = 1
	s := exampleSandbox{process: startProcess(t, builtBinary(t), "dev", "--patients", "10")}
	_, text := s.call(t, "GET", "/openapi3.json", "")
	document, chosen := gjson.Parse(text), map[string]string{}
	var last []func()
	tried, invalid := 0, 0
	for _, e := range describedRounds(t, document)[0] {
		name := e.step.Get("example").Str
		if tolerance, validated := validatedWrites[name]; validated {
			tried++
			e.before = func(body string, send func(string) (int, string)) {
				resource, err := fhir.ParseJSON([]byte(body))
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				for _, d := range fhirtest.Sample(fhirtest.Damages(resource, tolerance), testenv.Size(25, -1), seed) {
					if !d.Invalid {
						last = append(last, func() {
							if status, response := send(string(d.JSON())); status >= 500 {
								t.Errorf("%s: %s: %d %.400s", name, d, status, response)
							}
						})
						continue
					}
					invalid++
					status, response := send(string(d.JSON()))
					if status/100 != 4 || status == http.StatusBadRequest && !d.IsNamedIn(errorTexts(response)) {
						t.Errorf("%s: %s: %d %.400s", name, d, status, response)
					}
				}
			}
		}
		s.sendDescribed(t, document, e, chosen)
	}
	if tried != len(validatedWrites) {
		t.Errorf("found %d of %d examples", tried, len(validatedWrites))
	}
	for _, send := range last {
		send()
	}
	t.Logf("%d invalid and %d other writes", invalid, len(last))
}

// errorTexts returns the texts and expressions of an OperationOutcome, without its field names and code systems. It
// returns any other response unchanged.
func errorTexts(response string) string {
	if !gjson.Get(response, "issue").Exists() {
		return response
	}
	return gjson.Get(response, "issue.#.[diagnostics,expression,details.text,details.coding.0.display]").Raw
}
