package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// TestRestrictedPlacesDoNotInterfere builds two worlds that differ only in where a restricted patient lives, is
// registered and was visited. Every caller who may not know that gets the same response to every operation in both, over
// HTTP and gRPC, and the same from an export, an audit, the mailboxes and the retrieval proxy. The texts that the
// callers write are the same in both worlds, and guess the details of the first.
//
// The only exception is a text that another caller wrote, in which the first world strikes the details out.
func TestRestrictedPlacesDoNotInterfere(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	seeds, patients := uint64(1), map[string]string{"R": "9990000042"}
	if testenv.Long() {
		seeds, patients["V"] = 3, "9990000026"
	}
	for seed := range seeds {
		for code, number := range patients {
			worlds := func(t *testing.T) (first, second *disclosureRig) {
				rng := rand.New(rand.NewPCG(seed, uint64(code[0])))
				return newDisclosureWorld(t, code, number, strings.NewReplacer(), randomStreet(rng)),
					newDisclosureWorld(t, code, number, anotherHome(rng), randomStreet(rng))
			}
			t.Run(fmt.Sprint(code, seed, " streams"), func(t *testing.T) {
				t.Parallel()
				first, second := worlds(t)
				compareStreams(t, first.streams(), second.streams())
			})
			t.Run(fmt.Sprint(code, seed, " proxy"), func(t *testing.T) {
				t.Parallel()
				elsewhere := anotherHome(rand.New(rand.NewPCG(seed, uint64(code[0]))))
				compareStreams(t, retrievals(t, code, number, strings.NewReplacer()), retrievals(t, code, number, elsewhere))
			})
			clustertest.RunSimulated(t, fmt.Sprint(code, seed, " audit"), func(t *testing.T) {
				s, elsewhere := newSpine(t), anotherHome(rand.New(rand.NewPCG(seed, uint64(code[0]))))
				first := auditReports(s, code, number, strings.NewReplacer())
				s.begin(t)
				compareStreams(t, first, auditReports(s, code, number, elsewhere))
			})
			t.Run(fmt.Sprint(code, seed, " operations"), func(t *testing.T) {
				t.Parallel()
				first, second := worlds(t)
				for _, operation := range first.operations() {
					if first.asking[operation] == nil {
						t.Errorf("%s: no request is known", operation)
					}
				}
				for _, what := range slices.Sorted(maps.Keys(first.asking)) {
					for _, caller := range slices.Sorted(maps.Keys(first.callers)) {
						if caller != "privileged" || code == "V" {
							compareWorlds(t, first, second, what, caller)
						}
					}
				}
			})
		}
	}
}

// TestVisitsReachUnrestrictedRecords is the control of TestRestrictedPlacesDoNotInterfere: services store the visit.
func TestVisitsReachUnrestrictedRecords(t *testing.T) {
	t.Parallel()
	w := newDisclosureWorld(t, "U", "9990000034", strings.NewReplacer(), "2 Pier Road")
	for _, operation := range []string{"Summaries/GetSummary", "PointerConsumer/ReadPointer", "LaboratoryResults/ReadResult",
		"Referrals/ReadReferral", "Referrals/ReadAppointment", "Implants/ReadImplant", "Prescriptions/ReleasePrescriptions"} {
		if _, response := w.ask(operation, "worker", "HTTP", w.asking[operation](w)); !strings.Contains(response, w.visit) {
			t.Errorf("%s does not show the visit: %.500s", operation, response)
		}
	}
}

func compareWorlds(t *testing.T, first, second *disclosureRig, what, caller string) {
	t.Helper()
	operation, _, _ := strings.Cut(what, " ")
	for _, over := range [...]string{"HTTP", "gRPC"} {
		var responses [2]string
		for i, w := range [...]*disclosureRig{first, second} {
			r := w.asking[what](w)
			if caller == "outsider" && r.method != "GET" && r.method != "" {
				continue // it stays a reader of what others wrote
			}
			_, response := w.ask(operation, caller, over, r)
			if readsTextOfOthers(operation, caller) {
				response = storyInAnyForm.ReplaceAllString(response, "story")
			}
			responses[i] = comparableResponse(response)
		}
		if responses[0] != responses[1] {
			t.Errorf("%s as %s over %s depends on a hidden place:\n%s", what, caller, over, differingLines(responses[0], responses[1]))
			return
		}
	}
}

// readsTextOfOthers reports whether an operation can return a text that the caller neither wrote nor was sent. The worker
// and the applications belong to the organisation that writes every record.
func readsTextOfOthers(operation, caller string) bool {
	service, name, _ := strings.Cut(operation, "/")
	switch {
	case caller == "outsider" || caller == "patient":
		return !slices.ContainsFunc([]string{"Create", "Send"}, func(verb string) bool { return strings.HasPrefix(name, verb) })
	case caller == "worker": // applications write these
		return slices.Contains([]string{"LaboratoryResults", "Referrals", "Immunisations", "PatientRecord", "RecordSearch",
			"Locator"}, service)
	}
	return false
}

var (
	// storyInAnyForm matches storyText, whatever has been struck out of it.
	storyInAnyForm = regexp.MustCompile(`Lives at [^<"]{1,120} on (01632 960111|\[withheld\])\.`)
	// perWorld matches what differs between any two nodes: lengths, ports, audit IDs, and random codes and keys.
	// So does the log position, because a random ID that falls into the patient's slot saves a transaction.
	perWorld = regexp.MustCompile(`(?i:Vertebra-Position):\[[^\]]*\]|token: *"AQ[\w-]*"|` +
		`Content-Length:\[\d+\] ?|Date:\[[^\]]*\]|127\.0\.0\.1:\d+|n1\.ab\.\d+|[\w+/=-]{40,}|` +
		`\b\d{12}\b|"[0-9A-F]{8}\\?"|"R-\w{4}-\w{4}|"code\\?":\\?"[0-9A-Z]{10}\\?"`)
)

// comparableResponse removes random values from a response, and sorts its objects, whose order may follow random ids.
func comparableResponse(response string) string {
	o := observation{responses: map[string]string{}}
	o.record("", perWorld.ReplaceAllString(volatile.ReplaceAllString(response, "*"), ""))
	return o.responses[""]
}

func randomStreet(rng *rand.Rand) string {
	name := []byte{byte('A' + rng.IntN(26))}
	for range 8 {
		name = append(name, byte('a'+rng.IntN(26)))
	}
	return string(name) + " Road"
}

// anotherHome replaces the details of patientWithLocation and relative that say where they are.
func anotherHome(rng *rand.Rand) *strings.Replacer {
	digits := func(format string, below int) string { return fmt.Sprintf(format, rng.IntN(below)) }
	return strings.NewReplacer("Secret Street", randomStreet(rng), "Leeds", "Amble", "LS1 6AE", digits("NE65 %dAB", 10),
		"01632960587", digits("07700900%03d", 1000), "01632960111", digits("07700901%03d", 1000),
		"secret@", digits("moved%d@", 1000), "Y12345", digits("B8%04d", 5000), "Z99999", digits("Z1%04d", 5000),
		"FX999", digits("FA%03d", 1000), "Hidden Town", "Other Village")
}

// withVisit adds the address of a home visit to the clinical resources in a request body, as an extension and as a
// Location.
func withVisit(body, street string) string {
	address := `{"line":["` + street + `"]}`
	location := `{"resourceType":"Location","id":"visit","name":"` + street + `","address":` + address + `}`
	add := func(at string) {
		switch gjson.Get(body, at+"resourceType").Str {
		case "DocumentReference", "Appointment", "Composition", "ServiceRequest", "DiagnosticReport", "MedicationRequest",
			"DeviceUseStatement":
			if gjson.Get(body, at+"status").Str != "cancelled" {
				body = withJSON(body, at+"extension.-1", `{"url":"https://example.org/visited-at","valueAddress":`+address+`}`)
			}
		}
	}
	add("")
	if gjson.Get(body, "resourceType").Str == "DocumentReference" { // it keeps only the extensions that it knows
		body = withJSON(body, "contained.-1", location)
	}
	for i := range gjson.Get(body, "entry.#").Int() {
		add(fmt.Sprint("entry.", i, ".resource."))
	}
	if gjson.Get(body, "type").Str == "document" {
		body = withJSON(body, "entry.-1", `{"fullUrl":"urn:uuid:visit","resource":`+location+`}`)
	}
	return body
}
