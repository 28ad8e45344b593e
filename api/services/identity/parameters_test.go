package identity

import (
	"testing"
	"time"

	"vertebra/api/fhir"
)

func TestIsAdult(t *testing.T) {
	now := time.Date(2026, 6, 14, 23, 30, 0, 0, time.UTC) // the 15th in Britain
	for birth, want := range map[string]bool{
		"2008-06-15": true, "2008-06-16": false, "2008-05": true, "2008-06": false, "2007": true, "2008": false, "": false,
	} {
		if got := isAdult(birth, now); got != want {
			t.Errorf("isAdult(%q) = %v", birth, got)
		}
	}
}

func FuzzParameters(f *testing.F) {
	f.Add([]byte(`{"resourceType":"Parameters","parameter":[{"name":"reason","valueString":"Case 1"},
		{"name":"patient","valueReference":{"reference":"https://spine.example/Patient/9990000018"}},
		{"name":"patient-details","resource":{"resourceType":"Patient","gender":"male"}},
		{"name":"item","part":[{"name":"reference","valueString":"0123456789abcdef"},{"name":"decision","valueCode":"release"},
		{"name":"attachment","valueAttachment":{"title":"Letter"}}]}]}`))
	f.Add([]byte(`{"resourceType":"Parameters","parameter":[null,1,{"name":"item","part":{}},{"name":"patient","valueReference":[]}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		in, err := parseParameters(body)
		if err != nil {
			return
		}
		reason, n, verdicts := in.reason(true), in.number("patient"), parseVerdicts(in)
		in.flag("preview")
		in.patient("patient-details")
		if _, valid := fhir.ParseNumber(string(n)); in.finish() == nil && (!valid || reason == "" || len(verdicts) == 0) {
			t.Errorf("accepted the number %q, the reason %q and %d items", n, reason, len(verdicts))
		}
	})
}
