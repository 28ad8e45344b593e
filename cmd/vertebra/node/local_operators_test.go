package node

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os/user"
	"strconv"
	"strings"
	"testing"
)

func TestWhichLocalUsersAreOperators(t *testing.T) {
	account, err := user.Lookup("nobody")
	if err != nil {
		t.Skip(err)
	}
	nobody, _ := strconv.Atoi(account.Uid)
	group, _ := strconv.Atoi(account.Gid)
	const node, unknown = 54321, 54322
	for name, test := range map[string]struct {
		uid, nodeGroup int
		want           bool
	}{
		"root":                      {0, node, true},
		"the node's user":           {node, node, true},
		"a member of its group":     {nobody, group, true},
		"another user":              {nobody, node, false},
		"a user without an account": {unknown, unknown, false},
	} {
		if got := isOperator(test.uid, node, test.nodeGroup); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestUnidentifiedClientGetsOnlyMetricsAndHealth(t *testing.T) {
	handler := onlyLocalOperators(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), slog.New(slog.DiscardHandler))
	conn, _ := net.Pipe()
	defer conn.Close()
	for path, want := range map[string]int{
		"/metrics": 200, "/livez": 200, "/readyz": 200,
		"/": 403, "/admin/v1/history": 403, "/cluster/v1/status": 403, "/debug/pprof/heap": 403, "/metrics/../admin/v1/history": 403,
	} {
		resp := httptest.NewRecorder()
		handler.ServeHTTP(resp, httptest.NewRequestWithContext(withLocalPeer(context.Background(), conn), "GET", path, nil))
		if resp.Code != want || strings.Contains(resp.Body.String(), "operators-ca.pem") != (want == 403) {
			t.Errorf("%s: %d %s", path, resp.Code, resp.Body)
		}
	}
}
