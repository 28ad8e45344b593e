package system

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cmd/vertebra/app"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/lab/labbucket"
	"vertebra/lab/testenv"
)

// pageWalk runs the commands of a documentation page, substituting local paths.
type pageWalk struct {
	t      *testing.T
	binary string
	// admin is the node's admin address, and names maps the page's paths, IDs and times to real ones.
	admin string
	names map[string]string
}

func (w *pageWalk) run(stdin string, arguments ...string) (status int, out string) {
	var output cmdtest.LockedBuffer
	p := &app.Application{Runner: node.Runner{Program: cli.Program{Stdout: &output, Stderr: &output, Stdin: strings.NewReader(stdin), Environ: []string{"VERTEBRA_ADMIN=" + w.admin}}}}
	ctx, cancel := context.WithTimeout(w.t.Context(), 3*time.Minute) // --wait has no timeout
	defer cancel()
	return p.Run(ctx, arguments), output.String()
}

func (w *pageWalk) must(arguments ...string) string {
	w.t.Helper()
	status, out := w.run("", arguments...)
	if status != 0 {
		w.t.Fatalf("%v: status %d: %s", arguments, status, out)
	}
	return out
}

var (
	consolePattern = regexp.MustCompile("(?s)```console\n(.*?)```")
	// varyingPattern matches units, and words that contain a digit or a slash.
	varyingPattern = regexp.MustCompile(`\S*[0-9/]\S*|\b(B|KiB|MiB)\b`)
)

// walk runs each command and checks the output that the page shows for it. It calls before first, and skips the command
// if that returns true.
func (w *pageWalk) walk(page string, before func(command string) (done bool)) {
	shape := func(line string) string {
		return strings.Join(strings.Fields(varyingPattern.ReplaceAllString(line, "")), " ")
	}
	for _, block := range consolePattern.FindAllStringSubmatch(page, -1) {
		for _, step := range strings.Split("\n"+strings.TrimSpace(block[1]), "\n$ ")[1:] {
			lines := strings.Split(step, "\n")
			if before(lines[0]) {
				continue
			}
			stdin, command, _ := strings.Cut(lines[0], "vertebra ")
			arguments := strings.Fields(strings.ReplaceAll(command, "'", ""))
			for i, word := range arguments {
				arguments[i] = cmp.Or(w.names[word], word)
			}
			status, out := w.run(strings.Trim(stdin, "echo |"), arguments...)
			var shapes []string
			for line := range strings.Lines(out) {
				shapes = append(shapes, shape(line))
			}
			if status != 0 || slices.ContainsFunc(lines[1:], func(line string) bool { return !slices.Contains(shapes, shape(line)) }) {
				w.t.Fatalf("the page has\n%s\nand the program ends with status %d after\n%s", step, status, out)
			}
		}
	}
}

// shipped waits until the archive has every acknowledged write, and returns that time.
func (w *pageWalk) shipped() string {
	now := time.Now()
	var r backup.Report
	awaitLong(w.t, "the log is shipped", func() bool {
		return json.Unmarshal([]byte(w.must("backup", "status", "--json")), &r) == nil && r.Progress != nil && r.Progress.Restorable.After(now)
	})
	return archive.Stamp(r.Progress.Restorable)
}

// TestBackupPages runs docs/operations/backup.md and the runbook's section against real processes. A patient's phone number
// changes before and after the restored moment, and a webhook receives each change. Another patient is restricted
// after it, which three nodes must reapply alike.
func TestBackupPages(t *testing.T) {
	testenv.RequireLong(t)
	_, noWeed := exec.LookPath("weed")
	if noWeed != nil {
		t.Parallel() // the bucket's server needs environment variables, which a parallel test cannot set
	}
	const pageTime, pageBucket, number = "2026-12-24T06:00:00Z", "s3://backups/spine?endpoint=https://s3.example:8333", "9990000042"
	const pageUntil, restrictedLater = "2026-12-24T06:00:07.004Z", "9990000018"
	dir := t.TempDir()
	folder, people := filepath.Join(dir, "backups"), filepath.Join(dir, "people")
	w := &pageWalk{t: t, binary: builtBinary(t), names: map[string]string{"/mnt/backups": folder}}
	centres := map[string]string{"n1": "leeds", "n2": "london", "n3": "cardiff"}
	for id := range centres {
		w.names["data/"+id] = filepath.Join(dir, id)
	}
	if noWeed == nil {
		w.names[pageBucket] = "s3://" + labbucket.Bucket + "/spine?endpoint=" + labbucket.Start(t)
	} else {
		t.Log("the command with a bucket is left out: it needs SeaweedFS's weed in PATH")
	}
	node := startServe(t, w.binary, filepath.Join(dir, "live"), "--replicas", "2")
	w.admin = node.admin
	person := strings.Replace(restrictedPerson, `"code":"R"`, `"code":"U"`, 1)
	load := func(lines ...string) {
		if err := os.WriteFile(people, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		w.must("load", people, "--grpc", node.grpc, "--application", "test")
	}
	load(w.syntheticPatients(100)+person, strings.ReplaceAll(person, number, restrictedLater))
	var signals atomic.Int32
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { signals.Add(1) }))
	defer receiver.Close()
	w.must("events", "webhook", "add", "--criteria", "eventType=pds-record-change-2", "--url", receiver.URL)
	change := func(version int, to string) {
		t.Helper()
		resp, err := newKillClient(t, node).send(&killWrite{method: http.MethodPatch, path: "/Patient/" + number, id: uuid.NewString(), etag: fmt.Sprintf(`W/"%d"`, version),
			body: fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/telecom/0/id","value":"3"},{"op":"replace","path":"/telecom/0/value","value":%q}]}`, to)})
		if err != nil || resp.status != http.StatusOK {
			t.Fatalf("version %d: %+v, %v", version, resp, err)
		}
	}

	page, err := os.ReadFile("../../docs/operations/backup.md")
	if err != nil {
		t.Fatal(err)
	}
	w.walk(strings.ReplaceAll(string(page), "9000000009", number), func(command string) bool {
		switch {
		case strings.Contains(command, "s3://") && w.names[pageBucket] == "":
			return true
		case strings.HasSuffix(command, "backup status"):
			change(1, "01632960002")
			w.names[pageTime] = w.shipped()
			change(2, "01632960003")
			load(strings.ReplaceAll(restrictedPerson, number, restrictedLater))
			w.shipped()
		case strings.Contains(command, "backup delete"):
			w.names[command[strings.LastIndexByte(command, ' ')+1:]] = strings.Fields(w.must("backup", "verify", folder))[0]
		}
		return false
	})
	for _, c := range []struct{ archive, at, want string }{{folder, w.names[pageTime], "01632960002"}, {folder, "", "01632960003"}, {w.names[pageBucket], "", "01632960587"}} {
		if status, out := w.run(number, "backup", "person", c.archive, "--at", c.at); c.archive != "" && (status != 0 || !strings.Contains(out, c.want)) {
			t.Errorf("%+v: %s", c, out)
		}
	}

	_, section, _ := strings.Cut(deployFile(t, "RUNBOOK.md"), "\n## Back up and restore\n")
	section, _, _ = strings.Cut(section, "\n## ")
	before := int32(0)
	w.walk(section, func(command string) bool {
		switch {
		case strings.HasSuffix(command, "backup status"):
			w.shipped()
		case strings.Contains(command, "--dry-run"):
			awaitLong(t, "the live cluster has sent its signals", func() bool { return signals.Load() >= 2 })
			w.names[pageUntil] = w.shipped()
			node.Kill()
			before = signals.Load()
		case strings.Contains(command, "n3.yaml"):
			node = startRestored(t, w.binary, dir, centres)
			w.admin = node.admin
			change(2, "01632960004") // the version of that moment
			if _, out := w.run(restrictedLater, "history"); !strings.Contains(out, `"code": "R"`) {
				t.Errorf("the restriction was not reapplied: %s", out)
			}
			return true
		case strings.Contains(command, ".yaml"):
			return true
		case strings.Contains(command, "webhook resume"):
			if out := w.must("events", "webhook", "list"); signals.Load() != before || !strings.Contains(out, "paused") {
				t.Errorf("the restored cluster has sent %d signals, and says %s", signals.Load()-before, out)
			}
		}
		return false
	})
	awaitLong(t, "the signal that waited is sent", func() bool { return signals.Load() > before })

	w.shipped()
	w.must("backup", "schedule", "--off") // otherwise the damage below starts a backup that repairs it
	awaitLong(t, "the first backup of the schedule is over", func() bool { return !strings.Contains(w.must("backup", "status"), "is being taken") })
	parts, _ := filepath.Glob(filepath.Join(folder, "*", "shards", "00001-*", "part-000000"))
	for _, part := range parts {
		if err := os.Truncate(part, 100); err != nil {
			t.Fatal(err)
		}
	}
	restore := []string{"backup", "restore", folder, "--data", filepath.Join(dir, "again"), "--node-id", "n1", "--dc", "dc1"}
	for _, c := range []struct {
		arguments []string
		status    int
		want      string
	}{
		{[]string{"backup", "verify", folder}, cli.ExitFindings, "part-000000: it is damaged"},
		{append(restore[:9:9], "--at", strings.Replace(strings.Replace(w.names[pageTime], "T", " ", 1), "Z", " utc", 1)), cli.ExitFindings, "part-000000: it is damaged"},
		{append(restore[:9:9], "--at", "2020-01-01T00:00:00+01:00"), cli.ExitFailed, "its oldest moment is"},
		{append(restore[:9:9], "--at", "2026-12-24 06:00"), cli.ExitUsage, "with seconds and a zone"},
		{[]string{"backup", "list", dir}, cli.ExitFailed, "there is no backup in"},
		{[]string{"backup", "create", people}, cli.ExitFailed, "not a directory"},
		{[]string{"backup", "create", folder, "--rate", "fast"}, cli.ExitUsage, "such as 20MiB"},
		{[]string{"backup", "schedule", folder, "--every", "1s"}, cli.ExitUsage, "apart at least"},
		{[]string{"backup", "schedule", folder, "--keep", "two weeks"}, cli.ExitUsage, "such as 30m, 6h or 14d"},
		{[]string{"backup", "person", folder}, cli.ExitUsage, "no NHS number"},
	} {
		if status, out := w.run("", c.arguments...); status != c.status || !strings.Contains(out, c.want) {
			t.Errorf("%v: status %d: %s", c.arguments, status, out)
		}
	}
}

// startRestored starts the nodes whose data directories are in dir, and returns one of them once all are ready.
func startRestored(t *testing.T, binary, dir string, centres map[string]string) *process {
	var nodes []*process
	var seed string
	for id, centre := range centres {
		ports := freeAddresses(t, 5)
		p := &process{t: t, http: ports[0], grpc: ports[1], admin: ports[2]}
		seed = cmp.Or(seed, ports[4])
		p.launch(exec.Command(binary, "serve", "--node-id", id, "--dc", centre, "--data", filepath.Join(dir, id),
			"--access", "gateway", "--election-timeout", "2s", "--http", p.http, "--grpc", p.grpc, "--admin", p.admin,
			"--peer", ports[3], "--gossip", ports[4], "--join", seed))
		nodes = append(nodes, p)
	}
	for _, p := range nodes {
		p.waitReady()
	}
	return nodes[0]
}

// SyntheticPatients returns synthetic patients in the format that `load` reads.
func (w *pageWalk) syntheticPatients(count int) string {
	out, err := exec.Command(w.binary, "generate", "--patients", fmt.Sprint(count)).Output()
	if err != nil {
		w.t.Fatal(err)
	}
	return string(out)
}
