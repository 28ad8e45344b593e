package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/clustercmd"
	"vertebra/cmd/vertebra/cmdtest"
)

func TestSystemdLearnsReadiness(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	if NewSystemd([]string{"RUNTIME_DIRECTORY=/run/other"}, log) != nil {
		t.Error("a unit without Type=notify is notified")
	}
	synctest.Test(t, func(t *testing.T) {
		starting, full := errors.New("starting"), errors.Join(errors.New("disk full"), errors.New("READY=1"))
		script, finished := []error{starting, starting, nil, nil, nil, full, full}, make(chan struct{})
		var states []string
		s := &Systemd{log: log, notify: func(state string) error {
			states = append(states, state)
			if len(states) == 2 {
				return errors.New("the queue is full")
			}
			return nil
		}}
		go s.report(t.Context(), func() (err error) {
			err, script = script[0], script[1:]
			if len(script) == 0 {
				close(finished)
			}
			return err
		})
		<-finished
		synctest.Wait()
		const ready = "READY=1\nSTATUS=ready"
		want := []string{"STATUS=not ready: starting", ready, ready, "STATUS=not ready: disk full; READY=1"}
		if !slices.Equal(states, want) {
			t.Errorf("got %q, want %q", states, want)
		}
	})
}

func TestReloadThroughSocketReportsFailures(t *testing.T) {
	dir, err := os.MkdirTemp("", "run") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	var keysAreBad atomic.Bool
	log := slog.New(slog.DiscardHandler)
	reloader := &Reloader{Log: log, Now: Settings{NodeID: "n1"}, Node: &Running{Reload: func() error {
		if keysAreBad.Load() {
			return errors.New("no such key")
		}
		return nil
	}}}
	NewSystemd([]string{"NOTIFY_SOCKET=@unused", "RUNTIME_DIRECTORY=" + dir}, log).serveReloads(t.Context(), reloader)
	for _, c := range []struct {
		socket     string
		keysAreBad bool
		status     int
		want       string
	}{
		{reloadSocketName, false, 0, "n1: no setting has changed"},
		{reloadSocketName, true, cli.ExitFailed, "keys stay as they were: no such key"},
		{"missing", false, cli.ExitFailed, "missing"},
	} {
		keysAreBad.Store(c.keysAreBad)
		var out cmdtest.LockedBuffer
		p := &cli.Program{Stdout: &out, Stderr: &out}
		cmd := clustercmd.Command(p)
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		status := p.Execute(t.Context(), cmd, []string{"reload", "--socket", filepath.Join(dir, c.socket)})
		if status != c.status || !strings.Contains(out.String(), c.want) {
			t.Errorf("%+v: status %d, output %q", c, status, out.String())
		}
	}
}
