package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// Binary provides the vertebra program to the tests of one package. The zero value is ready to use, and parallel tests
// may call Path. The package's TestMain calls Remove.
type Binary struct {
	once sync.Once
	dir  string
	err  error
}

// Path returns the path of the program, and builds it on the first call. It skips the test under go test -short, which
// is how the race detector is run: the program is built without the detector, so the test would check nothing new.
func (b *Binary) Path(t testing.TB) string {
	t.Helper()
	if testing.Short() {
		t.Skip("tests of real processes do not run with -short")
	}
	b.once.Do(func() { b.err = b.build() })
	if b.err != nil {
		t.Fatal(b.err)
	}
	return filepath.Join(b.dir, "vertebra")
}

// build copies the program to a temporary directory. Unlike go build, go run omits the debug information and keeps the
// linked program in the build cache, so other packages and later runs do not link it again.
func (b *Binary) build() (err error) {
	if err := DependOn("vertebra/cmd/vertebra"); err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp("", "vertebra-test"); err != nil {
		return err
	}
	if out, err := exec.Command("go", "run", "-exec", "cp", "vertebra/cmd/vertebra", b.dir).CombinedOutput(); err != nil {
		return fmt.Errorf("build vertebra: %w\n%s", err, out)
	}
	return nil
}

// Remove deletes the program, if it was built.
func (b *Binary) Remove() {
	if b.dir != "" {
		_ = os.RemoveAll(b.dir)
	}
}
