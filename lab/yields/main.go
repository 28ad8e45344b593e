package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// yieldSource is added to package runtime. One call in 16 yields, and a few of those yield many times.
const yieldSource = `package runtime

//go:noinline
func MaybeYield() {
	gp := getg()
	if cheaprandn(16) != 0 || gp != gp.m.curg || gp.lockedm != 0 || !canPreemptM(gp.m) {
		return
	}
	times := 1
	if draw := cheaprandn(64); draw == 0 {
		times = 200
	} else if draw < 16 {
		times = 12
	}
	for ; times > 0 && !(runqempty(gp.m.p.ptr()) && sched.runq.empty()); times-- {
		Gosched()
	}
}
`

// An edit inserts code before and after the only occurrence of a text.
type edit struct{ before, text, after string }

// edits lists the changes to the standard library by file.
var edits = map[string][]edit{
	"runtime/chan.go": {
		{"", "func chansend1(c *hchan, elem unsafe.Pointer) {", "defer MaybeYield()"},
		{"", "func chanrecv1(c *hchan, elem unsafe.Pointer) {", "defer MaybeYield()"},
		{"", "func closechan(c *hchan) {", "defer MaybeYield()"},
		{"", "func selectnbsend(c *hchan, elem unsafe.Pointer) (selected bool) {", "defer MaybeYield()"},
	},
	"sync/mutex.go": {
		{"", "import (", `"runtime"`},
		{"runtime.MaybeYield();", "m.mu.Lock()", ""},
		{"", "m.mu.Unlock()", ";runtime.MaybeYield()"},
	},
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: yields DIRECTORY")
		os.Exit(2)
	}
	overlay, err := writeOverlay(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "yields:", err)
		os.Exit(1)
	}
	fmt.Println(overlay)
}

// patchedSources returns the new contents of the standard library's files, by absolute path.
func patchedSources() (map[string]string, error) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOROOT: %w", err)
	}
	root := filepath.Join(strings.TrimSpace(string(out)), "src")
	sources := map[string]string{filepath.Join(root, "runtime", "maybe_yield.go"): yieldSource}
	for name, list := range edits {
		path := filepath.Join(root, name)
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		source := string(content)
		for _, e := range list {
			if count := strings.Count(source, e.text); count != 1 {
				return nil, fmt.Errorf("this version of Go is not supported: %s contains %q %d times", name, e.text, count)
			}
			source = strings.Replace(source, e.text, e.before+e.text+e.after, 1)
		}
		sources[path] = source
	}
	return sources, nil
}

// writeOverlay writes the patched files to dir, and returns the path of the overlay that lists them.
func writeOverlay(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	sources, err := patchedSources()
	if err != nil {
		return "", err
	}
	replacements := map[string]string{}
	for path, source := range sources {
		replacements[path] = filepath.Join(dir, filepath.Base(path))
		if err := os.WriteFile(replacements[path], []byte(source), 0o600); err != nil {
			return "", err
		}
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, encoded, 0o600)
}
