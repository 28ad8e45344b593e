package system

import (
	"archive/zip"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A recording lists what a released program returned from its data directory. Each testdata/released/format-N.zip has
// one in reads.json, the directory in data, and a backup and an audit archive if the release could write them.
type recording struct {
	// Time is when the directory was last written.
	Time time.Time `json:"time"`
	// Ahead is how far the sandbox's clock had been advanced.
	Ahead time.Duration  `json:"ahead,omitempty"`
	Reads []recordedRead `json:"reads"`
}

// recordedRead is a GET request that succeeded.
type recordedRead struct {
	// Path is as in a transcript.
	Path    string      `json:"path"`
	Header  http.Header `json:"header"`
	Persona string      `json:"persona,omitempty"`
	Mailbox string      `json:"mailbox,omitempty"`
	// Want has the values of the response that do not change with time or from one request to the next.
	Want map[string]string `json:"want"`
}

// TestReleasedData opens a data directory and a backup of each released format. The node's clock starts at the time of
// the recording, so that no record has expired.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/released/format-*.zip")
	if err != nil || len(files) < len(versions.Earlier()) {
		t.Fatalf("found only %v: %v", files, err)
	}
	for format := 1; format <= len(files); format++ {
		file := fmt.Sprintf("testdata/released/format-%d.zip", format)
		t.Run(filepath.Base(file), func(t *testing.T) {
			if format < len(files) {
				testenv.RequireLong(t)
			}
			dir, rec := unpackRecording(t, file)
			data, backup := filepath.Join(dir, "data"), filepath.Join(dir, "backup")
			runInProcess(t, "check", "--data", data)
			sinceFormat5 := format >= 5
			if sinceFormat5 {
				checkCompressed(t, data, record.PrescriptionDocuments, record.Summaries)
			}
			offset := time.Until(rec.Time)
			player, stop := startSandboxAt(t, data, offset)
			if sinceFormat5 {
				checkRetention(t, dir, player)
			}
			for _, read := range rec.Reads {
				var got map[string]string
				testenv.Eventually(t, "the indexes for "+read.Path+" are rebuilt", func() bool {
					got = read.send(t, player, offset+rec.Ahead)
					return got["status"] != "503"
				})
				for _, key := range slices.Sorted(maps.Keys(read.Want)) {
					if got[key] != read.Want[key] && !correctedValues.MatchString(file+" "+read.Path+" "+key) {
						t.Errorf("GET %s (%s): %s is %.200s, want %.200s", read.Path, got["status"], key, got[key], read.Want[key])
						break
					}
				}
			}
			stop()
			runInProcess(t, "check", "--data", data)
			if format > 1 { // the first release had no backups
				restored := t.TempDir()
				runInProcess(t, "backup", "verify", backup)
				runInProcess(t, "backup", "restore", backup, "--data", restored, "--node-id", "n1", "--dc", "dc1")
				runInProcess(t, "check", "--data", restored)
			}
		})
	}
}

// correctedValues matches "FILE PATH KEY" for the values that a later release has changed on purpose.
var correctedValues = regexp.MustCompile(strings.Join([]string{
	// The first release's handshake and trackers did not have the forms of the national API.
	`format-1.zip //messageexchange/\w+ body.mailbox_id$`,
	`format-1.zip //messageexchange/\w+/outbox/tracking\S+ body\.`,
	`format-1.zip //clinical-prescription-tracker/\S+ body.entry`,
	// Recalls leave out conditions, ignore more punctuation in a lot, and reject a list of lots.
	`format-2.zip //recall/v1\?(medicine=195967001|lot=KX5503&limit=1|lot=A1,B2) `,
	// The record search finds a hyphenated word without its hyphen, and referrals have more use cases.
	`format-2.zip //record-search/\S+Coamoxiclav\S+ body`,
	`format-2.zip //booking-and-referral/FHIR/R4/MessageDefinition\S+ body\S+useContext`,
	// Cursors are sealed.
	`format-3.zip //recall/\S+ body.next$`,
	`format-3.zip //recall/\S+&after=p\w+ `,
	// Patients see the pharmacy's status update.
	`format-3.zip //prescriptions-for-patients\S+ body\S+resource.(status$|extension.0.extension)`,
	// A summary of 2020 had displaced one of 2025, which the backfill late-summaries makes current again.
	`format-[34].zip //summary-care-record/\S+\|9995000008 body`,
	`format-[34].zip //patient-record/\S+/9995000008/(\$summary body|\$everything(\?_count=1)? body.entry.1\.)`,
	`format-[34].zip //record-search/v1/Patient/9995000008\?_content=asthma body`,
	// Each instalment is a MedicationDispense of its own, which moves the entries after it.
	`format-[34].zip //patient-record/\S+/9995000008/\$everything(\?_count=1)? body.(total|entry.(#|2[2-9]|[3-9]\d))`,
	// A partial lastUpdated is completed to an instant, and a service's fullUrl is one that its finder can read.
	`format-[12].zip //summary-care-record/\S+ body\S+meta.lastUpdated$`,
	`format-4.zip //directory-of-services/\S+ body.entry.\d+.fullUrl$`,
	// These patients were loaded without an identifier. The backfill that adds it gives them a new version.
	`format-\d+.zip (//personal\S+R4)?/Patient(/99962000(00|19|27)|\?family=Siddiqui\S+) (etag|\S+meta.versionId)$`,
	// Mailbox responses have only the national names.
	`format-[1-9].zip //messageexchange/\w+ body.mailboxID$`,
	`format-[1-9].zip //messageexchange/(endpointlookup|workflowsearch)/\S+ body.(queryID|results.\d+.(endpointType|address|description))$`,
	`format-[1-9].zip //messageexchange/\w+/outbox/tracking\S+ body.((message|local|workflow|partner)ID|filename)$`,
	`format-[1-9].zip //messageexchange/\w+/outbox/tracking\S+ body.(recipientOdsCode|recipientBillingEntity|isCompressed)$`,
}, "|"))

func unpackRecording(t *testing.T, file string) (dir string, rec recording) {
	archive, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	dir = t.TempDir()
	if err := os.CopyFS(dir, archive); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "reads.json"))
	if err == nil {
		err = json.Unmarshal(text, &rec)
	}
	if err != nil || len(rec.Reads) < 100 {
		t.Fatalf("the recording has %d reads: %v", len(rec.Reads), err)
	}
	return dir, rec
}

// checkCompressed fails the test unless a data directory has a compressed record in each of the tables.
func checkCompressed(t *testing.T, dir string, tables ...record.Table) {
	store := resultOf(storage.Open(dir, storage.Options{})).must(t)
	defer store.Close()
	compressed := map[record.Table]bool{}
	for _, s := range resultOf(store.OpenAllShards()).must(t) {
		view := resultOf(s.View(s.AppliedIndex())).must(t)
		for _, table := range tables {
			for found, err := range view.Records(table, 0, record.ControlSlot) {
				_, plain, err := view.GetUncompressed(resultOf(found, err).must(t).Key)
				if !resultOf(plain, err).must(t) {
					compressed[table] = true
				}
			}
		}
		view.Close()
	}
	if len(compressed) < len(tables) {
		t.Errorf("of the tables %v, only %v have compressed records", tables, compressed)
	}
}

// runInProcess runs a command that needs no running node, and fails the test unless it succeeds.
func runInProcess(t *testing.T, args ...string) {
	t.Helper()
	p := newTestProgram()
	p.Check = node.CheckData
	if status := p.Run(t.Context(), args); status != 0 {
		t.Errorf("%v: status %d\n%s%s", args, status, p.out.String(), p.err.String())
	}
}

// offsetClock runs at a fixed distance from the system clock.
type offsetClock struct {
	shard.SystemClock
	offset time.Duration
}

func (c offsetClock) Now() time.Time { return time.Now().Add(c.offset) }

// startSandboxAt runs a sandbox in this process, with its clock moved by offset.
func startSandboxAt(t *testing.T, data string, offset time.Duration,
	changes ...func(*node.Deps)) (player *transcriptPlayer, stop func()) {
	p, ports := newTestProgram(), freeAddresses(t, 3)
	p.People = cli.SyntheticPatients
	p.StartNode = func(ctx context.Context, s node.Settings, deps node.Deps) (*node.Running, error) {
		s.Clock = offsetClock{offset: offset}
		for _, change := range changes {
			change(&deps)
		}
		return node.Start(ctx, s, deps)
	}
	ctx, cancel := context.WithCancel(t.Context())
	exit := make(chan int, 1)
	go func() {
		exit <- p.Run(ctx, []string{"dev", "--patients", "0", "--data", data,
			"--http", ports[0], "--grpc", ports[1], "--admin", ports[2]})
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if status := <-exit; status != 0 {
			t.Errorf("dev: status %d\n%s", status, p.err.String())
		}
	})
	t.Cleanup(stop)
	testenv.Eventually(t, "the sandbox is ready", func() bool {
		if len(exit) > 0 {
			t.Fatal("the sandbox does not start")
		}
		return strings.Contains(p.out.String(), "/metrics")
	})
	return &transcriptPlayer{base: "http://" + ports[0], admin: "http://" + ports[2], names: map[string]string{}}, stop
}

// send sends the request with new credentials to a node whose clock is moved by offset. It returns the status, the ETag
// and each value of the body, by its path.
func (r recordedRead) send(t *testing.T, p *transcriptPlayer, offset time.Duration) map[string]string {
	p.request, p.sent = transcriptRequest{method: http.MethodGet, path: r.Path, header: r.Header.Clone()}, false
	if r.Persona != "" {
		p.setHeader(t, "Authorization: as "+r.Persona)
	}
	if r.Mailbox != "" {
		p.setHeader(t, fmt.Sprintf("Authorization: mailbox %s %s", r.Mailbox, offset))
	}
	p.send(t)
	values := map[string]string{"status": strconv.Itoa(p.status), "etag": p.header.Get("ETag")}
	if body := baseURLs.ReplaceAllString(string(p.body), ""); gjson.Valid(body) {
		flattenJSON(values, "body", gjson.Parse(body))
	} else {
		values["body"] = strconv.Quote(body)
	}
	return values
}

// baseURLs matches the node's own address, and the national ones that the first release put in its links.
var baseURLs = regexp.MustCompile(`https?://(127\.0\.0\.1:\d+|(sandbox\.)?api\.service\.nhs\.uk)`)

func flattenJSON(values map[string]string, path string, v gjson.Result) {
	if v.Type != gjson.JSON {
		values[path] = v.String()
		return
	}
	for key, child := range v.ForEach {
		flattenJSON(values, path+"."+key.String(), child)
	}
}
