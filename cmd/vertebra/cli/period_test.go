package cli

import (
	"testing"
	"time"
)

func TestPeriod(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"96m": 96 * time.Minute, "70080h": 8 * year, "8y": 8 * year, "2920d": 8 * year, "1y2d3h": year + 51*time.Hour,
		"": 0, "8": 0, "y": 0, "1.5y": 0, "-1d": 0, "1d-1h": 0, "1d1y": 0, "96mo": 0, "293y": 0, "292y9999h": 0,
	} {
		var p Period
		if err := p.Set(text); time.Duration(p) != want || (err == nil) != (want != 0) {
			t.Errorf("%q: got %v, %v, want %v", text, time.Duration(p), err, want)
		}
	}
}

// A period accepts every duration with its usual meaning, and its formatted form.
func FuzzPeriod(f *testing.F) {
	for _, seed := range []string{"8y", "1d12h", "-5s", "0", "292y171d"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var p, again Period
		err := p.Set(text)
		if want, invalid := time.ParseDuration(text); invalid == nil && (err != nil || time.Duration(p) != want) {
			t.Fatalf("got %v, %v, want %v", time.Duration(p), err, want)
		}
		if err := again.Set(FormatPeriod(time.Duration(p))); err != nil || again != p {
			t.Fatalf("%d became %d: %v", p, again, err)
		}
	})
}
