package deploy

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/lab/launch"
)

const (
	repository = "../.."
	// hangTimeout limits each wait. It is far longer than a busy machine needs, so it is not a performance limit.
	hangTimeout = 3 * time.Minute
	// inputVariable passes a path to a test that runs in its own namespaces.
	inputVariable = "ISOLATED_TEST_INPUT"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually polls try until it returns nil.
func eventually(t *testing.T, description string, try func() error) {
	t.Helper()
	eventuallyWithin(t, hangTimeout, description, try)
}

func eventuallyWithin(t *testing.T, timeout time.Duration, description string, try func() error) {
	t.Helper()
	deadline := time.Now().Add(timeout)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			t.Fatalf("still waiting until %s: %v", description, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// needTools skips the test unless all the programs are installed.
func needTools(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%s is not installed; see docs/development/testing.md", name)
		}
	}
}

// run runs a command that must succeed, and returns its standard output.
func run(t *testing.T, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// process is a command that runs in the background.
type process struct {
	*launch.Process
	log string
}

// start starts a command in an empty directory. It is killed when the test ends, and its last lines are printed if the
// test has failed.
func start(t *testing.T, name string, args ...string) *process {
	t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = t.TempDir()
	log := filepath.Join(cmd.Dir, "log")
	started, err := launch.StartLogged(cmd, log)
	check(t, err)
	p := &process{started, log}
	t.Cleanup(func() {
		p.Kill()
		lines := strings.Split(p.output(), "\n")
		if t.Failed() {
			t.Logf("output of %s:\n%s", name, strings.Join(lines[max(0, len(lines)-60):], "\n"))
		}
	})
	return p
}

func (p *process) output() string {
	text, _ := os.ReadFile(p.log) // start has created it
	return string(text)
}

// wait waits for the process to exit with status 0.
func (p *process) wait(t *testing.T) {
	t.Helper()
	if err := p.AwaitExit(hangTimeout); err != nil {
		t.Fatalf("%s: %v", p.Args(), err)
	}
	check(t, p.Err())
}

// await is like eventually, but fails at once if the process exits.
func (p *process) await(t *testing.T, description string, try func() error) {
	t.Helper()
	eventually(t, description, func() error {
		if !p.Running() {
			t.Fatalf("the process exited before %s: %v", description, p.Err())
		}
		return try()
	})
}

// isolate calls prepare, and then runs the test again as the first process of new network, mount and process
// namespaces. There it calls body with the result of prepare. body has an empty /run and no route to any other network,
// and the kernel removes its processes, mounts and interfaces when it ends.
func isolate(t *testing.T, prepare func() string, body func(input string)) {
	if input := os.Getenv(inputVariable); input != "" && os.Getpid() == 1 {
		run(t, "mount", "--no-mtab", "-t", "tmpfs", "tmpfs", "/run")
		run(t, "ip", "link", "set", "lo", "up")
		body(input)
		return
	}
	needTools(t, "unshare", "mount", "ip")
	unshare := func(args ...string) *exec.Cmd {
		return exec.Command("unshare", append([]string{"--net", "--pid", "--mount-proc", "--kill-child"}, args...)...)
	}
	if out, err := unshare("true").CombinedOutput(); err != nil {
		t.Skipf("namespaces are not available; this test needs root on Linux: %s", out)
	}
	var timeout time.Duration // the inner test must time out first, so that its output is printed
	if deadline, ok := t.Deadline(); ok {
		timeout = time.Until(deadline) * 9 / 10
	}
	cmd := unshare(os.Args[0], "-test.v", "-test.timeout="+timeout.String(), "-test.run=^"+t.Name()+"$")
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			cmd.Args = append(cmd.Args, "-"+f.Name+"="+f.Value.String())
		}
	})
	cmd.Env = append(os.Environ(), inputVariable+"="+prepare())
	out, err := cmd.CombinedOutput()
	t.Logf("in the namespaces:\n%s", out)
	check(t, err)
	if bytes.Contains(out, []byte("--- SKIP")) {
		t.SkipNow()
	}
}

// needKernel skips the test if a command that tries a feature of the kernel fails.
func needKernel(t *testing.T, feature string, args ...string) {
	t.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		t.Skipf("%s are not available: %s", feature, out)
	}
}
