package directory

import (
	"encoding/json"
	"testing"
	"time"
)

func TestRecipient(t *testing.T) {
	var mirror Closures
	put := func(d Details, date string, successors ...string) {
		o := Organisation{Details: d, Successions: []Succession{{Old: "ELDER", New: d.Code}}}
		for _, code := range successors {
			o.Successions = append(o.Successions, Succession{Old: d.Code, New: code, Date: date})
		}
		body, _ := json.Marshal(o)
		mirror.Put(OrganisationKey(d.Code), body)
	}
	closed := func(code string) Details { return Details{Code: code, MarkedInactive: true} }
	put(Details{Code: "OPEN"}, "", "OTHER")
	put(Details{Code: "LASTDAY", Closed: "2026-06-01"}, "", "OPEN")
	put(Details{Code: "DATED", Closed: "2026-05-31"}, "2026-06-01", "OPEN")
	put(closed("CHAIN"), "", "DATED")
	put(closed("JOINS"), "", "DATED", "OPEN")
	put(closed("SPLIT"), "", "OPEN", "OTHER")
	put(closed("ALONE"), "")
	put(closed("EARLY"), "2026-06-02", "OPEN")
	put(closed("LOOP1"), "", "LOOP2")
	put(closed("LOOP2"), "", "LOOP1")
	put(closed("REOPENED"), "", "OPEN")
	put(Details{Code: "REOPENED"}, "", "OPEN")
	for code, want := range map[string]string{
		"open": "OPEN", "UNLISTED": "UNLISTED", "LASTDAY": "LASTDAY", "REOPENED": "REOPENED",
		"dated": "OPEN", "CHAIN": "OPEN", "JOINS": "OPEN", "SPLIT": "", "ALONE": "", "EARLY": "", "LOOP1": "",
	} {
		if got := mirror.Recipient(code, time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)); got != want {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}
}
