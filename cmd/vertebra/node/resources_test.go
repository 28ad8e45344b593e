package node

import (
	"testing"
)

func TestParseMemory(t *testing.T) {
	for setting, want := range map[string]int64{"": 0, "256MiB": 256 << 20, "1.5 GiB": 3 << 29, "8GB": 8e9} {
		if got, err := parseMemory(setting); got != want || err != nil {
			t.Errorf("%q: %d, %v; want %d", setting, got, err, want)
		}
	}
	for _, setting := range []string{"8", "0", "255MiB", "-1GiB", "half", "17TiB", "15EiB"} {
		if _, err := parseMemory(setting); err == nil {
			t.Errorf("%q was accepted", setting)
		}
	}
}
