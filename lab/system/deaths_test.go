package system

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"vertebra/cmd/vertebra/cli"
)

// The command follows every page, including empty ones, and prints how to continue if it stops early.
func TestDeathsReviewFollowsPages(t *testing.T) {
	t.Parallel()
	const death = `{"registration":"7","nhsNumber":"9990000042","recorded":"2026-11-04T10:00:00Z",` +
		`"doubts":[{"code":"sex","text":"A."},{"code":"given-name","text":"B."}]}`
	const line = "7\t9990000042\t2026-11-04T10:00:00Z\tsex,given-name\n"
	pages := map[string]string{
		"":       `{"examined":2,"deaths":[],"next":"a"}`,
		"a":      `{"examined":2,"deaths":[` + death + `],"next":"b"}`,
		"b":      `{"examined":1,"deaths":[]}`,
		"before": `{"examined":2,"deaths":[` + death + `],"next":"broken"}`,
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page, known := pages[r.URL.Query().Get("after")]
		if !known {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, page)
	}))
	defer node.Close()
	for _, c := range []struct {
		args           string
		status         int
		stdout, stderr string
	}{
		{"", cli.ExitFindings, line, "1 of 5 recorded deaths need review\n"},
		{"--json", cli.ExitFindings, death + "\n", "1 of 5"},
		{"--limit 2", 0, "", "0 of 2 recorded deaths need review; more remain: continue with --after a\n"},
		{"--after b", 0, "", "0 of 1 recorded deaths need review\n"},
		{"--after before", cli.ExitFailed, line, "continue with --after broken"},
		{"--limit -1", 2, "", "must not be negative"},
	} {
		p := newTestProgram()
		status := p.Run(t.Context(), strings.Fields("deaths review --admin "+node.Listener.Addr().String()+" "+c.args))
		if status != c.status || p.out.String() != c.stdout || !strings.Contains(p.err.String(), c.stderr) {
			t.Errorf("%q: status %d, stdout %q, stderr %q", c.args, status, p.out.String(), p.err.String())
		}
	}
}
