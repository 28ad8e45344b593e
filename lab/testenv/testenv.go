package testenv

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

const (
	longVariable     = "VERTEBRA_LONG_TESTS"
	externalVariable = "VERTEBRA_EXTERNAL"
)

// Long reports whether campaigns run at full size. It is false under go test -short.
func Long() bool {
	on, _ := strconv.ParseBool(os.Getenv(longVariable))
	return on && !testing.Short()
}

// RequireLong skips a campaign unless campaigns run at full size. Use it only if a smaller test of the same kind runs
// by default.
func RequireLong(t testing.TB) {
	t.Helper()
	if !Long() {
		t.Skipf("a long campaign; set %s=1 to run it", longVariable)
	}
}

// SkipByDefault skips a slow test unless VERTEBRA_LONG_TESTS is set. Unlike RequireLong it ignores -short, so CI also
// runs the test under the race detector.
func SkipByDefault(t testing.TB) {
	t.Helper()
	if on, _ := strconv.ParseBool(os.Getenv(longVariable)); !on {
		t.Skipf("a slow test; set %s=1 to run it", longVariable)
	}
}

// SkipIfShort skips a test under -short, which is how the race detector is run. Use it for a costly test whose
// concurrent code other tests also reach.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too costly for -short")
	}
}

// Size returns full if campaigns run at full size, and small otherwise.
func Size[T any](small, full T) T {
	if Long() {
		return full
	}
	return small
}

// External returns the path of a file or directory below the directory that VERTEBRA_EXTERNAL names. It skips the test
// if the variable is not set. It fails the test if the path does not exist, so that a mistyped setting is noticed.
func External(t testing.TB, elem ...string) string {
	t.Helper()
	root := os.Getenv(externalVariable)
	if root == "" {
		t.Skipf("%s is not set; this test needs %s below it", externalVariable, filepath.Join(elem...))
	}
	if !filepath.IsAbs(root) {
		t.Fatalf("%s must be an absolute path, because each package's tests run in their own directory", externalVariable)
	}
	path := filepath.Join(root, filepath.Join(elem...))
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%s: %v", externalVariable, err)
	}
	return path
}
