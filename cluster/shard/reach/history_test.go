package reach

import (
	"testing"
	"time"
)

func TestHistory(t *testing.T) {
	// Each script has a letter for each second: s if the peer is silent, and b if its connection is broken. Below it is
	// the verdict: e for erratic, a dot for steady, and a dash for neither.
	for name, script := range map[string][2]string{
		"one silence":          {".s................", ".eee------------.."},
		"heavy loss":           {".s...s................", ".eee-eeeeeeeeee-----.."},
		"two distant silences": {"s...............s....", "eee------------.eee--"},
		"a restart":            {".sbb..", ".e...."},
	} {
		var h History
		got := ""
		for i, letter := range script[0] {
			now, contact := time.Duration(i)*time.Second, Contact{Known: true}
			if letter == 'b' {
				contact.Broken = time.Second
			}
			h.Note(now, "p", contact, letter != '.')
			h.Note(now+1, "p", contact, letter != '.') // the next check meets the same silence
			switch {
			case h.IsErratic(now+1, "p"):
				got += "e"
			case h.IsSteady(now+1, "p"):
				got += "."
			default:
				got += "-"
			}
		}
		if got != script[1] {
			t.Errorf("%s: got %s, want %s", name, got, script[1])
		}
	}
}
