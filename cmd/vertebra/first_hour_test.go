package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"vertebra/api/access"
)

// pastedPattern is a block to paste, and what it prints where the page says so.
var pastedPattern = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:```text\n(.*?)```)?")

// TestFirstHour pastes the page into a shell, and compares what each block prints.
func TestFirstHour(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"bash", "curl", "jq", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the page needs %s, which is not installed", tool)
		}
	}
	binary := builtBinary(t)
	node := startProcess(t, binary, "dev", "--patients", "10")
	blocks := pastedPattern.FindAllStringSubmatch(documents(t)["../../docs/first-hour.md"], -1)
	if len(blocks) <= 10 {
		t.Fatalf("only %d blocks", len(blocks))
	}
	const end = "end of a block\n"
	script := "set -eu\n"
	for _, block := range blocks {
		pasted := strings.ReplaceAll(block[1], "127.0.0.1:8080", node.http)
		if strings.Contains(pasted, "/access-record/") { // a reader takes longer than the second that the page speaks of
			pasted = "until { " + pasted + "} | grep .; do sleep 0.2; done\n"
		}
		script += pasted + "echo " + end
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", script)
	shell.Dir, shell.WaitDelay = t.TempDir(), time.Second
	shell.Env = append(os.Environ(), "PATH="+filepath.Dir(binary)+string(filepath.ListSeparator)+os.Getenv("PATH"), "VERTEBRA_OPERATOR_ADMIN="+node.admin, "no_proxy=*")
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Errorf("the shell: %v", err)
	}
	printed := strings.Split(string(out), end)
	for i, block := range blocks[:min(len(blocks), len(printed))] {
		if want := "^" + strings.ReplaceAll(regexp.QuoteMeta(block[2]), "…", `\S+`) + "$"; !regexp.MustCompile(want).MatchString(printed[i]) {
			t.Errorf("%sprints\n%sand the page says\n%s", block[1], printed[i], block[2])
		}
	}
}

func TestSandboxPageHasEveryPersona(t *testing.T) {
	page := documents(t)["../../docs/sandbox.md"]
	for _, persona := range access.Personas() {
		if !strings.Contains(page, "`"+persona+"`") {
			t.Errorf("docs/sandbox.md does not have the persona %s", persona)
		}
	}
}
