package deploy

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	version "vertebra/api/server/release"
)

// TestInstall installs the last commit outside the checkout, with the runbook's commands. The shipped build does not
// depend on its path, so it finds the compiled packages in Go's cache.
func TestInstall(t *testing.T) {
	needTools(t, "git")
	t.Run("Debian", func(t *testing.T) {
		needTools(t, "dpkg", "chroot", "useradd")
		isolate(t, func() string {
			dir := t.TempDir()
			run(t, cloneRepository(t)+"/docs/deploy/debian/build", dir)
			return strings.TrimSpace(run(t, "find", dir, "-name", "*.deb"))
		}, func(file string) { readFromPackage(t, file) })
	})
	t.Run("clone", func(t *testing.T) {
		clone, bin := cloneRepository(t), t.TempDir()
		run(t, "env", "GOBIN="+bin, clone+"/docs/deploy/shipped", "go", "install", "-C", clone, "./cmd/vertebra")
		check(t, os.RemoveAll(clone)) // the program must need nothing from its source
		checkVersion(t, run(t, bin+"/vertebra", "version"))
		readFromSandbox(t, bin+"/vertebra")
	})
}

// cloneRepository returns a new clone of the last commit.
func cloneRepository(t *testing.T) string {
	origin, err := filepath.Abs(repository)
	check(t, err)
	clone := t.TempDir()
	run(t, "git", "clone", "--quiet", "--depth=1", "file://"+origin, clone)
	return clone
}

// checkVersion checks that the output of `vertebra version` has this release, a commit and the shipped kind of build.
// It returns the commit.
func checkVersion(t *testing.T, printed string) string {
	t.Helper()
	commit := firstMatch(`^vertebra `+regexp.QuoteMeta(version.Tag)+` ([0-9a-f]{12}) `, printed)
	if commit == "" {
		t.Errorf("the version is %q, want %s and a commit", printed, version.Tag)
	}
	kind := "no cgo"
	if run(t, repository+"/docs/deploy/shipped", "go", "env", "CGO_ENABLED") == "1\n" {
		kind = "cgo, static"
	}
	if runtime.GOOS == "linux" && !strings.Contains(printed, "\nbuild: "+kind+"\n") {
		t.Errorf("the version is %q, want the build %q", printed, kind)
	}
	return commit
}

// checkNotices checks that a text has the terms of Vertebra, of a module and of the C library.
func checkNotices(t *testing.T, text string) {
	t.Helper()
	for _, want := range []string{"MIT License", "github.com/hashicorp/raft", "GNU LESSER GENERAL PUBLIC LICENSE"} {
		if !strings.Contains(text, want) {
			t.Errorf("the notices lack %q", want)
		}
	}
}

// firstMatch returns the first group of a pattern's first match, or "".
func firstMatch(pattern, text string) string {
	if match := regexp.MustCompile(pattern).FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}

// readAndStop reads a patient from a node, and then stops the node.
func readAndStop(t *testing.T, node *process, url, token, family string) {
	node.await(t, "the patient is returned", func() error {
		_, record, err := send(plainClient(), http.MethodGet, url, "", "Authorization: Bearer "+token)
		if err == nil && !strings.Contains(record, `"family":"`+family+`"`) {
			t.Errorf("got %s, want the family name %s", record, family)
		}
		return err
	})
	check(t, node.Signal(syscall.SIGTERM))
	node.wait(t)
}

// readFromSandbox follows the start of the tutorial.
func readFromSandbox(t *testing.T, program string) {
	node := start(t, "the sandbox", program, "dev", "--http=127.0.0.1:0", "--grpc=127.0.0.1:0", "--admin=127.0.0.1:0")
	var base, issued string
	node.await(t, "the sandbox issues a token", func() (err error) {
		if base = firstMatch(`FHIR +(http://[^/]+)/`, node.output()); base == "" {
			return errors.New("it has not printed its address")
		}
		_, issued, err = send(plainClient(), http.MethodPost, base+"/sandbox/v1/token", `{"persona":"user:clinician"}`)
		return err
	})
	readAndStop(t, node, base+patientsPath+"9993997404", firstMatch(`"access_token": ?"([^"]+)"`, issued), "Kenworth")
}

// readFromPackage installs the package in a disposable overlay of the machine's root directory. It starts the node with
// the user and the command of the packaged systemd unit, and then follows the runbook to load and read a patient.
func readFromPackage(t *testing.T, file string) {
	const root, base = "/run/system", "http://127.0.0.1:8080"
	run(t, "install", "-d", root, "/run/changes", "/run/scratch")
	needKernel(t, "overlay mounts",
		"mount", "-t", "overlay", "-o", "lowerdir=/,upperdir=/run/changes,workdir=/run/scratch", "overlay", root)
	run(t, "mount", "-t", "proc", "proc", root+"/proc")
	run(t, "mount", "-t", "tmpfs", "tmpfs", root+"/run") // hides systemd from the package's scripts
	inside := func(command string) string {
		return run(t, slices.Concat([]string{"chroot", root}, strings.Fields(command))...)
	}
	t.Setenv("TMPDIR", "/run")
	run(t, "cp", file, root+"/run/vertebra.deb")
	// Triggers would rebuild the index of all manual pages. Only systemd uses procps.
	inside("dpkg --install --no-triggers --ignore-depends=procps /run/vertebra.deb")
	want := strings.ReplaceAll(version.Number, "-", "~")
	if got := inside("dpkg-query --show vertebra"); !strings.Contains(got, "\t"+want+"+") {
		t.Errorf("the package is %q, want release %s", got, want)
	}
	checkNotices(t, inside("cat /usr/share/doc/vertebra/copyright"))
	build := version.Number + "+" + checkVersion(t, inside("/usr/bin/vertebra version"))

	unit := inside("cat /usr/lib/systemd/system/vertebra.service")
	command := []string{"chroot", "--userspec=" + firstMatch(`\nUser=(.*)`, unit), root}
	node := start(t, "the node", append(command, strings.Fields(firstMatch(`\nExecStart=(.*)`, unit))...)...)
	node.await(t, "the node is ready", func() error {
		_, _, err := send(plainClient(), http.MethodGet, base+"/readyz", "")
		return err
	})
	if nodes := inside("/usr/bin/vertebra cluster nodes"); !strings.Contains(nodes, build) {
		t.Errorf("the node does not report the version %s:\n%s", build, nodes)
	}

	number := writePatients(t, root+"/run/patients.ndjson", 1)[0]
	inside("/usr/bin/vertebra access app test --scope vertebra:load,urn:nhsd:apim:app:level3:personal-demographics-service")
	inside("/usr/bin/vertebra access key new test /run/test.key")
	inside("/usr/bin/vertebra load /run/patients.ndjson --application test --key /run/test.key")
	token := strings.TrimSpace(inside("/usr/bin/vertebra access token test --key /run/test.key"))
	readAndStop(t, node, base+patientsPath+number, token, "Achterberg")

	inside("dpkg --purge --no-triggers vertebra")
	if inside("find /var/lib/vertebra -type f -user vertebra") == "" {
		t.Error("the node's data did not survive a purge")
	}
}
