package e2e

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// A caller who knows a patient's old number must not learn whether it was invalidated for a new identity, as after an
// adoption, or for a mistake. The former identity still has records of every kind, and the other number has none.
func TestFormerIdentityRespondsLikeAnyInvalidatedNumber(t *testing.T) {
	t.Parallel()
	const mistake, mergedIntoMistake = "9990000050", "9990000069"
	w := newDisclosureRig(t, "U", "9990000034")
	asked := map[string]disclosureRequest{}
	for _, what := range slices.Sorted(maps.Keys(w.asking)) {
		r := w.asking[what](w)
		createsPatient := what == "Demographics/ProcessBirthDetails" // so its second response differs
		isExempt := strings.HasPrefix(what, "Identity/") || createsPatient
		if strings.Contains(r.path+r.body, w.number) && r.message == nil && !isExempt {
			asked[what] = r
		}
	}
	w.put(t, strings.ReplaceAll(w.person(""), w.number, mistake),
		strings.TrimSuffix(patientWithLocation(mergedIntoMistake, "U", "Quincey"), "}")+`,"pds":{"supersededBy":"`+mistake+`"}}`)
	for operation, arguments := range map[string]string{"new-identity": adoptionArgs(w.number), "invalidate": numberArg("patient", mistake)} {
		request := sending("POST", identityPath+"/Patient/$"+operation, saying(identityBody(arguments)))(w)
		if ok, resp := w.ask("", "worker", "HTTP", request); !ok {
			t.Fatalf("%s: %s", operation, resp)
		}
	}
	if len(asked) < 40 {
		t.Errorf("only %d requests name the patient", len(asked))
	}
	anonymous := strings.NewReplacer(w.number, "N", mistake, "N", formerNumber, "M", mergedIntoMistake, "M")
	for _, what := range slices.Sorted(maps.Keys(asked)) {
		for _, caller := range []string{"outsider", "application"} {
			for _, pair := range [][2]string{{w.number, mistake}, {formerNumber, mergedIntoMistake}} {
				var responses [2]string
				for i, number := range pair {
					r := asked[what]
					r.path, r.body = strings.ReplaceAll(r.path, w.number, number), strings.ReplaceAll(r.body, w.number, number)
					_, resp := w.ask("", caller, "HTTP", r)
					responses[i] = comparableResponse(anonymous.Replace(resp))
				}
				if responses[0] != responses[1] {
					t.Errorf("%s as %s under %s:\n%.700s", what, caller, pair[0], differingLines(responses[0], responses[1]))
				}
			}
		}
	}
}
