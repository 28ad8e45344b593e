package summaries_test

import (
	"os"
	"strings"
	"testing"

	"vertebra/api/services/summaries"
	"vertebra/lab/testenv"
)

// example reads one of the external examples and fills in its placeholders.
func example(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(testenv.External(t, "examples", "services", "scr", name))
	if err != nil {
		t.Fatal(err)
	}
	return strings.NewReplacer("{{BUNDLE_IDENTIFIER_VALUE}}", firstID, "{{COMPOSITION_ID}}", secondID,
		"{{PATIENT_NHS_NUMBER}}", ann, "{{PERMISSION_CODE}}", "No").Replace(string(text))
}

// The national examples are accepted and returned intact.
func TestExampleUploads(t *testing.T) {
	for name, number := range map[string]string{
		"spec/UploadScrBundle.json":                      bob,
		"uat/upload_scr/success/1-basic.request.json":    "9995000180",
		"uat/upload_scr/success/2-bulk.request.json":     "9995000180",
		"uat/upload_scr/success/3-bulk-sds.request.json": "9995000180",
		"gp_summary/standard_gp_summary.json":            "9995000180",
		"e2e/post_bundle.json":                           ann,
	} {
		body := example(t, name)
		c := newFakeShard(number)
		if err := c.upload(body); err != nil {
			t.Errorf("%s: %s", name, textOf(err))
			continue
		}
		got := c.get(t, number, at(body, "identifier.value"))
		entries := at(body, "entry.#")
		if at(got, "total") != entries || at(got, "entry.#") != entries || at(got, "timestamp") != at(body, "timestamp") {
			t.Errorf("%s: %s of %s entries", name, at(got, "total"), entries)
		}
		// The sections must be identical apart from white space.
		const section = `entry.#(resource.resourceType=="Composition").resource.section.@ugly`
		if at(got, section) != at(body, section) {
			t.Errorf("%s: the sections are others", name)
		}
	}
}

// The invalid national examples get the national service's error texts.
func TestExampleRefusals(t *testing.T) {
	upload := func(body string) error { _, err := summaries.ParseUpload([]byte(body)); return err }
	permit := func(body string) error { _, err := summaries.ParsePermission([]byte(body)); return err }
	raise := func(body string) error { _, err := summaries.ParseAlert([]byte(body), ""); return err }
	for _, c := range []struct {
		ask             func(string) error
		request, answer string
	}{
		{upload, "uat/upload_scr/bad_request/1-missingComposition.request.json", "uat/upload_scr/bad_request/1-missingComposition.response.json"},
		{permit, "uat/set_acs/bad_request/1-nhsNumberMissing.request.json", "uat/set_acs/bad_request/1-nhsNumberMissing.response.json"},
		{permit, "uat/set_acs/spine_error/1-nhsNumberNotFound.request.json", "uat/set_acs/spine_error/1-nhsNumberNotFound.response.json"},
		{raise, "uat/send_alert/bad_request/1-missingNhsNumber.request.json", "uat/send_alert/bad_request/1-missingNhsNumber.response.json"},
	} {
		resp := example(t, c.answer)
		want := "400 " + at(resp, "issue.0.code") + " " + at(resp, "issue.0.details.text")
		if got := textOf(c.ask(example(t, c.request))); got != want {
			t.Errorf("%s: %q, want %q", c.request, got, want)
		}
	}
	if err := upload(example(t, "uat/upload_scr/no_consent/1-dissent.request.json")); err != nil {
		t.Errorf("a summary with a Procedure that has no subject: %q", textOf(err))
	}
	for name, good := range map[string]bool{
		"alert/success.json": true, "alert/free_text.json": true, "alert/free_text_empty.json": false, "spec/AuditEvent.json": true,
		"alert/type_range.json": false, "alert/type_subtype_combination_24.json": false,
	} {
		if err := raise(example(t, name)); (err == nil) != good {
			t.Errorf("%s: %s", name, textOf(err))
		}
	}
	for _, name := range []string{"spec/SetPermission.json", "uat/set_acs/success/1-basic.request.json", "e2e/set_permission.json"} {
		if err := permit(example(t, name)); err != nil {
			t.Errorf("%s: %s", name, textOf(err))
		}
	}
}
