package e2e

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// overrides sends a request to the admin port, checks its status, and returns its body.
func (s *spine) overrides(status int, method, path, body string) gjson.Result {
	s.t.Helper()
	w := sendAdmin(s.edge, method, "/admin/v1/"+path, body)
	return s.expect(w, status)
}

func TestValidationOverrides(t *testing.T) {
	t.Parallel()
	const path, forClinic = "validation/overrides", `{"application":"CLINIC","rules":["empty-description"]}`
	var s *spine
	listed := func(want string) {
		s.t.Helper()
		if got := s.overrides(200, "GET", path, "").Get("overrides.#.[application,rules]").Raw; got != want {
			s.t.Errorf("the overrides are %s, want %s", got, want)
		}
	}

	runStory(t, "administration", func(t *testing.T) {
		s = newSpine(t)
		for _, rules := range []string{`[]`, `["code-case","date"]`, `["unknown-field"]`, `["service"]`, `["all"]`} {
			s.overrides(400, "POST", path, `{"application":"CLINIC","rules":`+rules+`}`)
		}
		s.overrides(400, "POST", path, `{"rules":["code-case"]}`)
		s.overrides(404, "DELETE", path+"?application=CLINIC", "")
		listed(`[]`)

		s.overrides(200, "POST", path, forClinic)
		listed(`[["CLINIC",["empty-description"]]]`)
		s.mu.Lock()
		audited := slices.ContainsFunc(s.accesses, func(e audit.Entry) bool {
			return e.Status == 200 && e.Changes && strings.HasSuffix(e.Operation, path+" CLINIC warns empty-description")
		})
		s.mu.Unlock()
		if !audited {
			t.Error("the override is not in the audit log")
		}
		s.overrides(200, "DELETE", "applications?apiKey=CLINIC", "")
		listed(`[]`)
	})

	runStory(t, "request", func(t *testing.T) {
		s = newSpine(t)
		s.load(harold.plain())
		body := hipImplant(harold.number, "S1", "note", `[{"text":""},{"text":"Left"}]`, "bodySite", `{"coding":[{"code":"24136001 "}]}`)
		send := func() *httptest.ResponseRecorder {
			return s.ask("app:implants", "POST", implantPath, body, "X-Request-ID", "60e0b220-8136-4ca5-ae46-1d97ef59d068")
		}
		s.expect(send(), 400)
		application := s.overrides(200, "GET", "validation/faults", "").Get(`faults.#(service=="implants").application`).Raw
		s.overrides(200, "POST", path, `{"application":`+application+`,"rules":["white-space"]}`)
		s.expect(send(), 400, "issue.0.expression", `["DeviceUseStatement.note[0].text"]`)

		s.overrides(200, "POST", path, `{"application":`+application+`,"rules":["white-space","empty-description"]}`)
		w := send()
		const want = `empty-description="DeviceUseStatement.note[0].text", white-space="DeviceUseStatement.bodySite.coding[0].code"`
		if got := w.Header().Get("Vertebra-Validation-Warning"); got != want {
			t.Errorf("the warning is %s", got)
		}
		id := s.expect(w, 201).Get("id").Str
		s.expect(send(), 201, "id", id)
		s.expect(s.ask("app:implants", "GET", implantPath+"/"+id, ""), 200, "note", `[{"text":"Left"}]`, "bodySite.coding.0.code", "24136001")
	})

	runStory(t, "submitted lines", func(t *testing.T) {
		s = newSpine(t)
		for _, id := range []string{"X26HC038", "CLINIC"} {
			_, err := s.Update(t.Context(), mailboxes.RegistrySubject(id), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
				return mailboxes.Register(tx, mailboxes.Mailbox{ID: id, ODS: "RR8", Password: "password", SharedKey: "key", Service: id == "X26HC038"})
			}))
			if err != nil {
				t.Fatal(err)
			}
		}
		s.load(harold.plain())
		untidy := func(id, status string) string {
			return strings.Replace(encounter(id, harold.number, status), `"status"`, `"meta":{"tag":[`+strings.Repeat("{},", 25)+`{}]},"status"`, 1)
		}
		file := untidy("a", "finished") + untidy("b", "Finished") + encounter("c", harold.number, "finished")

		s.overrides(200, "POST", path, `{"application":"WARD","rules":["empty-description"]}`)
		s.submit("CLINIC", "1", file)
		if got := s.submissionReport("1"); !strings.HasSuffix(got, "] 1:content 2:content") {
			t.Errorf("with another sender's override: %s", got)
		}

		s.overrides(200, "POST", path, forClinic)
		s.submit("CLINIC", "2", file)
		s.await("a report", func() bool { return len(s.inbox()) > 0 })
		report := s.ask("CLINIC", "GET", "/messageexchange/CLINIC/inbox/"+s.inbox()[0].Str, "").Body.String()
		if gjson.Get(report, "[stored,refused,warnings]").Raw != `[1,1,{"empty-description":1}]` || !strings.Contains(report, "Encounter.status must be") {
			t.Errorf("with an override: %s", report)
		}
		if got := s.activities(harold.number); !slices.Equal(got, []string{"a", "c"}) {
			t.Errorf("stored: %v", got)
		}
		for rule, want := range map[string]string{"empty-description": `["CLINIC","submissions",2,1]`, "code": `["CLINIC","submissions",1,0]`} {
			row := s.overrides(200, "GET", "validation/faults", "").Get(`faults.#(service=="submissions")#|#(rule=="` + rule + `")`)
			if got := row.Get("[application,service,rejected,warned]").Raw; got != want {
				t.Errorf("%s: counted %s, want %s", rule, got, want)
			}
		}
	})
}
