package e2e

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"vertebra/api"
)

// Mailboxes, bulk data and tokens have no .proto file, so nothing else notices a route of theirs that is not described.
func TestPlainRoutesAreDescribed(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/openapi.json", "/openapi3.json"} {
		resp := httptest.NewRecorder()
		api.Pages(nil, nil, time.Now).ServeHTTP(resp, httptest.NewRequest("GET", path, nil))
		for service, tag := range map[string]string{"mailboxes": "Mailboxes", "bulk": "Bulk", "access": "Tokens",
			"organisations": "Organisations", "systems": "Systems", "retrieval": "Retrieval"} {
			for _, line := range api.Rules()[service] {
				if !strings.Contains(resp.Body.String(), `"`+tag+"_"+line.Operation+`"`) {
					t.Errorf("%s does not have %s of %s", path, line.Operation, service)
				}
			}
		}
	}
}

// The page at /docs stays light however many services there are.
func TestDescriptionIsCompressed(t *testing.T) {
	t.Parallel()
	request, resp := httptest.NewRequest("GET", "/openapi3.json", nil), httptest.NewRecorder()
	request.Header.Set("Accept-Encoding", "gzip")
	api.Pages(nil, nil, time.Now).ServeHTTP(resp, request)
	if resp.Code != 200 || resp.Header().Get("Content-Encoding") != "gzip" || resp.Body.Len() > 200_000 {
		t.Errorf("%d, %d bytes, %v", resp.Code, resp.Body.Len(), resp.Header())
	}
}
