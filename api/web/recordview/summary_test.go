package recordview

import (
	"fmt"
	"strings"
	"testing"
)

func TestNarratives(t *testing.T) {
	const head = "<thead><tr><th>Date</th><th>Description</th></tr></thead>"
	for div, want := range map[string]string{
		`<div><p>Pen<b onclick="x">icillin</b> &amp; latex&nbsp;</p><ul><li>Nuts</li></ul></div>`:                       `["Penicillin & latex" "Nuts"] ""`,
		`<div><table>` + head + `<tr><td>2009</td><td>Wasp<br/>sting</td></tr></table></div>`:                           `["Wasp sting"] ""`,
		`<div><table>` + head + `<tr><td>Latex</td><td/></tr></table></div>`:                                            `["Latex"] ""`,
		`<table><tr><td>a<table><tr><td>b</td><td>c</td></tr></table></td></tr></table>`:                                `["a b c"] ""`,
		`<div><table><tr><th>Penicillin</th></tr></table></div>`:                                                        `["Penicillin"] ""`,
		`<table>` + head + `<tr><td colspan="2">No relevant information available for this category.</td></tr></table>`: `[] "No relevant information available for this category."`,
		`<div>No known drug allergies</div>`:                                                                            `[] "No known drug allergies"`,
		`<div>No known drug allergies, but latex</div>`:                                                                 `["No known drug allergies, but latex"] ""`,
		`<div>10<sup>9</sup>/L</div>`:                                                                                   `["10^9/L"] ""`,
		`<div><p>Nuts</p><p>Eggs <`:                                                                                     `["Nuts" "Eggs" "There may be more: this part of the summary is damaged"] ""`,
	} {
		var s summary
		s.noteAllergies(readNarrative(div))
		if got := fmt.Sprintf("%q %q", s.Allergies, s.AllergyNote); got != want {
			t.Errorf("%s: %s, want %s", div, got, want)
		}
	}
}

// Whatever markup surrounds a word, either the word is shown or the section is marked as malformed.
func FuzzNarrative(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 4, 5}, []byte{6, 7, 8})
	f.Add([]byte{0}, []byte{1, 2})
	tags := []string{"<table>", "<tr>", "<td>", "</td>", "</tr>", "</table>", "<th>", "</th>", "<p>", "</p>", "<caption>", "<br/>", "<td/>", "x"}
	f.Fuzz(func(t *testing.T, before, after []byte) {
		markup := func(choices []byte) (text string) {
			for _, choice := range choices {
				text += tags[int(choice)%len(tags)]
			}
			return text
		}
		div := "<div>" + markup(before) + "penicillin" + markup(after) + "</div>"
		if s := readNarrative(div); !s.Damaged && !strings.Contains(fmt.Sprint(s.Blocks), "penicillin") {
			t.Errorf("%s: %+v", div, s)
		}
	})
}
