package fhir

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

const contentSample = `{"resourceType":"Condition","gender" : "female","code":{"coding":[{"system":"http://snomed.info/sct","code":"91936005",
"display":"Allergy to \"Phenoxymethylpenicillin\""}]},"note":[{"text":"M\u00e9ni\u00e8re's disease\nhepatitis B"}],"given":["Ann","Lee"],
"text":{"div":"<div class=\"hidden\"><td>Salt &amp; pepper</td><td>rash</td></div>"}}`

func TestHasContent(t *testing.T) {
	for text, want := range map[string]bool{
		"penicillin": true, "  PENICILLIN,allergy ": true, "meniere": true, "Ménière": true, "hepatitis b": true, "91936005": true,
		"lee": true, "pepper rash": true, "female": true,
		"": false, " - ": false, "penicillin asthma": false, "hepatitis c": false, "male": false, "919360": false,
		"snomed": false, "display": false, "condition": false, "hidden": false, "amp": false, "pepperrash": false, "nhepatitis": false,
	} {
		if got := HasContent([]byte(contentSample), text); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
	got := ParseContent("pepper penicillin rash").Passages([]byte(contentSample), 2, nil)
	if want := []string{`Allergy to "Phenoxymethylpenicillin"`, "Salt & pepper"}; !slices.Equal(got, want) {
		t.Errorf("passages %q, want %q", got, want)
	}
}

func resourceWith(field, text string) []byte {
	resource, _ := json.Marshal(map[string]string{field: text})
	return resource
}

func TestContentFindsEverySpellingOfAWord(t *testing.T) {
	t.Parallel()
	for _, spellings := range [][]string{
		{"co-amoxiclav", "coamoxiclav", "Co\u2011amoxiclav", "co–amoxiclav", "co\u00adamoxiclav"},
		{"Crohn's", "Crohns", "Crohn’s", "Crohn´s", "Crohnʼs"},
		{"O'Neil", "ONeil"},
		{"x-ray", "xray"},
		{"i.v.", "IV"},
		{"warfarin 5 mg", "warfarin 5mg", "warfarin 5-mg", "warfarin5mg", "warfarin 5\u00a0mg"},
		{"2.5 mg", "2.5mg"},
		{"B12", "B 12", "b-12", "B₁₂"},
		{"HbA1c", "HbA 1c", "Hb-A1c", "HbA<sub>1c</sub>"},
		{"4120-001", "4120001"},
		{"penicillin", "**peni**cillin", "peni<b>cill</b>in", "peni\u200bcillin"},
	} {
		for _, typed := range spellings {
			for _, written := range spellings {
				if !strings.Contains(typed, "<") && !HasContent(resourceWith("text", "Noted: "+written+", today"), typed) {
					t.Errorf("%q does not find %q", typed, written)
				}
			}
		}
	}
}

func TestContentWordBoundaries(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		typed, field, written string
		want                  bool
	}{
		{"co amoxiclav", "text", "coamoxiclav", true},
		{"co-amoxiclav", "text", "co amoxiclav", true},
		{"Crohn's", "text", "Crohn disease", true},
		{"warfarin 5", "text", "warfarin 5mg", true},
		{"ray", "text", "x-ray", true},
		{"week", "text", "<a week, but >3 days", true},
		{"penicillin", "div", `<p>Peni<span class="x">cil</span><!-- a > b -->l&#105;n</p>`, true},
		{"penicillin", "div", "<p><![CDATA[penicillin]]></p>", true},
		{"egg nut", "div", "<span>egg</span><span>nut</span>", true},
		{"penicillin", "div", "<td>peni</td><td>cillin</td>", false},
		{"penicillin", "div", "peni<br/>cillin", false},
		{"5 mg", "text", "15mg", false},
		{"5mg", "text", "15 mg", false},
		{"25mg", "text", "2.5 mg", false},
		{"2.5mg", "text", "25 mg", false},
		{"12", "text", "1-2 tablets", false},
		{"1-2", "text", "12 tablets", false},
		{"B12", "text", "hepatitis B, 12 May", false},
		{"5", "id", "a5f3c5", false},
		{"notable", "text", "not able", false},
		{"a spirin", "text", "aspiring", false},
	} {
		if got := HasContent(resourceWith(c.field, c.written), c.typed); got != c.want {
			t.Errorf("%q in %q: found = %v, want %v", c.typed, c.written, got, c.want)
		}
	}
	got := ParseContent("coamoxiclav").Passages(resourceWith("div", "<p>No <b>co</b>-amoxiclav</p><p>Other</p>"), 3, nil)
	if want := []string{"No co-amoxiclav"}; !slices.Equal(got, want) {
		t.Errorf("passages %q, want %q", got, want)
	}
}

// A resource holds each text that is written in it.
func FuzzContent(f *testing.F) {
	f.Add([]byte(contentSample), "Ménière's \"disease\"")
	f.Add([]byte(`":`), "<\\")
	f.Fuzz(func(t *testing.T, resource []byte, text string) {
		HasContent(resource, text)
		written, _ := json.Marshal(map[string]string{"text": text})
		if !bareTag.MatchString(text) && HasContent(written, text) != (len(ParseContent(text)) > 0) {
			t.Errorf("%s does not hold %q", written, text)
		}
	})
}
