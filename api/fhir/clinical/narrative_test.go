package clinical

import (
	"fmt"
	"strings"
	"testing"
)

func TestAllergiesOfANarrative(t *testing.T) {
	const head = "<thead><tr><th>Date</th><th>Description</th></tr></thead>"
	for div, want := range map[string]string{
		`<div><p>Pen<b onclick="x">icillin</b> &amp; latex&nbsp;</p><ul><li>Nuts</li></ul></div>`:                       `["Penicillin & latex" "Nuts"] ""`,
		`<div><table>` + head + `<tr><td>2009</td><td>Wasp<br/>sting</td></tr></table></div>`:                           `["Wasp sting (Date: 2009)"] ""`,
		`<div><table>` + head + `<tr><td>Latex</td><td/></tr></table></div>`:                                            `["Latex"] ""`,
		`<table><tr><td>a<table><tr><td>b</td><td>c</td></tr></table></td></tr></table>`:                                `["a b c"] ""`,
		`<div><table><tr><th>Penicillin</th></tr></table></div>`:                                                        `["Penicillin"] ""`,
		`<table>` + head + `<tr><td colspan="2">No relevant information available for this category.</td></tr></table>`: `[] "No relevant information available for this category."`,
		`<div>No known drug allergies</div>`:                                                                            `[] "No known drug allergies"`,
		`<div>No known drug allergies, but latex</div>`:                                                                 `["No known drug allergies, but latex"] ""`,
		`<table>` + head + `<tr><td>Latex</td><td>NKDA</td></tr></table>`:                                               `["Latex, NKDA"] ""`,
		`<table>` + head + `<tr><td/><td>NKDA</td></tr></table>`:                                                        `[] "NKDA"`,
		`<table><tr><td>Description<td>Notes<td>Status<tr><td>Egg<td><td>Resolved</table>`:                              `["Egg (Resolved)"] ""`,
		`<table>` + head + `</table><table><tr><td>Egg</td><td>rash</td></tr></table>`:                                  `["Egg, rash"] ""`,
		`<div>10<sup>9</sup>/L</div>`:                                                                                   `["10^9/L"] ""`,
		`<div><p>Nuts</p><p>Eggs <`:                                                                                     `["Nuts" "Eggs <" "There may be more: this part of the summary is damaged"] ""`,
	} {
		var s AllergyList
		s.addSection(Section{Narrative: ReadNarrative(div)})
		if got := fmt.Sprintf("%q %q", s.Current, s.Denial); got != want {
			t.Errorf("%s: %s, want %s", div, got, want)
		}
	}
}

// Whatever markup surrounds a word, a paragraph or a cell has it.
func FuzzBlocks(f *testing.F) {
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
		var s AllergyList
		s.addSection(Section{Narrative: ReadNarrative(div)})
		if !strings.Contains(fmt.Sprint(s.Current), "penicillin") {
			t.Errorf("%s: %q", div, s.Current)
		}
	})
}

func TestStruckOutTextIsLeftOut(t *testing.T) {
	const head = "<tr><th>Date</th><th>Description</th></tr>"
	for div, want := range map[string]string{
		`<p><del>Aspirin</del> Latex</p>`:                                  `["Latex"] true`,
		`<p><S>a<b>b</b>c</S>Latex<strike>d</strike></p>`:                  `["Latex"] true`,
		`<p>1<s>0</s>5 mg<s><sup>2</sup></s></p>`:                          `["1 5 mg"] true`,
		`<p style="text-decoration: Line-Through">Nuts</p><p>Latex</p>`:    `["Latex"] true`,
		`<ul class="a strikethrough"><li>Nuts</li><li>Eggs</li></ul>Latex`: `["Latex"] true`,
		`<p><del/>Latex</p>`:                                                          `["Latex"] false`,
		`<p><del>Nuts</p><p>Latex</p>`:                                                `["Latex"] true`,
		`<p><del>Nuts<br/>Eggs</del></p><p>Latex</p>`:                                 `["Latex"] true`,
		`<table>` + head + `<tr><td>2009</td><td><s>Nuts</s></td></tr></table>`:       `[] true`,
		`<table>` + head + `<tr><td><s>2009</s></td><td>Nuts</td></tr></table>`:       `["Nuts (Date: ` + struckCell + `)"] true`,
		`<table><tr class="strikethrough"><td>a</td></tr><tr><td>b</td></tr></table>`: `["b"] true`,
	} {
		var s AllergyList
		part := ReadNarrative("<div>" + div + "</div>")
		s.addSection(Section{Narrative: part})
		if got := fmt.Sprintf("%q %v", s.Current, part.Struck); got != want {
			t.Errorf("%s: %s, want %s", div, got, want)
		}
	}
}

var narratives = map[string]string{
	"<div><p>Pen<b>icillin</b></p><p>Nuts &amp;&nbsp;\n eggs</p></div>":                "Penicillin\nNuts & eggs",
	"<table><tr><th>What</th><th>When</th></tr><tr><td>Latex<td>2020</tr>":             "What | When\nLatex | 2020",
	"4 x 10<sup>9</sup><br/>pH < 7<!-- note -->":                                       "4 x 10^9\npH < 7",
	"<title/><![CDATA[a<b]]><p>c&#1;":                                                  "a<b\nc",
	"<p>Nuts <del>and <b>eggs</b></del></p><s>A</s><STRIKE>B</STRIKE><x:del>C</x:del>": "Nuts",
	`<tr style="TEXT-DECORATION: Line-Through"><td>A<td>B<tr><td>Nuts`:                 "Nuts",
	`<li class="a strikethrough">A<ul><li>B</li></ul>C</li><li>Nuts</li>`:              "Nuts",
	"<del/>Nuts<p><s>A</p><p>Eggs</p></s><s>B<br>C</s>":                                "Nuts\nEggs",
	"<span style='text-decoration:line-through'><span>A</span>B</span>1<s>.</s>5":      "1 5",
	"<style>p {}</style>Nuts":                                                          "Nuts",
	"<div> </div>":                                                                     "",
}

func TestReadNarrative(t *testing.T) {
	for div, want := range narratives {
		if got := joinLines(ReadNarrative(div).lines); got != want {
			t.Errorf("ReadNarrative(%q) = %q, want %q", div, got, want)
		}
	}
}
