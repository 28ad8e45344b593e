package doctest

import (
	"context"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"vertebra/api/framework/access"
)

// examplePattern matches a shell block and the text block with its output, if one follows.
var examplePattern = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:```text\n(.*?)```)?")

// noticePattern matches lines that the pages omit: bash's notice that a background job was killed, and the progress
// that a load prints on a slow machine.
var noticePattern = regexp.MustCompile(`(?m)^(bash: line \d+: +\d+ Killed|people\.ndjson: \d).*\n`)

// shellExample is a block of commands in the manual.
type shellExample struct {
	commands string
	output   string // the exact output, in which "…" matches any text without spaces
}

// shellExamples returns the examples of a page in order.
func shellExamples(page string) (examples []shellExample) {
	for _, match := range examplePattern.FindAllStringSubmatch(page, -1) {
		examples = append(examples, shellExample{commands: match[1], output: match[2]})
	}
	return examples
}

// sectionExamples returns the examples under a heading of a page in docs, and fails the test if there are none.
func sectionExamples(t *testing.T, page, heading string) []shellExample {
	t.Helper()
	_, section, _ := strings.Cut(Pages(t)["../../docs/"+page], "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	examples := shellExamples(section)
	if len(examples) == 0 {
		t.Fatalf("%s has no examples under %q", page, heading)
	}
	return examples
}

// startExampleSandbox starts a sandbox for the manual's examples, or skips the test if a tool that they use is missing.
func startExampleSandbox(t *testing.T) *devProcess {
	t.Helper()
	requireExampleTools(t)
	ports := freeAddresses(t, 3)
	return startDev(t, ports[0], ports[1], ports[2], "dev", "--patients", "10")
}

// requireExampleTools skips the test if a tool that the manual's examples use is missing.
func requireExampleTools(t *testing.T) {
	t.Helper()
	for _, tool := range []string{"bash", "curl", "jq", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the examples need %s, which is not installed", tool)
		}
	}
}

// runShellExamples runs the examples in one shell against the sandbox, and checks the output of each.
func runShellExamples(t *testing.T, sandbox *devProcess, examples []shellExample) {
	t.Helper()
	runInShell(t, strings.NewReplacer("127.0.0.1:8080", sandbox.http), sandbox.admin, examples)
}

// runInShell runs the examples in one shell with other addresses, and checks the output of each. Commands use admin
// unless they name an admin port. Any process that the examples leave running is killed.
func runInShell(t *testing.T, addresses *strings.Replacer, admin string, examples []shellExample) {
	t.Helper()
	const end = "end of an example\n"
	script := "set -eu\n"
	for _, example := range examples {
		script += addresses.Replace(example.commands) + "echo " + end
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", script)
	shell.Dir, shell.WaitDelay = t.TempDir(), time.Second
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	path := filepath.Dir(built.Path(t)) + string(filepath.ListSeparator) + os.Getenv("PATH")
	shell.Env = append(os.Environ(), "PATH="+path, "VERTEBRA_OPERATOR_ADMIN="+admin, "no_proxy=*")
	out, err := shell.CombinedOutput()
	if shell.Process != nil {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // the group is usually empty
	}
	if err != nil {
		t.Errorf("the shell failed: %v", err)
	}
	printed := strings.Split(noticePattern.ReplaceAllString(string(out), ""), end)
	for i, example := range examples[:min(len(examples), len(printed))] {
		want := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(example.output), "…", `\S+`) + "$")
		if !want.MatchString(printed[i]) {
			t.Errorf("%sprints\n%sbut the page says\n%s", example.commands, printed[i], example.output)
		}
	}
}

// TestFirstHour runs what a new user pastes: the README, the tutorial and the runbook's trial.
func TestFirstHour(t *testing.T) {
	t.Parallel()
	requireExampleTools(t)
	oneNode, cluster, found := strings.Cut(Pages(t)["../../docs/tutorial.md"], "\n## 13. Run a cluster\n")
	if !found {
		t.Fatal("the tutorial has no cluster")
	}
	t.Run("sandbox", func(t *testing.T) { followSandboxTasks(t, oneNode) })
	t.Run("cluster", func(t *testing.T) { followClusterTasks(t, cluster) })
	t.Run("trial", followTrial)
}

// followSandboxTasks opens the manual, and runs the README's examples and the given part of the tutorial.
func followSandboxTasks(t *testing.T, tasks string) {
	examples := shellExamples(tasks)
	if len(examples) <= 10 {
		t.Fatalf("only %d examples", len(examples))
	}
	for i, example := range examples {
		// An audit entry appears after about a second. A reader takes longer than that to get here, but the test does not.
		if strings.Contains(example.commands, "/access-record/") {
			examples[i].commands = "until { " + example.commands + "} | grep .; do sleep 0.2; done\n"
		}
	}
	sandbox := startExampleSandbox(t)
	checkManualIsServed(t, sandbox)
	// The README's other blocks build and start the program.
	readme := shellExamples(Pages(t)["../../README.md"])
	if readme = slices.DeleteFunc(readme, func(e shellExample) bool { return e.output == "" }); len(readme) == 0 {
		t.Error("the README has no example with output")
	}
	runShellExamples(t, sandbox, append(readme, examples...))
}

// checkManualIsServed checks that the binary has every page and image.
func checkManualIsServed(t *testing.T, sandbox *devProcess) {
	t.Helper()
	err := fs.WalkDir(os.DirFS("../../docs"), ".", func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".md") || strings.HasPrefix(name, "images/") {
			resp, err := http.Get("http://" + sandbox.http + "/manual/" + name)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				t.Errorf("/manual/%s: %d", name, resp.StatusCode)
			}
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// TestServicePages runs the examples of each page in docs/services in a shell of its own, after the helpers.
// The pages run in parallel and share one sandbox, so a page must not depend on records or mailbox workflows that
// another page changes.
func TestServicePages(t *testing.T) {
	t.Parallel()
	pages := Pages(t)
	index := pages["../../docs/services/README.md"]
	helpers := slices.Concat(sectionExamples(t, "tutorial.md", "Setting up")[:1],
		sectionExamples(t, "services/README.md", "Running the examples"))
	sandbox := startExampleSandbox(t)
	for path, page := range pages {
		name, isService := strings.CutPrefix(path, "../../docs/services/")
		if !isService || name == "README.md" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !strings.Contains(index, "]("+name) {
				t.Error("docs/services/README.md does not link to the page")
			}
			for _, heading := range []string{"Permissions", "Errors", "Limits"} {
				if !strings.Contains(page, "## "+heading) {
					t.Errorf("the page has no section %q", heading)
				}
			}
			examples := slices.Concat(helpers, shellExamples(page))
			if !slices.ContainsFunc(examples, func(e shellExample) bool { return e.output != "" }) {
				t.Fatal("the page has no example with output")
			}
			if name == "registration.md" { // an application publishes the signal that subscriptions.md waits for
				runShellExamples(t, startExampleSandbox(t), examples)
				return
			}
			runShellExamples(t, sandbox, examples)
		})
	}
}

func TestSandboxPageHasEveryPersona(t *testing.T) {
	page := Pages(t)["../../docs/guides/sandbox.md"]
	for _, persona := range access.Personas() {
		if !strings.Contains(page, "`"+persona+"`") {
			t.Errorf("docs/guides/sandbox.md does not have the persona %s", persona)
		}
	}
}
