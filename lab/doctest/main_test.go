package doctest

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"vertebra/lab/freeport"
	"vertebra/lab/launch"
	"vertebra/lab/testenv"
)

// built is the program that the examples run.
var built testenv.Binary

func TestMain(m *testing.M) {
	testenv.SetParallel(4)
	defer built.Remove()
	testenv.Suite{M: m}.Run()
}

// devProcess holds the addresses of a running vertebra dev.
type devProcess struct{ http, admin string }

// startDev runs the program at the given addresses until the test ends, and waits until it is ready.
func startDev(t *testing.T, http, grpc, admin string, arguments ...string) *devProcess {
	t.Helper()
	var output bytes.Buffer // read only after the process has exited
	cmd := exec.Command(built.Path(t), append(arguments, "--http", http, "--grpc", grpc, "--admin", admin)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
	cmd.Stdout, cmd.Stderr = &output, &output
	process, err := launch.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	testenv.Eventually(t, "the sandbox is ready", func() bool {
		if !process.Running() {
			t.Fatalf("the process exited: %v\n%s", process.Err(), output.String())
		}
		return launch.Ready(t.Context(), "http://"+http)
	})
	return &devProcess{http: http, admin: admin}
}

// freeAddresses reserves consecutive loopback ports until the test ends.
func freeAddresses(t *testing.T, count int) []string {
	t.Helper()
	row, err := freeport.Reserve(count)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = row.Close() })
	return row.Addresses()
}
