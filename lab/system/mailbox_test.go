package system

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/services/preferences"
	"vertebra/cmd/vertebra/cli"
)

// A mailbox is registered with secrets from standard input or a file; the list has none.
func TestMailboxCommands(t *testing.T) {
	var got string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			if r.URL.Query().Get("id") == "" {
				_, _ = io.WriteString(w, `{"mailboxes":[{"id":"A1","ods":"X26","name":"one","receives":["W","V"]},{"id":"A2","ods":"X27"}]}`)
			} else {
				_, _ = io.WriteString(w, `{"mailboxes":null}`)
			}
			return
		}
		body, _ := io.ReadAll(r.Body)
		got = string(body)
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	admin := "--admin=" + strings.TrimPrefix(server.URL, "http://")
	file := filepath.Join(t.TempDir(), "secrets")
	if err := os.WriteFile(file, []byte("from file\r\nits key\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		stdin    string
		args     []string
		status   int
		password string
	}{
		{"word\nkey\n", []string{"add", "A1", "--ods", "X26", "--receives", "W,V"}, 0, "word"},
		{"", []string{"add", "A1", "--ods", "X26", "--secrets", file}, 0, "from file"},
		{"\ufeffword \r\nkey\t\r\n", []string{"add", "A1", "--ods", "X26"}, 0, "word"},
		{"\xff\xfew\x00\n\x00k\x00\n\x00", []string{"add", "A1", "--ods", "X26"}, 0, "w"},
		{"w\xfcrd\nkey\n", []string{"add", "A1", "--ods", "X26"}, cli.ExitUsage, ""},
		{"word\n", []string{"add", "A1", "--ods", "X26"}, cli.ExitUsage, ""},
		{"word\nkey\n", []string{"add", "A1"}, 0, ""},
		{"word\nkey\n", []string{"add", "A1", "--secrets", "-"}, 0, "word"},
		{"", []string{"add", "A1", "--strict"}, 0, ""},
		{"", []string{"add", "A1", "--secrets", file + "x"}, cli.ExitUsage, ""},
	} {
		got = ""
		p := newTestProgram()
		p.Stdin = strings.NewReader(c.stdin)
		status := p.Run(t.Context(), append([]string{"mailbox", admin}, c.args...))
		if status != c.status || gjson.Get(got, "password").String() != c.password {
			t.Errorf("%v: status %d, %s", c.args, status, p.err.String())
		}
		if strings.Contains(p.out.String()+p.err.String(), "word") && c.status == 0 {
			t.Errorf("%v prints a secret", c.args)
		}
	}
	p := newTestProgram()
	if status := p.Run(t.Context(), []string{"mailbox", "list", admin}); status != 0 || p.out.String() != "X26\tA1\tone\tW,V\nX27\tA2\n" {
		t.Error(status, p.out.String(), p.err.String())
	}
}

// A compressed bulk check file that is truncated at a row boundary must be rejected, because the missing patients would
// appear to have opted out.
func TestBulkCheckRejectsTruncatedFile(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	compressed := gzip.NewWriter(&file)
	_, _ = io.WriteString(compressed, "9995000008,\n")
	_ = compressed.Flush() // no Close, so the trailer is missing
	p := startMailboxes(t)
	p.play(t, `
> POST //messageexchange/X26ABC1/outbox
> Authorization: mailbox X26ABC1
> Content-Encoding: gzip
> Mex-To: X26HC036
> Mex-WorkflowID: SPINE_NTT_UPHOLDING
> Mex-LocalID: L
> Mex-Subject: S`)
	p.request.body.Write(file.Bytes())
	p.runSteps(t, `
< 202
> POST //sandbox/v1/clock
| {"advance":"PT1S"}
< 200
> GET //messageexchange/X26ABC1/inbox
> Authorization: mailbox X26ABC1
$ reply messages.0
> GET //messageexchange/X26ABC1/inbox/{reply}
> Authorization: mailbox X26ABC1
< 200`)
	if string(p.body) != preferences.InvalidReply {
		t.Errorf("%q", p.body)
	}
}
