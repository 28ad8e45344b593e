package system

import (
	"bufio"
	"context"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/freeport"
	"vertebra/lab/testenv"
)

// built is the program that tests run as a real process.
var built testenv.Binary

// builtBinary returns the path of the program.
func builtBinary(t *testing.T) string {
	t.Helper()
	return built.Path(t)
}

// process is a running vertebra. Its addresses are chosen before it starts.
type process struct {
	t                 *testing.T
	command           *exec.Cmd
	http, grpc, admin string
	temp              string
	out, log          cmdtest.LockedBuffer
	done              chan struct{}
	err               error
}

// startProcess runs a subcommand on free loopback ports with its own temporary directory, and waits until it is ready.
func startProcess(t *testing.T, binary string, arguments ...string) *process {
	t.Helper()
	ports := freeAddresses(t, 3)
	return startAt(t, binary, ports[0], ports[1], ports[2], arguments...)
}

// startAt is startProcess on ports of the caller's choice.
func startAt(t *testing.T, binary, http, grpc, admin string, arguments ...string) *process {
	t.Helper()
	p := &process{t: t, http: http, grpc: grpc, admin: admin, temp: t.TempDir(), done: make(chan struct{})}
	arguments = append(arguments, "--http", p.http, "--grpc", p.grpc, "--admin", p.admin)
	p.command = exec.Command(binary, arguments...)
	p.command.Env = append(os.Environ(), "TMPDIR="+p.temp)
	if arguments[0] == "dev" { // tests search the log for leaks, and print it when they fail
		p.command.Env = append(p.command.Env, "VERTEBRA_LOG_LEVEL=info")
	}
	p.command.Stdout, p.command.Stderr = &p.out, &p.log
	if err := p.command.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { p.err = p.command.Wait(); close(p.done) }()
	t.Cleanup(p.kill)
	p.waitReady()
	return p
}

// kill sends SIGKILL, unless the process has exited, and waits for it.
func (p *process) kill() {
	_ = p.command.Process.Kill()
	<-p.done
}

// stop sends SIGTERM and returns how long the process took to exit, and its exit error.
func (p *process) stop() (time.Duration, error) {
	began := time.Now()
	if err := p.command.Process.Signal(syscall.SIGTERM); err != nil {
		return 0, err
	}
	p.awaitExit()
	return time.Since(began), p.err
}

// awaitExit waits until the process has exited, and fails the test if it hangs.
func (p *process) awaitExit() {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(testenv.HangTimeout):
		p.t.Fatalf("the process does not exit:\n%s", p.log.String())
	}
}

func (p *process) base() string { return "http://" + p.http }

// waitReady waits until /readyz returns 200, and fails the test if the process exits first.
func (p *process) waitReady() {
	p.t.Helper()
	ready := false
	defer func() {
		if !ready {
			p.t.Log(p.log.String())
		}
	}()
	testenv.Eventually(p.t, "the process is ready", func() bool {
		p.checkRunning()
		ready = isReady(p.t.Context(), p.base())
		return ready
	})
}

// checkRunning fails the test if the process has exited.
func (p *process) checkRunning() {
	p.t.Helper()
	select {
	case <-p.done:
		p.t.Fatalf("the process exited: %v\n%s", p.err, p.log.String())
	default:
	}
}

func isReady(ctx context.Context, base string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/readyz", nil)
	if err != nil {
		return false
	}
	response, err := plainClient.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// plainClient keeps no connection, so that none outlives a killed process.
var plainClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 30 * time.Second}

// freeAddresses reserves consecutive loopback ports for the duration of the test.
func freeAddresses(t *testing.T, count int) []string {
	t.Helper()
	row, err := freeport.Reserve(count)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = row.Close() })
	return row.Addresses()
}

// printedCommands returns the curl commands in the output of dev.
func printedCommands(out string) []string {
	var lines []string
	scanner := bufio.NewScanner(strings.NewReader(out))
	for scanner.Scan() {
		if strings.HasPrefix(scanner.Text(), "curl ") {
			lines = append(lines, scanner.Text())
		}
	}
	return lines
}

// awaitLong waits until the condition holds.
func awaitLong(t *testing.T, what string, holds func() bool) {
	t.Helper()
	testenv.Eventually(t, what, holds)
}
