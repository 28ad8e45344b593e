package launch

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"vertebra/lab/testenv"
)

// startShell runs a script whose input never ends, and waits for its first output. It returns the path of the log.
func startShell(t *testing.T, script string) (*Process, string) {
	t.Helper()
	cmd, log := exec.Command("sh", "-c", script), filepath.Join(t.TempDir(), "log")
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	p, err := StartLogged(cmd, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	testenv.Eventually(t, "the script has written output", func() bool {
		output, _ := os.ReadFile(log)
		return len(output) > 0
	})
	return p, log
}

func TestExitStatusAndOutput(t *testing.T) {
	p, log := startShell(t, "echo out; echo err >&2; exit 3")
	if err := p.AwaitExit(testenv.HangTimeout); err != nil {
		t.Fatal(err)
	}
	if p.Running() || p.ExitCode() != 3 || p.Err() == nil {
		t.Errorf("running %v, status %d, error %v; want an exit with status 3", p.Running(), p.ExitCode(), p.Err())
	}
	if output, err := os.ReadFile(log); string(output) != "out\nerr\n" {
		t.Errorf("the log is %q, %v", output, err)
	}
	if err := p.Stop(testenv.HangTimeout); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("Stop after the exit returned %v", err)
	}
}

func TestStop(t *testing.T) {
	for _, test := range []struct {
		name, script string
		timeout      time.Duration
		want         error
		signal       syscall.Signal
	}{
		{"exits on SIGTERM", "echo; read line", testenv.HangTimeout, nil, syscall.SIGTERM},
		{"ignores SIGTERM", "trap '' TERM; echo; read line", time.Millisecond, ErrTimeout, syscall.SIGKILL},
	} {
		t.Run(test.name, func(t *testing.T) {
			p, _ := startShell(t, test.script)
			if err := p.Stop(test.timeout); !errors.Is(err, test.want) {
				t.Errorf("Stop returned %v, want %v", err, test.want)
			}
			var exit *exec.ExitError
			if !errors.As(p.Err(), &exit) || exit.Sys().(syscall.WaitStatus).Signal() != test.signal {
				t.Errorf("the process ended with %v, want %v", p.Err(), test.signal)
			}
		})
	}
}

func TestPausedProcessRunsUntilKilled(t *testing.T) {
	p, _ := startShell(t, "echo; read line")
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if err := p.AwaitExit(time.Millisecond); !errors.Is(err, ErrTimeout) {
		t.Errorf("AwaitExit returned %v", err)
	}
	if !p.Running() || p.ExitCode() != -1 || p.Err() != nil {
		t.Errorf("running %v, status %d, error %v; want a running process", p.Running(), p.ExitCode(), p.Err())
	}
	p.Kill()
	if p.Running() {
		t.Error("Kill returned before the process exited")
	}
}

func TestStartErrors(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing", "file")
	if _, err := Start(exec.Command(missing)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing program: %v", err)
	}
	if _, err := StartLogged(exec.Command("true"), missing); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing log directory: %v", err)
	}
}

func TestReady(t *testing.T) {
	const disconnect = 0
	for status, want := range map[int]bool{http.StatusOK: true, http.StatusServiceUnavailable: false, disconnect: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/readyz" || !r.Close {
				t.Errorf("a request for %s, which closes its connection: %v", r.URL.Path, r.Close)
			}
			if status == disconnect {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
		}))
		if got := Ready(t.Context(), server.URL); got != want {
			t.Errorf("status %d: Ready returned %v", status, got)
		}
		server.Close()
	}
}
