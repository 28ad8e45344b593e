package system

import (
	"bufio"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/freeport"
	"vertebra/lab/launch"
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
	*launch.Process
	t                 *testing.T
	http, grpc, admin string
	temp              string
	out, log          cmdtest.LockedBuffer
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
	p := &process{t: t, http: http, grpc: grpc, admin: admin, temp: t.TempDir()}
	arguments = append(arguments, "--http", p.http, "--grpc", p.grpc, "--admin", p.admin)
	cmd := exec.Command(binary, arguments...)
	cmd.Env = append(os.Environ(), "TMPDIR="+p.temp)
	if arguments[0] == "dev" { // tests search the log for leaks, and print it when they fail
		cmd.Env = append(cmd.Env, "VERTEBRA_LOG_LEVEL=info")
	}
	p.launch(cmd)
	p.waitReady()
	return p
}

// launch starts the process without waiting for it, and kills it when the test ends. The log goes to p.log unless the
// command has another destination for it.
func (p *process) launch(cmd *exec.Cmd) {
	p.t.Helper()
	cmd.Stdout = &p.out
	if cmd.Stderr == nil {
		cmd.Stderr = &p.log
	}
	var err error
	if p.Process, err = launch.Start(cmd); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(p.Kill)
}

// stop sends SIGTERM and returns how long the process took to exit, and its exit error.
func (p *process) stop() (time.Duration, error) {
	began := time.Now()
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return 0, err
	}
	p.awaitExit()
	return time.Since(began), p.Err()
}

// awaitExit waits until the process has exited, and fails the test if it hangs.
func (p *process) awaitExit() {
	p.t.Helper()
	if err := p.AwaitExit(testenv.HangTimeout); err != nil {
		p.t.Fatalf("%v:\n%s", err, p.log.String())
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
		ready = launch.Ready(p.t.Context(), p.base())
		return ready
	})
}

// checkRunning fails the test if the process has exited.
func (p *process) checkRunning() {
	p.t.Helper()
	if !p.Running() {
		p.t.Fatalf("the process exited: %v\n%s", p.Err(), p.log.String())
	}
}

// plainClient keeps no connection, so that none outlives a killed process.
var plainClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testenv.HangTimeout}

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
