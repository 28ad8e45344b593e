package api_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"vertebra/api"
)

// Mailboxes and tokens have no .proto file, so nothing else notices a route of theirs that is not described.
func TestPlainRoutesAreDescribed(t *testing.T) {
	for _, path := range []string{"/openapi.json", "/openapi3.json"} {
		answer := httptest.NewRecorder()
		api.Pages(nil, nil).ServeHTTP(answer, httptest.NewRequest("GET", path, nil))
		for service, tag := range map[string]string{"mailboxes": "Mailboxes", "access": "Tokens"} {
			for _, line := range api.Rules()[service] {
				if !strings.Contains(answer.Body.String(), `"`+tag+"_"+line.Operation+`"`) {
					t.Errorf("%s does not have %s of %s", path, line.Operation, service)
				}
			}
		}
	}
}
