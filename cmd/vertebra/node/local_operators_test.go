package node

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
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

// adminRoutes collects the patterns of the admin port.
type adminRoutes []string

func (r *adminRoutes) Handle(pattern string, _ http.Handler) { *r = append(*r, pattern) }

func (r *adminRoutes) HandleFunc(pattern string, _ func(http.ResponseWriter, *http.Request)) {
	*r = append(*r, pattern)
}

// Every route of the admin port has a row in the table of grants, and only the open ones serve a client whom the kernel
// does not name as an operator.
func TestAdminPortServesOnlyOperators(t *testing.T) {
	table, err := os.ReadFile("../../../api/e2e/testdata/grants.txt")
	if err != nil {
		t.Fatal(err)
	}
	open := map[string]bool{"GET /metrics/../admin/v1/history": false}
	for line := range strings.Lines(string(table)) {
		if cells := strings.Split(line, "|"); len(cells) == 3 && strings.Contains(cells[0], " /") {
			open[strings.TrimSpace(cells[0])] = strings.TrimSpace(cells[1]) == "anyone"
		}
	}
	var routes adminRoutes
	AdminPages(&routes, nil, nil)
	(&ClusterAPI{}).Route(&routes)
	for _, call := range backupCalls(nil) {
		routes = append(routes, call.Pattern)
	}
	for _, route := range routes {
		if _, listed := open[route]; !listed {
			t.Errorf("%s has no row in api/e2e/testdata/grants.txt", route)
		}
	}

	admin, err := StartAdmin(Settings{Admin: "127.0.0.1:0"}, NewRegistry(), func() error { return nil }, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Server.Close()
	conn, _ := net.Pipe()
	defer conn.Close()
	ctx := admin.Server.ConnContext(t.Context(), conn)
	for route, isOpen := range open {
		method, path, _ := strings.Cut(route, " ")
		resp := httptest.NewRecorder()
		admin.Server.Handler.ServeHTTP(resp, httptest.NewRequestWithContext(ctx, method, "http://127.0.0.1"+path, nil))
		denied := resp.Code == http.StatusForbidden && strings.Contains(resp.Body.String(), "operators-ca.pem")
		if denied == isOpen {
			t.Errorf("%s: %d %.200s", route, resp.Code, resp.Body)
		}
	}
}
