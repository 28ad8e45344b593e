package events_test

import (
	"strings"
	"testing"

	"vertebra/api/services/events"
)

func TestXMLIsSentDespiteControlCharacters(t *testing.T) {
	t.Parallel()
	for _, escape := range []string{`\u0000`, `\u0008`, `\u000b`, `\u001a`, `\ufffe`, `\uffff`} {
		patient := `{"resourceType":"Patient","text":{"status":"generated","div":"<div>a` + escape + `</div>"},"name":[{"family":"Bront` + escape + `"}]}`
		body, form := events.Convert(events.FormatXML, []byte(patient))
		if form != events.FormatXML || !strings.Contains(string(body), "<family value=\"Bront\ufffd\"/>") {
			t.Errorf("%s: got %s: %s", escape, form, body)
		}
	}
}
