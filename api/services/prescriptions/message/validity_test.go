package message

import (
	"testing"
	"time"

	"vertebra/api/fhir"
)

// orderValidFor returns an order without authoredOn that has the given validity period. start may be empty.
func orderValidFor(t *testing.T, start, end string) *Bundle {
	t.Helper()
	b, err := ReadBundle(fixture(t, "order.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range b.resources("MedicationRequest") {
		item.Delete("authoredOn")
		item.Get("dispenseRequest").Set("validityPeriod", fhir.Object("start", nonEmpty(start), "end", end))
	}
	return b
}

func TestValidityLastsToTheEndOfItsBritishDay(t *testing.T) {
	for end, want := range map[string]string{
		"2026-07-10":                "2026-07-10T23:00:00Z",
		"2026-07-10T09:00:00Z":      "2026-07-10T23:00:00Z",
		"2026-07-10T23:59:59Z":      "2026-07-11T00:00:00Z",
		"2026-07-10T23:59:59.5Z":    "2026-07-11T00:00:00Z",
		"2026-07-10T00:00:00+01:00": "2026-07-10T23:00:00Z",
		"2026-07-10T22:00:00-05:00": "2026-07-11T03:00:01Z",
		"2026-03-29":                "2026-03-29T23:00:00Z",
		"2026-10-25":                "2026-10-26T00:00:00Z",
		"2024-02-29":                "2024-03-01T00:00:00Z",
	} {
		b := orderValidFor(t, "", end)
		o, err := ParseOrder(b, Signatures{}, noon)
		until := o.End.Add(time.Microsecond)
		if err != nil || until.Format(time.RFC3339Nano) != want {
			t.Errorf("%s: valid until %s, want %s: %v", end, until, want, err)
		}
		if b.Warning(o.End) != "" || b.Warning(until) == "" {
			t.Errorf("%s: the warning does not begin at %s", end, until)
		}
	}
}

func TestLengthOfTheValidityPeriod(t *testing.T) {
	for _, c := range []struct {
		start, end string
		valid      bool
	}{
		{"2026-07-10", "2026-07-10", true},
		{"2026-07-10T00:20:00+01:00", "2026-07-10", true},
		{"2026-07-10", "2026-07-09", false},
		{"2026-07-10", "2027-07-10T00:00:00Z", true},
		{"2026-07-10", "2027-07-10T23:59:59Z", true},
		{"2026-07-10", "2027-07-11", false},
		{"2028-02-29", "2029-03-01", true},
		{"2028-02-29", "2029-03-02", false},
		{"", "2027-03-03", false},
	} {
		if _, err := ParseOrder(orderValidFor(t, c.start, c.end), Signatures{}, noon); (err == nil) != c.valid {
			t.Errorf("from %s to %s: %v", c.start, c.end, err)
		}
	}
}

func TestDatesInResponsesAreBritish(t *testing.T) {
	for at, want := range map[string]string{
		"2026-07-09T22:59:59Z": "2026-07-09T22:59:59+00:00",
		"2026-07-09T23:20:00Z": "2026-07-10T00:20:00+01:00",
		"2026-03-28T23:20:00Z": "2026-03-28T23:20:00+00:00",
		"2026-03-29T23:20:00Z": "2026-03-30T00:20:00+01:00",
		"2026-10-24T23:20:00Z": "2026-10-25T00:20:00+01:00",
		"2026-10-25T23:20:00Z": "2026-10-25T23:20:00+00:00",
		"2028-02-29T23:20:00Z": "2028-02-29T23:20:00+00:00",
	} {
		parsed, _ := parseTime(fhir.NewString(at))
		if got, day := dateTime(parsed).Str(), date(parsed).Str(); got != want || day != want[:len(time.DateOnly)] {
			t.Errorf("%s is shown as %s and %s, want %s", at, got, day, want)
		}
	}
}
