package summaries

import (
	"strings"
	"testing"
)

func TestLastUpdatedIsReadAsAnInstant(t *testing.T) {
	const summary = `[{"meta":{"lastUpdated":"TIME"},"text":"\"lastUpdated\":\"2020\""},{"meta":{"lastUpdated":"TIME"}}]`
	for sent, want := range map[string]string{
		"2025":                     "2025-01-01T00:00:00+00:00",
		"2025-07":                  "2025-07-01T00:00:00+01:00",
		"2025-07-03":               "2025-07-03T00:00:00+01:00",
		"2025-11-03T09:40":         "2025-11-03T09:40:00+00:00",
		"2025-07-03T09:40:05.25":   "2025-07-03T09:40:05.25+01:00",
		"2025-07-03T09:40Z":        "2025-07-03T09:40:00Z",
		"2025-11-03T09:40-05:00":   "2025-11-03T09:40:00-05:00",
		"2025-11-03T09:40+58:00":   "2025-11-03T09:40:00+58:00",
		"2025-11-03T09:40:05.250Z": "2025-11-03T09:40:05.250Z",
		"soon":                     "soon",
		"":                         "",
	} {
		got := completeInstants([]byte(strings.ReplaceAll(summary, "TIME", sent)))
		if string(got) != strings.ReplaceAll(summary, "TIME", want) {
			t.Errorf("%q: got %s, want %s", sent, got, want)
		}
	}
}

func FuzzCompleteInstants(f *testing.F) {
	f.Add([]byte(`{"lastUpdated":"2025-11-03T09:40"}`))
	f.Add([]byte(`"lastUpdated":"2025`))
	f.Fuzz(func(t *testing.T, summary []byte) {
		once := completeInstants(summary)
		if twice := completeInstants(once); string(twice) != string(once) {
			t.Errorf("%q became %q", once, twice)
		}
	})
}
