package reach

import (
	"cmp"
	"testing"
	"time"
)

const ms = time.Millisecond

func TestLimits(t *testing.T) {
	for name, test := range map[string]struct {
		contact          Contact
		limits           Limits
		busy             bool
		election, detour time.Duration
	}{
		"a pause between heartbeats": {Contact{Silence: 340 * ms}, Limits{}, false, -10 * ms, -10 * ms},
		"silent":                     {Contact{Silence: 360 * ms}, Limits{ElectionTimeout: 600 * ms}, false, 10 * ms, 10 * ms},
		"heard, but ignoring":        {Contact{Ignored: 360 * ms}, Limits{}, false, -350 * ms, 10 * ms},
		"distant":                    {Contact{Silence: 360 * ms, RoundTrip: 70 * ms}, Limits{}, false, -60 * ms, -60 * ms},
		"uneven":                     {Contact{Silence: 500 * ms, Jitter: 50 * ms}, Limits{}, false, -50 * ms, -50 * ms},
		"congested a moment ago":     {Contact{Silence: 610 * ms, Jitter: time.Second}, Limits{}, false, 10 * ms, 10 * ms},
		"congested for long":         {Contact{Silence: 610 * ms, RoundTrip: time.Second}, Limits{}, false, -740 * ms, 10 * ms},
		"saturated cores":            {Contact{Silence: 610 * ms, Jitter: 200 * ms}, Limits{}, true, -540 * ms, 10 * ms},
		"this node was paused":       {Contact{Silence: time.Second}, Limits{Attentive: 20 * ms}, false, -330 * ms, -330 * ms},
		"starved, and disconnected":  {Contact{Silence: time.Hour, Unreachable: 1010 * ms}, Limits{Attentive: 20 * ms}, false, -330 * ms, 10 * ms},
		"a long election timeout":    {Contact{Silence: 600 * ms}, Limits{ElectionTimeout: 1200 * ms}, false, -100 * ms, -100 * ms},
		"a short election timeout":   {Contact{Silence: 300 * ms}, Limits{ElectionTimeout: 50 * ms}, false, -50 * ms, -50 * ms},
		"reconnecting":               {Contact{Broken: 200 * ms, RoundTrip: 40 * ms}, Limits{}, false, -20 * ms, -20 * ms},
		"killed while busy":          {Contact{Broken: 110 * ms, Jitter: time.Second}, Limits{Attentive: 1}, true, 10 * ms, 10 * ms},
	} {
		test.contact.Known = true
		test.limits.Attentive = cmp.Or(test.limits.Attentive, time.Hour)
		election := test.limits.Overdue(test.contact, func() bool { return test.busy })
		if detour := test.limits.Unresponsive(test.contact); election != test.election || detour != test.detour {
			t.Errorf("%s: got %v and %v, want %v and %v", name, election, detour, test.election, test.detour)
		}
	}
}

func TestAPeerThatWasNeverConnected(t *testing.T) {
	limits := Limits{Attentive: time.Hour}
	if limits.Overdue(Contact{}, nil) < time.Hour {
		t.Error("it is not in doubt, so this node would vouch for it")
	}
	if limits.Unresponsive(Contact{Silence: time.Hour}) >= -DoubtLead {
		t.Error("it is in doubt before it has been dialled")
	}
	if limits.Unresponsive(Contact{Silence: time.Hour, Unreachable: 2 * time.Second}) < 0 {
		t.Error("it is not late although it cannot be dialled")
	}
}
