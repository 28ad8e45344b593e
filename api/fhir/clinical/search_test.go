package clinical

import (
	"strings"
	"testing"

	"vertebra/api/fhir"
)

func TestPassagesKeepTheirMeaning(t *testing.T) {
	for _, c := range []struct{ field, text, words, want string }{
		{"div", `Warfarin <span style="text-decoration: line-through">1</span>3 mg`, "warfarin", "Warfarin [struck out: 1] 3 mg"},
		{"div", `<tr class="strikethrough"><td>La<b>tex</b></td></tr>`, "latex", "[struck out: Latex]"},
		{"div", `<del><![CDATA[Latex]]></del>`, "latex", "[struck out: Latex]"},
		{"div", `<del/>Pen<b>icillin</b> &amp; egg`, "penicillin", "Penicillin & egg"},
		{"div", `Count 10<sup>9</sup>/L, <sup>1</sup>3 mg`, "count", "Count 10^9/L, ^1 3 mg"},
		{"text", `<a week: <s>1</s>3 mg &amp; >2`, "week", "<a week: [struck out: 1] 3 mg &amp; >2"},
	} {
		got := Passages(fhir.ParseContent(c.words), fhir.Object(c.field, c.text).JSON(), 3)
		if len(got) != 1 || got[0] != c.want {
			t.Errorf("%s: got %q, want %q", c.text, got, c.want)
		}
	}
}

// Every hit has a passage, and no narrative hides an allergy that follows it.
func FuzzNarrative(f *testing.F) {
	for div := range narratives {
		f.Add(div, "nuts")
	}
	f.Add("pen<s>i</s>cil<sup>l</sup>in", "penicillin")
	f.Fuzz(func(t *testing.T, div, query string) {
		words, resource := fhir.ParseContent(query), fhir.Object("div", div).JSON()
		if words.In(resource) && Passages(words, resource, 1) == nil {
			t.Errorf("%q has %q, but no passage", div, query)
		}
		if saysNothing(append(ReadNarrative(div).lines, line{text: "Latex"})) {
			t.Errorf("%q hides an allergy that follows it", div)
		}
	})
}

func TestCautions(t *testing.T) {
	in := func(resource string) string { return `{"entry":[{"resource":` + resource + `}]}` }
	const name = `"code":{"text":"Warfarin"}`
	for _, c := range [][2]string{
		{`{"status":"current","docStatus":"entered-in-error"}`, "entered in error"},
		{`{"status":"completed"}`, ""},
		{`{"resourceType":"DeviceUseStatement","status":"completed"}`, "removed"},
		{in(`{"resourceType":"DiagnosticReport","status":"preliminary"}`), "report: preliminary"},
		{in(`{` + name + `,"verificationStatus":{"coding":[{"code":"refuted"}]}}`), "Warfarin: refuted"},
		{in(`{"code":{"text":"Senna"},"status":"cancelled"}`), ""},
		{in(`{` + name + `,"extension":[{"extension":[{"url":"lineItemPendingCancellation","valueBoolean":true}]}]}`),
			"Warfarin: cancellation was requested"},
		{in(`{"section":[{"title":"Past medicines","text":{"div":"Warfarin"}}]}`), "found among the discontinued medicines"},
		{in(`{"section":[{"title":"Past medicines"},{"title":"Medicines","text":{"div":"Warfarin"}}]}`), ""},
	} {
		record, err := fhir.ParseJSON([]byte(c[0]))
		if got := strings.Join(Cautions(fhir.ParseContent("warfarin"), record), "|"); err != nil || got != c[1] {
			t.Errorf("%s: got %q, %v, want %q", c[0], got, err, c[1])
		}
	}
}
