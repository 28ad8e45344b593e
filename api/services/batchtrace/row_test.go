package batchtrace

import (
	"slices"
	"testing"
	"time"

	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
)

func TestReplyOmitsEndedContactDetails(t *testing.T) {
	const ends = `"period":{"end":"2026-06-14"}`
	result := matching.Result{Outcome: matching.Matched}
	result.Person.Security = people.Unrestricted
	result.Person.Patient = []byte(`{"telecom":[{"system":"phone","use":"home","value":"01134960456",` + ends + `},` +
		`{"system":"phone","use":"work","value":"01134960789"},{"system":"phone","use":"mobile","value":"07700900123",` + ends + `},` +
		`{"system":"email","value":"carol@example.org",` + ends + `}]}`)
	midnight := time.Date(2026, 6, 14, 23, 0, 0, 0, time.UTC)
	for now, want := range map[time.Time][]string{
		midnight.Add(-1): {"01134960456", "07700900123", "carol@example.org"},
		midnight:         {"01134960789", "", ""},
	} {
		out, _ := request{}.reply("", result, now)
		if got := out[outLandline : outEmail+1]; !slices.Equal(got, want) {
			t.Errorf("at %s: got %q, want %q", now, got, want)
		}
	}
}
