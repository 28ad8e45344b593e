package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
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
			p := newTestProgram()
			p.environ = []string{"VERTEBRA_AUDIT_LOCAL=2h"}
			flags := serveCommand(&p.program).Flags()
			if err := flags.Parse([]string{"--config", file, "--copy-rate", "8", "--public-url", "https://a.example"}); err != nil {
				t.Fatal(err)
			}
			again := p.settingsReader(flags)
			s, err := p.nodeSettings(flags, false)
			if err != nil {
				t.Fatal(err)
			}
			s.readAgain = again
			var adopted []time.Duration
			r := &reloader{now: s, log: slog.New(slog.DiscardHandler), node: &runningNode{applySettings: func(s settings) { adopted = append(adopted, s.AuditRetention) }}}
			write(c.file)
			got := r.reload("test")
			if !slices.Equal(got.Changed, c.changed) || !slices.Equal(got.Restart, c.restart) || !slices.EqualFunc(got.Errors, c.bad, strings.Contains) {
				t.Errorf("%+v", got)
			}
			if got = r.reload("test"); got.Changed != nil || !slices.Equal(got.Restart, c.restart) {
				t.Errorf("the second time: %+v", got)
			}
			if len(adopted) != min(len(c.changed), 1) || len(adopted) > 0 && adopted[0] != r.now.AuditRetention {
				t.Errorf("the node was given %v", adopted)
			}
		})
	}
}

// Both the reload command and SIGHUP change a running node's log level.
func TestReloadOfAProcess(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.yaml")
	write := func(text string) {
		if err := os.WriteFile(file, []byte("node-id: n1\ndc: leeds\nshards: 1\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("log-level: error")
	node := startProcess(t, builtBinary(t), "serve", "--config", file, "--data", t.TempDir())
	reload := func(want int, says string) {
		t.Helper()
		p := newTestProgram()
		if status := p.run(t.Context(), []string{"cluster", "reload", "--admin", node.admin}); status != want || !strings.Contains(p.out.String()+p.err.String(), says) {
			t.Fatalf("status %d: %s%s", status, p.out.String(), p.err.String())
		}
	}
	reload(0, "n1: no setting has changed")
	write("log-level: loud")
	reload(1, "n1: settings stay as they were: --log-level")
	if strings.Contains(node.log.String(), "level=INFO") {
		t.Fatal(node.log.String())
	}
	write("log-level: info\ncopy-rate: 4\nread-leases: true")
	reload(0, "n1: copy-rate: 32 -> 4\nn1: log-level: error -> info\nn1: waits for a restart: read-leases\n")
	write("log-level: info\naudit-local: 1h")
	if err := node.command.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	awaitLong(t, "the signal is logged", func() bool { return strings.Contains(node.log.String(), `level=INFO msg="SIGHUP: reloaded`) })
	if !strings.Contains(node.log.String(), "audit-local: 24h0m0s -> 1h0m0s") {
		t.Error(node.log.String())
	}
}
