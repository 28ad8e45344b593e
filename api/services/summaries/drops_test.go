package summaries_test

import (
	"fmt"
	"slices"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/fhirtest"
	"vertebra/api/services/summaries"
	"vertebra/storage/record"
)

// checkNoDrops checks that each value of an upload, a permission or an alert is stored or acted on.
func checkNoDrops(t *testing.T, name, body string) {
	t.Helper()
	request, err := fhir.ParseJSON([]byte(body))
	if err != nil {
		t.Fatal(name, err)
	}
	kind := request.Get("resourceType").Str()
	write := func(body []byte) (written, error) {
		c := newFakeShard(ann, bob, "9995000180")
		switch kind {
		case "Bundle":
			u, err := summaries.ParseUpload(body)
			if err != nil {
				return written{}, err
			}
			return c.store(u, record.RequestID{})
		case "Parameters":
			p, err := summaries.ParsePermission(body)
			if err != nil {
				return written{}, err
			}
			return c.setPermission(p, record.RequestID{})
		}
		a, err := summaries.ParseAlert(body, "")
		if err != nil {
			return written{}, err
		}
		return raise(t, a, record.RequestID{}), nil
	}
	if _, err := write([]byte(body)); err != nil {
		t.Fatal(name, textOf(err))
	}
	drops := fhirtest.SilentDrops(kind, request, func(body []byte) (string, []string) {
		w, err := write(body)
		effect := []byte(textOf(err))
		for _, stored := range w.Mutation.Writes {
			effect = slices.Concat(effect, []byte(stored.Key.Subject), stored.Body)
		}
		return fmt.Sprint(string(effect), w.Mutation.Appends), nil
	})
	if len(drops) > 0 {
		t.Errorf("%s: these fields have no effect: %v", name, drops)
	}
}

func TestNoFieldIsDroppedSilently(t *testing.T) {
	checkNoDrops(t, "summary", summary(ann, firstID))
	checkNoDrops(t, "permission", permission(ann, "No"))
}

func TestNoFieldOfAnExampleIsDroppedSilently(t *testing.T) {
	for _, name := range []string{
		"spec/UploadScrBundle.json", "uat/upload_scr/success/1-basic.request.json", "e2e/post_bundle.json",
		"spec/SetPermission.json", "uat/set_acs/success/1-basic.request.json", "e2e/set_permission.json",
		"spec/AuditEvent.json", "alert/success.json", "alert/free_text.json",
	} {
		checkNoDrops(t, name, example(t, name))
	}
}
