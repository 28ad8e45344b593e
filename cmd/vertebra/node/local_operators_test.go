package node

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/user"
	"strings"
	"testing"
)

func TestWhichLocalUsersAreOperators(t *testing.T) {
	const root, node, oncall, clerk, halt, nobody, guest, deputy, unknown = 0, 1, 2, 3, 4, 5, 6, 7, 8
	const rootGroup, ownGroup, users, nobodyGroup = 0, 1, 100, 5
	// The first of a user's groups is the primary one.
	passwd := map[string]struct {
		name   string
		groups []string
	}{
		"0": {"root", []string{"0"}}, "1": {"records", []string{"1"}}, "2": {"oncall", []string{"100", "1", "0"}},
		"3": {"clerk", []string{"3", "100"}}, "4": {"halt", []string{"0"}}, "5": {"nobody", []string{"5"}},
		"6": {"guest", []string{"5"}}, "7": {"deputy", []string{"1"}},
	}
	groups := map[string]string{"0": "root", "1": "records", "5": "nobody", "100": "users"}
	machine := accounts{
		user: func(uid string) (*user.User, error) {
			if line, found := passwd[uid]; found {
				return &user.User{Uid: uid, Gid: line.groups[0], Username: line.name}, nil
			}
			return nil, user.UnknownUserError(uid)
		},
		group: func(gid string) (*user.Group, error) {
			if name, found := groups[gid]; found {
				return &user.Group{Gid: gid, Name: name}, nil
			}
			return nil, user.UnknownGroupIdError(gid)
		},
		groupsOf: func(u *user.User) ([]string, error) { return passwd[u.Uid].groups, nil },
	}
	for name, test := range map[string]struct {
		uid, nodeUser, nodeGroup int
		want                     bool
	}{
		"root":                                   {root, node, users, true},
		"the node's user":                        {node, node, users, true},
		"the node's user, without an account":    {unknown, unknown, unknown, true},
		"added to the node's own group":          {oncall, node, ownGroup, true},
		"created with the node's own group":      {deputy, node, ownGroup, true},
		"added to root's group":                  {oncall, root, rootGroup, true},
		"another user":                           {clerk, node, ownGroup, false},
		"a user without an account":              {unknown, node, ownGroup, false},
		"a shared primary group":                 {nobody, node, nobodyGroup, false},
		"a shared further group":                 {clerk, node, users, false},
		"the group of a node without an account": {oncall, unknown, ownGroup, false},
		"a system account with root's group":     {halt, root, rootGroup, false},
		"a system account with nobody's group":   {guest, nobody, nobodyGroup, false},
	} {
		if got := machine.isOperator(test.uid, machine.operatorsOf(test.nodeUser, test.nodeGroup)); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
	if text := machine.operatorsOf(node, users).String(); !strings.Contains(text, "group does not count") {
		t.Errorf("the rejection says %q", text)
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
