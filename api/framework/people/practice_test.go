package people

import (
	"fmt"
	"testing"
	"time"
)

func TestCurrentPractice(t *testing.T) {
	const entry = `{"identifier":{"value":%q,"period":{"end":%q}}}`
	now := time.Date(2026, 6, 14, 23, 30, 0, 0, time.UTC) // the 15th in Britain
	for end, want := range map[string]string{
		"": "A83008", "2026": "A83008", "2026-06": "A83008", "2026-06-15": "A83008", "2026-06-15T00:10:00+01:00": "A83008",
		"2025": "", "2026-05": "", "2026-06-14": "",
	} {
		patient := fmt.Appendf(nil, `{"generalPractitioner":[`+entry+`,`+entry+`]}`, "B86016", "2020-01-01", " a83008", end)
		if got := CurrentPractice(patient, now); got != want {
			t.Errorf("until %q: got %q, want %q", end, got, want)
		}
	}
}
