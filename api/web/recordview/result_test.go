package recordview

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

const labComposition = `{"resourceType":"Composition","subject":{"identifier":{"value":"9995000008"}}}`

func renderResult(resources ...string) string {
	if gjson.Get(resources[0], "resourceType").Str != "Composition" { // a document has exactly one
		resources = append([]string{labComposition}, resources...)
	}
	replies := map[string]reply{"/Bundle/1": bundleOf(resources...)}
	return render((*view).result, "1 9995000008", session{}, adult, replies)
}

func TestValuesFlagsAndRanges(t *testing.T) {
	const limits = `"referenceRange":[{"low":{"value":3.5,"unit":"g"},"high":{"value":5.0,"unit":"g"}}]`
	for _, c := range [][2]string{ // "!" stands for an abnormal value
		{`"valueQuantity":{"value":5.00,"unit":"g"},` + limits, "5.00 g|3.5 to 5.0 g"},
		{`"valueQuantity":{"value":6.9,"unit":"g"},` + limits, "!6.9 g|Above the range|3.5 to 5.0 g"},
		{`"valueQuantity":{"value":0,"unit":"g"},` + limits, "!0 g|Below the range|3.5 to 5.0 g"},
		{`"valueQuantity":{"value":4000,"unit":"mg"},` + limits, "4000 mg|3.5 to 5.0 g"},
		{`"valueQuantity":{"comparator":"<","value":6,"code":"g"},` + limits, "< 6 g|3.5 to 5.0 g"},
		{`"valueInteger":0,"interpretation":[{"coding":[{"code":"LL"}]}]`, "!0|Critical low"},
		{`"valueBoolean":false,"interpretation":[{"coding":[{"code":"N"}]}]`, "false|Normal"},
		{`"valueString":"a","interpretation":[{"text":"Phoned","coding":[{"code":"HH"}]}]`, "!a|Phoned (critical high)"},
		{`"valueTime":"10:00:00","interpretation":[{"coding":[{"system":"urn:lab","code":"S"}]}]`, "!10:00:00|S"},
		{`"valueCodeableConcept":{"coding":[{"code":"1"},{"display":"MRSA"}]}`, "MRSA"},
		{`"valueRatio":{"numerator":{"value":1},"denominator":{"value":160}}`, "1 : 160"},
		{`"valueRange":{"low":{"value":2}},"referenceRange":[{"text":"few","appliesTo":[{"text":"Men"}]}]`, "from 2|Men: few"},
		{`"valuePeriod":{"end":"2026-01-02"}`, "up to 02-Jan-2026"},
		{`"valueDateTime":"2026-01"`, "Jan-2026"},
		{`"valueSampledData":{"origin":{"value":0},"factor":2,"data":"1 2"}`, "1 2; factor 2; origin 0"},
		{`"dataAbsentReason":{"text":"Haemolysed"}`, "No result: Haemolysed"},
	} {
		test := readTest(gjson.Parse("{" + c[0] + "}"))
		got := web.Join("|", append([]string{test.Value, test.Flag}, test.Ranges...)...)
		if want, abnormal := strings.CutPrefix(c[1], "!"); got != want || abnormal != test.Abnormal {
			t.Errorf("%s: got %q, abnormal %t, want %q", c[0], got, test.Abnormal, c[1])
		}
	}
}

var nestedReport = []string{
	`{"resourceType":"DiagnosticReport","conclusion":"<img src=x>","result":[{"reference":"Observation/g"},{"display":"Urea"}],
		"presentedForm":[{"contentType":"text/plain","data":"PGltZz4="},{"contentType":"application/pdf","data":"AAAA"}],
		"text":{"div":"<div><img src=x>Sent <s>late</s></div>"}}`,
	`{"resourceType":"Observation","id":"g","code":{"text":"Group"},"hasMember":[{"reference":"#k"},{"reference":"Observation/g"}],
		"contained":[{"resourceType":"Observation","id":"k","code":{"text":"Salts"},
			"component":[{"code":{"text":"Potassium"},"valueInteger":7,"interpretation":[{"text":"High"}]}]}]}`,
	`{"resourceType":"Observation","code":{"text":"Sodium"},"valueInteger":140}`,
	`{"resourceType":"Specimen","collection":{"collectedDateTime":"2026-07-01T23:30:00Z"}}`,
}

func TestAResultShowsEveryTestAsText(t *testing.T) {
	html := renderResult(nestedReport...)
	checkTexts(t, html, "Group Salts Potassium 7 ! High Group Listed above Urea Not in this document", "1 flagged value",
		"Sodium 140", "collected 02-Jul-2026, 00:30", "&lt;img src=x&gt;", "Attachment &lt;img&gt;", "application/pdf",
		"Sent", "!late")
	if strings.Contains(html, "<img") {
		t.Errorf("the sender's text became markup: %s", html)
	}
}

func TestAResultIsCheckedAgainWhenItIsOpened(t *testing.T) {
	const former = "9995000016"
	open := func(fields, survivor string) string {
		return render((*view).result, "1 9995000008", session{}, fields, map[string]reply{
			"/Bundle/1":          bundleOf(strings.Replace(labComposition, "9995000008", former, 1), nestedReport[2]),
			"/Patient/" + former: {200, `{"id":"` + survivor + `"}`},
		})
	}
	checkTexts(t, open(adult, "9995000008"), "Sodium 140")
	checkTexts(t, open(adult, former), "no longer this person’s", "!Sodium")
	checkTexts(t, open(restricted, "9995000008"), "is restricted", "!Sodium", "!/Bundle/1")
}

func TestAContainedCompositionDoesNotDescribeTheDocument(t *testing.T) {
	const report = `{"resourceType":"DiagnosticReport","contained":[{"resourceType":"Composition","status":"final"}]}`
	withdrawn := strings.Replace(labComposition, "{", `{"status":"entered-in-error",`, 1)
	d := readLabDocument(gjson.Parse(bundleOf(report, withdrawn, report).body))
	if d.Status != "entered in error" || d.subject != "9995000008" {
		t.Errorf("got status %q and subject %q", d.Status, d.subject)
	}
}

func FuzzLabDocument(f *testing.F) {
	f.Add(bundleOf(nestedReport...).body)
	f.Fuzz(func(t *testing.T, body string) {
		for _, report := range readLabDocument(gjson.Parse(body)).Reports {
			if len(report.Tests) > len(body) {
				t.Errorf("%d bytes give %d tests", len(body), len(report.Tests))
			}
		}
	})
}
