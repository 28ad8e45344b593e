package node_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
)

func TestReloadSortsSettings(t *testing.T) {
	t.Parallel()
	const start = "node-id: n1\ndc: leeds\ndata: d\njoin: [127.0.0.1:1]\n"
	for name, c := range map[string]struct {
		file                  string
		changed, restart, bad []string
	}{
		"nothing":          {file: start + "log-level: warn"},
		"a line taken out": {file: start, changed: []string{"log-level: warn -> info"}},
		"both kinds": {file: start + "log-level: debug\naudit-retention: 48h\nelection-timeout: 2s",
			changed: []string{"audit-retention: 70080h0m0s -> 48h0m0s", "log-level: warn -> debug"}, restart: []string{"election-timeout"}},
		"a flag wins":     {file: start + "log-level: warn\ncopy-rate: 99\npublic-url: [https://other.example]"},
		"a variable wins": {file: start + "log-level: warn\naudit-local: 5h"},
		"one is wrong":    {file: start + "log-level: debug\naudit-retention: 1s", bad: []string{"--audit-retention"}},
		"a misspelt key":  {file: start + "log-levl: debug", bad: []string{"log-levl"}},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "node.yaml")
			write := func(text string) {
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write(start + "log-level: warn")
			p := newSettingsProgram()
			p.Environ = []string{"VERTEBRA_AUDIT_LOCAL=2h"}
			flags := servecmd.ServeCommand(&p.Runner).Flags()
			if err := flags.Parse([]string{"--config", file, "--copy-rate", "8", "--public-url", "https://a.example"}); err != nil {
				t.Fatal(err)
			}
			again := servecmd.SettingsReader(&p.Runner, flags)
			s, err := servecmd.NodeSettings(&p.Runner, flags, false)
			if err != nil {
				t.Fatal(err)
			}
			s.ReadAgain = again
			var adopted []time.Duration
			r := &node.Reloader{Now: s, Log: slog.New(slog.DiscardHandler), Node: &node.Running{ApplySettings: func(s node.Settings) { adopted = append(adopted, s.AuditRetention) }}}
			write(c.file)
			got := r.Reload("test")
			if !slices.Equal(got.Changed, c.changed) || !slices.Equal(got.Restart, c.restart) || !slices.EqualFunc(got.Errors, c.bad, strings.Contains) {
				t.Errorf("%+v", got)
			}
			if got = r.Reload("test"); got.Changed != nil || !slices.Equal(got.Restart, c.restart) {
				t.Errorf("the second time: %+v", got)
			}
			if len(adopted) != min(len(c.changed), 1) || len(adopted) > 0 && adopted[0] != r.Now.AuditRetention {
				t.Errorf("the node was given %v", adopted)
			}
		})
	}
}
