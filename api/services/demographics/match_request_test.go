package demographics

import (
	"errors"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/matching"
)

func FuzzParseMatch(f *testing.F) {
	f.Add(`{"resourceType":"Parameters","parameter":[{"name":"count","valueInteger":3},{"name":"resource","resource":` +
		`{"resourceType":"Patient","birthDate":"1970-01-02","gender":"male","address":[{"postalCode":"LS1 6AE"}],` +
		`"name":[{"family":"Old"},{"use":"usual","family":"Lee","given":["Al","Bo"]}]}}]}`)
	f.Add(`{"resourceType":"Parameters","parameter":[{"name":"resource"},{"name":"onlyCertainMatches"},7]}`)
	f.Fuzz(func(t *testing.T, body string) {
		m, err := parseMatch([]byte(body), access.Caller{Mode: access.HealthcareWorker})
		switch {
		case err != nil && !errors.As(err, new(*fhir.Issue)):
			t.Errorf("not a client error: %v", err)
		case err == nil && (m.count < 1 || m.count > MaxResults || len(m.searches) > matching.MaxNames):
			t.Errorf("count %d, %d searches", m.count, len(m.searches))
		}
	})
}
