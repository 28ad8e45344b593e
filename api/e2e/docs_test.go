package e2e

import (
	"net/http/httptest"
	"strings"
	"testing"

	"vertebra/api"
)

// Mailboxes, bulk data and tokens have no .proto file, so nothing else notices a route of theirs that is not described.
func TestPlainRoutesAreDescribed(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/openapi.json", "/openapi3.json"} {
		answer := httptest.NewRecorder()
		api.Pages(nil, nil).ServeHTTP(answer, httptest.NewRequest("GET", path, nil))
		for service, tag := range map[string]string{"mailboxes": "Mailboxes", "bulk": "Bulk", "access": "Tokens",
			"organisations": "Organisations", "systems": "Systems", "retrieval": "Retrieval"} {
			for _, line := range api.Rules()[service] {
				if !strings.Contains(answer.Body.String(), `"`+tag+"_"+line.Operation+`"`) {
					t.Errorf("%s does not have %s of %s", path, line.Operation, service)
				}
			}
		}
	}
}

// The page at /docs stays light however many services there are.
func TestDescriptionIsCompressed(t *testing.T) {
	t.Parallel()
	request, answer := httptest.NewRequest("GET", "/openapi3.json", nil), httptest.NewRecorder()
	request.Header.Set("Accept-Encoding", "gzip")
	api.Pages(nil, nil).ServeHTTP(answer, request)
	if answer.Code != 200 || answer.Header().Get("Content-Encoding") != "gzip" || answer.Body.Len() > 200_000 {
		t.Errorf("%d, %d bytes, %v", answer.Code, answer.Body.Len(), answer.Header())
	}
}
