package system

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/lab/testenv"
)

var (
	recordSurface = flag.Bool("record-surface", false, "declare today's commands, routes, messages and metrics released")
	recordFormat  = flag.Int("record-format", 0, "store a data directory of VERTEBRA_PREVIOUS as this released format")
	recordFrom    = flag.String("record-from", ".", "the directory whose testdata/cases -record-format sends")
)

// TestRecordSurface replaces the released surface by today's.
func TestRecordSurface(t *testing.T) {
	if !*recordSurface {
		t.Skip("run with -record-surface for a release")
	}
	text := strings.Join(currentSurface(t), "\n") + "\n"
	if err := os.WriteFile(releasedSurfaceFile, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TestRecordFormat writes the input of TestReleasedData. A released program receives the requests of the transcripts.
// It then serves their reads from two copies, an hour apart by its clock, and the values that agree are kept.
func TestRecordFormat(t *testing.T) {
	if *recordFormat == 0 {
		t.Skip("run with -record-format for a release")
	}
	program, dir := previousRelease(t), t.TempDir()
	target, err := filepath.Abs(fmt.Sprintf("testdata/released/format-%d.zip", *recordFormat))
	if err != nil {
		t.Fatal(err)
	}
	reads := fillRelease(t, program, dir)
	rec := recording{Time: time.Now().UTC()}

	player := startOnCopy(t, program, dir)
	rec.Ahead = clockOffset(t, player)
	for i := range reads {
		reads[i].Want = reads[i].send(t, player, rec.Ahead)
	}
	player = startOnCopy(t, program, dir)
	player.runSteps(t, advanceSteps("PT1H"))
	services := map[string]int{}
	for _, read := range reads {
		later := read.send(t, player, rec.Ahead+time.Hour)
		maps.DeleteFunc(read.Want, func(key, value string) bool { return later[key] != value })
		if read.Want["status"] == "200" {
			rec.Reads = append(rec.Reads, read)
			services[serviceOf(read.Path)]++
		}
	}
	t.Log("reads by service:", services)

	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	text, err := json.Marshal(rec)
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, "reads.json"), text, 0o644))
	if err := errors.Join(err, archive.AddFS(os.DirFS(dir)), archive.Close()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(target, packed.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func startRelease(t *testing.T, program, data string) (*process, *transcriptPlayer) {
	p := startProcess(t, program, "dev", "--patients", "0", "--shards", "2", "--data", data)
	testenv.Eventually(t, "the sandbox is ready", func() bool { return strings.Contains(p.out.String(), "/metrics") })
	return p, &transcriptPlayer{base: p.base(), admin: "http://" + p.admin, names: map[string]string{}}
}

func startOnCopy(t *testing.T, program, dir string) *transcriptPlayer {
	data := t.TempDir()
	if err := os.CopyFS(data, os.DirFS(filepath.Join(dir, "data"))); err != nil {
		t.Fatal(err)
	}
	_, player := startRelease(t, program, data)
	return player
}

// advanceSteps returns a transcript that advances the sandbox's clock by an ISO 8601 duration.
func advanceSteps(by string) string {
	return fmt.Sprintf("> POST //sandbox/v1/clock\n> Content-Type: application/json\n| {\"advance\":%q}\n< 200", by)
}

// importPatients has a released program import synthetic patients and restore them into data. It returns a read of each.
func importPatients(t *testing.T, program, data string) (reads []recordedRead) {
	work := t.TempDir()
	runIn(t, work, program, "generate", "--patients", "50", "--seed", "4", "--out", "people.ndjson")
	runIn(t, work, program, "import", "people.ndjson", "--to", "first", "--shards", "2", "--replicas", "1")
	runIn(t, work, program, "backup", "restore", "first", "--data", data, "--node-id", "n1", "--dc", "dc1")
	for line := range bytes.Lines(resultOf(os.ReadFile(filepath.Join(work, "people.ndjson"))).must(t)) {
		reads = append(reads, recordedRead{
			Path:    "/Patient/" + gjson.GetBytes(line, "id").Str,
			Header:  http.Header{"X-Request-Id": {uuid.NewString()}},
			Persona: "user:clinician",
		})
	}
	return reads
}

// fillRelease has a released program write dir/data and dir/backup, and returns the distinct reads of stored data.
func fillRelease(t *testing.T, program, dir string) (reads []recordedRead) {
	t.Chdir(*recordFrom)
	if *recordFormat >= 4 {
		reads = importPatients(t, program, filepath.Join(dir, "data"))
	}
	p, player := startRelease(t, program, filepath.Join(dir, "data"))
	// These responses describe the program, or follow work in the background.
	unsteady := regexp.MustCompile(`^//(sandbox|admin|data-quality|access-record)/|/(metadata|_ping|_status)\b|openapi`)
	seen := map[string]bool{}
	for _, r := range sendAllTranscripts(t, player) {
		read := recordedRead{Path: strings.Replace(r.path, p.base(), "/", 1), Header: r.header, Persona: r.persona}
		read.Mailbox, _, _ = strings.Cut(r.mailbox, " ")
		if read.Persona+read.Mailbox != "" {
			read.Header.Del("Authorization")
		}
		if key := read.Path + read.Persona + read.Mailbox; !seen[key] && !unsteady.MatchString(read.Path) {
			seen[key], reads = true, append(reads, read)
		}
	}
	// Reading a protection plan sends a message, which a later read of an inbox might or might not see.
	notifies := map[string]int{"cpis": 1}
	slices.SortStableFunc(reads, func(a, b recordedRead) int {
		return notifies[serviceOf(a.Path)] - notifies[serviceOf(b.Path)]
	})
	player.runSteps(t, advanceSteps("PT1M")) // completes the timers and deliveries that are pending
	if *recordFormat >= 5 {
		recordRetention(t, program, dir, p, player)
	}
	if *recordFormat > 1 {
		out, err := exec.Command(program, "backup", "create", filepath.Join(dir, "backup"), "--admin", p.admin).CombinedOutput()
		if err != nil {
			t.Fatalf("backup create: %v\n%s", err, out)
		}
	}
	if _, err := p.stop(); err != nil {
		t.Fatal(err)
	}
	return reads
}
