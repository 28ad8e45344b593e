package care

import "testing"

func TestUndelivered(t *testing.T) {
	sent, revoked, other := Change{"1", "a", "active"}, Change{"1", "a", "revoked"}, Change{"2", "b", "booked"}
	for name, c := range map[string]struct {
		mailed []Change
		wrong  int
	}{
		"as acknowledged":         {[]Change{sent, revoked, other}, 0},
		"people in another order": {[]Change{other, sent, revoked}, 0},
		"one overtaken":           {[]Change{revoked, sent, other}, 1},
		"one twice":               {[]Change{sent, sent, revoked, other}, 1},
		"two lost":                {[]Change{sent}, 2},
		"one that was refused":    {[]Change{sent, revoked, other, {"3", "c", "booked"}}, 1},
	} {
		if wrong := CheckDelivery([]Change{sent, revoked, other}, c.mailed); len(wrong) != c.wrong {
			t.Errorf("%s: %q", name, wrong)
		}
	}
}
