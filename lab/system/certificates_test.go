package system

import (
	"testing"
	"time"

	"vertebra/cmd/vertebra/certs"
)

// A short-lived certificate causes a warning only when its automatic renewal is late.
func TestShortLivedCertificates(t *testing.T) {
	begins := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		life, left time.Duration
		near       bool
	}{
		{365 * 24 * time.Hour, 31 * 24 * time.Hour, false}, {365 * 24 * time.Hour, 29 * 24 * time.Hour, true}, {20 * 24 * time.Hour, 20 * 24 * time.Hour, true},
		{7 * 24 * time.Hour, 3 * 24 * time.Hour, false}, {7 * 24 * time.Hour, 24 * time.Hour, true}, {time.Hour, 20 * time.Minute, false}, {time.Hour, -time.Second, true},
	} {
		term := certs.Validity{NotBefore: begins, NotAfter: begins.Add(test.life)}
		if got := term.ExpiresSoon(term.NotAfter.Add(-test.left)); got != test.near {
			t.Errorf("of %v are %v left: %v", test.life, test.left, got)
		}
	}
}
