package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/cmd/vertebra/cli"
)

func TestManual(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	if p := newTestProgram(); p.Run(t.Context(), []string{"manual", dir}) != 0 {
		t.Fatal(p.err.String())
	}
	for page, wanted := range map[string][]string{
		"vertebra.1":                {".SH COMMANDS\n", ".BR vertebra\\-serve (1)\n"},
		"vertebra-load.1":           {".nf\n  vertebra load people.csv \\-\\-dry\\-run \\-\\-grpc 127.0.0.1:9090\n.fi", `\fB\-\-batch\fR \fIint\fR`, "(default 256)"},
		"vertebra-access-key-new.1": {`\fB\-\-admin\fR`, ".SH EXAMPLES\n", ".BR vertebra\\-access\\-key (1)\n"},
	} {
		text, err := os.ReadFile(filepath.Join(dir, page))
		for _, want := range wanted {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s has no %q (%v)", page, want, err)
			}
		}
	}
	if got, want := cli.Roff(".a\n'b \\n\n.c"), "\\&.a\n\\(aqb \\en\n\\&.c"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
