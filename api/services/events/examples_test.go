package events_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/xml"
	"vertebra/lab/testenv"
)

// Every published example that clients may send is delivered intact.
func TestPublicMessagesArrive(t *testing.T) {
	folder := testenv.External(t, "examples", "services", "nems")
	arrive := 0
	for _, pattern := range []string{"newborn-*.xml", "vaccinations-*.xml", "Professional-*.xml", "blood-*.xml"} {
		files, err := filepath.Glob(filepath.Join(folder, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			document, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			sent, err := xml.STU3.Parse(document)
			if err != nil {
				t.Fatal(file, err)
			}
			header := gjson.GetBytes(sent.JSON(), "entry.0.resource")
			subject := header.Get(`extension.#(url%"*RoutingDemographics*").extension.#(url=="nhsNumber").valueIdentifier.value`).Str
			s := newShelf()
			s.subscribe(t, strings.Replace(explicit, number, subject, 1)+header.Get("event.code").Str, "M")
			for _, n := range s.published(t, sent.JSON()) {
				body, kind := arrived(t, s, n)
				got, err := xml.STU3.Parse([]byte(body))
				if err != nil || !strings.Contains(kind, "xml") || !fhir.Equal(sent, got) {
					t.Errorf("%s arrives in %s otherwise, %v: %s", file, kind, err, body)
				}
				arrive++
			}
		}
	}
	if arrive < 10 {
		t.Errorf("%d messages arrive", arrive)
	}
}
