package people

import "testing"

func TestAStreetIsStruckOutInEachSpelling(t *testing.T) {
	for line, text := range map[string]string{"7 Quarry Lane": "Was Quarry Ln", "12 Otley Rd.": "Was Otley Road"} {
		var d details
		d.addStreets(line)
		if got := d.strikeFolded(text); got != "Was [withheld]" {
			t.Errorf("%s: %s", line, got)
		}
	}
}
