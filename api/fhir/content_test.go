package fhir

import (
	"encoding/json"
	"slices"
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
	got := ParseContent("pepper penicillin rash").Passages([]byte(contentSample), 2)
	if want := []string{`Allergy to "Phenoxymethylpenicillin"`, "Salt & pepper"}; !slices.Equal(got, want) {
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
		if HasContent(written, text) != (len(ParseContent(text)) > 0) {
			t.Errorf("%s does not hold %q", written, text)
		}
	})
}
