package system

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/registry"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/admincmd"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/loadcmd"
	"vertebra/lab/doctest"
)

// TestAccessCommands runs a sequence of access commands against a node in strict mode.
func TestAccessCommands(t *testing.T) {
	t.Parallel()
	node, dir := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--access", "strict"), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "people"), []byte(restrictedPerson+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const signIn = " --key DIR/key --url BASE"
	for _, step := range []struct {
		command  string
		status   int
		wantText string // a pattern
	}{
		{"access permission behind-gateway RR8 --flag allow-all-pointer-types", 0, `^\{`},
		{"access org add A83008", 0, ``},
		{"access app my-system --scope vertebra:lod", cli.ExitUsage, `no scope "vertebra:lod"; the nearest: vertebra:load`},
		{"access app my-system --scope summary-care-record", cli.ExitUsage, `nearest: urn:nhsd:apim:app:level3:summary-care-record`},
		{"access app my-system --scope everything", cli.ExitUsage, `no scope "everything"`},
		{"access app my-system --organisation A83080", cli.ExitUsage, `nearest: A83008`},
		{"access show my-system", cli.ExitFailed, `no application "my-system"\n`},
		{"access app my-system --scope everything --organisation A83080 --force", 0, `"everything"`},
		{"access app my-system --organisation A83008 --scope vertebra:load,events:create:ward-round-1,deid:reidentify:d", 0, `^\{`},
		{"access app My-System", cli.ExitUsage, `nearest: my-system`},
		{"access app my-system2", 0, `^\{`},
		{"access permission my-sytsem A83008", cli.ExitUsage, `nearest: my-system`},
		{"access permission my-system a83008", cli.ExitUsage, `nearest: A83008`},
		{"access permission my-system A83008 --type 736253002", cli.ExitUsage, `nearest: http://snomed.info/sct\|736253002`},
		{"access permission my-system A83008 --flag allow-all-pointers", cli.ExitUsage, `nearest: allow-all-pointer-types`},
		{"access permission my-system A83008.001 --type http://snomed.info/sct|736253002", 0, `^\{`},
		{"access limit application my-sistem --spike 5", cli.ExitUsage, `nearest: my-system`},
		{"access limit application another --spike 5", 0, `warning: there is no application "another"`},
		{"access key new my-sistem DIR/key", cli.ExitFailed, `nearest: my-system`},
		{"access key new my-system DIR/key", 0, `its kid is [0-9a-f]{32}\n`},
		{"access key new my-system DIR/key", cli.ExitUsage, `cannot create the key file`},
		{"access key remove my-system old", 0, `warning: there is no key "old"`},
		{"access list", 0, `(?s)my-system +- +A83008 +1 +vertebra:load .*behind-gateway +RR8 +allow-all.*my-system +A83008.001 +http`},
		{"access token my-system" + signIn, 0, `^[\w-]+\n$`},
		{"access token my-system2" + signIn, cli.ExitFailed, `the application has no such key|public_key|public key`},
		{"access token my-system --key DIR/people", cli.ExitUsage, `no private RSA key`},
		{"access token my-system --key DIR/key --url http://vertebra.example", cli.ExitUsage, `use https`},
		{"load DIR/people --application my-system" + signIn, 0, `loaded 1 `},
		{"access remove my-sistem", cli.ExitFailed, `nearest: my-system`},
		{"access remove my-system", 0, `^$`},
		{"access remove behind-gateway", 0, `^$`},
		{"access list", 0, `^APPLICATION.*\nmy-system2 .*\n\nORGANISATION.*\nA83008 .*\n$`},
		{"load DIR/people --application my-system" + signIn, cli.ExitFailed, `no application has this API key`},
	} {
		p := newTestProgram("VERTEBRA_OPERATOR_ADMIN="+node.admin, "VERTEBRA_GRPC="+node.grpc)
		status := p.Run(t.Context(), strings.Fields(strings.NewReplacer("DIR", dir, "BASE", node.base()).Replace(step.command)))
		if output := p.err.String() + p.out.String(); status != step.status || !regexp.MustCompile(step.wantText).MatchString(output) {
			t.Errorf("%s: status %d, want %d and %s:\n%s", step.command, status, step.status, step.wantText, output)
		}
	}
}

// A load that outlasts its token continues with a new one.
func TestLoadSignsInAgain(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	start := strings.NewReader(strings.Repeat(strings.Repeat(" ", 1023)+"\n", 1024)) // a load reads ahead before it opens a stream
	input, feed := io.Pipe()
	signIns := 0
	signIn := func(context.Context) (string, error) {
		if signIns++; signIns == 2 {
			go func() { _, err := io.WriteString(feed, restrictedPerson+"\n"); feed.CloseWithError(err) }()
		}
		return "token1", nil
	}
	conn, _, err := (&loadcmd.Settings{GRPC: node.grpc}).Dial(adminapi.SignedStreams(signIn, time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	context.AfterFunc(ctx, func() { feed.Close() })
	if summary, err := load.Run(ctx, vertebrav1.NewLocatorClient(conn), io.MultiReader(start, input), load.Options{}); err != nil || summary.Loaded != 1 || summary.Reconnects == 0 {
		t.Errorf("%+v, %v", summary, err)
	}
}

// The commands accept every scope that the documentation mentions.
func TestDocumentedScopesAreKnown(t *testing.T) {
	pages := doctest.Pages(t)
	_, section, _ := strings.Cut(pages["../../docs/guides/authentication.md"], "\n## Scopes\n")
	section, _, _ = strings.Cut(section, "\n## ")
	listed := regexp.MustCompile("`([a-z]+:[^`]+|patient/[^`]+)`").FindAllStringSubmatch(section, -1)
	if len(listed) < 10 {
		t.Fatalf("only %d scopes are listed", len(listed))
	}
	for _, scope := range listed {
		pages["the list of scopes"] += "--scope " + strings.Replace(scope[1], ":API", ":cpis", 1) + "\n"
	}
	for page, text := range pages {
		for _, scope := range regexp.MustCompile(`--scope (\S+)`).FindAllStringSubmatch(text, -1) {
			typed := admincmd.NameArgs{Scopes: strings.Split(strings.Trim(scope[1], "`'"), ","), KnownScopes: api.KnownScopes()}
			if mistakes, _ := typed.Validate(registry.Registrations{}); mistakes != nil {
				t.Errorf("%s: %s", page, mistakes)
			}
		}
	}
}
