package system

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/server/apitest"
	"vertebra/bench/call"
	"vertebra/bench/meter"
	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/lab/testenv"
)

var (
	auditPeople = flag.Int("audit.people", 400, "patients in TestClinicalAuditEqualsExport")
	auditMemory = flag.Int64("audit.memory", 2048, "its memory budget in MiB; the manual requires 2 GiB for bulk work")
)

// careProcesses has a code for each of the first eight groups of the sandbox's Measure. The ninth requires them all.
var careProcesses = []string{
	"999791000000106", "75367002", "1005671000000105", "1000731000000107", "1023491000000104", footCheck, "60621009",
	"8517006",
}

const footCheck, type2Diabetes = "401191002", "44054006"

// TestClinicalAuditEqualsExport compares the sandbox's diabetes audit for 2024 with a count from an export. Clients get
// only rounded counts, so it reads the true ones from the data directory once the node has stopped.
func TestClinicalAuditEqualsExport(t *testing.T) {
	t.Parallel()
	dir, began := t.TempDir(), time.Now()
	done := func(step string) { t.Logf("%6.1f s: %s", time.Since(began).Seconds(), step) }
	p := startProcess(t, builtBinary(t), "dev", "--data", dir, "--patients", fmt.Sprint(*auditPeople),
		"--memory", fmt.Sprint(*auditMemory, "MiB"), "--bulk-share", "0.9")
	a := &analystClient{t: t, address: p.http, Client: call.NewClient(http.Header{}, testenv.HangTimeout)}
	defer a.Close()
	a.MaxResponseBytes = 1 << 30
	token := a.request("POST", "/sandbox/v1/token", nil, []byte(`{"persona":"app:bulk-dars"}`))
	a.bearer = http.Header{"Authorization": {"Bearer " + gjson.GetBytes(token.Body, "access_token").Str}}
	done("loaded")
	a.submitCare()
	done("submitted")

	measure := gjson.GetBytes(a.get("/Measure?name=DiabetesCareProcesses").Body, "entry.0.resource.id").Str
	ctx, stopReads := context.WithCancel(t.Context())
	var reader sync.WaitGroup
	defer reader.Wait()
	defer stopReads()
	reader.Go(func() { a.readPatients(ctx) })
	job, bundle := a.runJob("/Measure/" + measure + "/$evaluate-measure?periodStart=2024-01-01&periodEnd=2024-12-31")
	stopReads()
	reader.Wait()
	peak := meter.PeakMemory(p.PID()) >> 20
	done(fmt.Sprintf("audited; the node's peak memory is %d of %d MiB", peak, *auditMemory))
	if peak > *auditMemory {
		t.Error("the node has exceeded its memory budget")
	}

	want := countCare(a.exportCare())
	done(fmt.Sprint("exported and counted ", len(want), " practices"))
	checkRoundedReport(t, bundle.Get("entry.0.resource"), want)
	if _, err := p.stop(); err != nil {
		t.Fatal(err)
	}
	if got := tallyOnDisk(t, dir, job); !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the true counts differ:\n audit %.2000s\nexport %.2000s", fmt.Sprint(got), fmt.Sprint(want))
	}
}

// analystClient is a client of a sandbox.
type analystClient struct {
	*call.Client
	t       *testing.T
	address string
	bearer  http.Header
}

// request sends a request that must succeed.
func (a *analystClient) request(method, path string, header http.Header, body []byte) call.Response {
	a.t.Helper()
	req := call.New(method, path)
	req.Body = body
	maps.Copy(req.Header, header)
	resp, err := a.Send(a.t.Context(), a.address, req)
	if err != nil || resp.Status >= 300 {
		a.t.Fatalf("%s %s: %d %.500s, %v", method, path, resp.Status, resp.Body, err)
	}
	return resp
}

// get requests a URL of the bulk data service, or a path below its prefix.
func (a *analystClient) get(url string) call.Response {
	const prefix = "/bulk-data/FHIR/R4"
	return a.request("GET", prefix+strings.TrimPrefix(url, "http://"+a.address+prefix), a.bearer, nil)
}

// runJob returns the URL and the result of a job. It waits for as long as the job makes progress.
func (a *analystClient) runJob(path string) (string, gjson.Result) {
	resp := a.get(path)
	job := resp.Header.Get("Content-Location")
	progress := func() string { return strings.Split(resp.Header.Get("X-Progress"), "%")[0] }
	for resp.Status == http.StatusAccepted {
		before := progress()
		testenv.Eventually(a.t, "the job advances", func() bool {
			resp = a.get(job)
			return resp.Status != http.StatusAccepted || progress() != before
		})
	}
	return job, gjson.ParseBytes(resp.Body)
}

// submitCare submits random care for a tenth of the patients. A quarter of those get every process on time.
func (a *analystClient) submitCare() {
	rng, generator := rand.New(rand.NewPCG(1, 1)), people.New(1)
	pick := func(values ...string) string { return values[rng.IntN(len(values))] }
	var lines [][]byte
	for i := 0; i < *auditPeople; i += 10 {
		add := func(code, format string, values ...any) {
			lines = append(lines, fmt.Appendf(nil, `{%s,"identifier":[{"value":"%d"}],"subject":{"identifier":{"value":%q}},`+
				`"code":{"coding":[{"system":"http://snomed.info/sct","code":%q}]}}`,
				fmt.Sprintf(format, values...), len(lines), generator.Number(i), code))
		}
		add(pick(type2Diabetes, type2Diabetes, type2Diabetes, "195967001"),
			`"resourceType":"Condition","recordedDate":%q`, pick("2015-05-05", "2024-01-01", "2024-12-31", "2025-01-01"))
		complete := rng.IntN(4) == 0
		for _, code := range careProcesses {
			day, status := pick("2024-01-01", "2024-12-31"), "final"
			if !complete {
				day, status = pick(day, day, "2023-12-31", "2025-01-01"), pick(status, status, "cancelled")
			}
			switch {
			case !complete && rng.IntN(2) == 0:
			case code == footCheck:
				add(code, `"resourceType":"Procedure","status":"completed","performedDateTime":%q`, day)
			default:
				add(code, `"resourceType":"Observation","status":%q,"effectiveDateTime":%q`, status, day)
			}
		}
	}
	const path = "/messageexchange/X26ABC3"
	mailbox := call.Mailbox{ID: "X26ABC3", Password: "password", Key: "TestKey"}
	for file := range slices.Chunk(lines, 20_000) {
		header, report := mailbox.AuthHeader(), ""
		header.Set("Mex-To", "X26HC038")
		header.Set("Mex-WorkflowID", "DSP_SUBMISSION")
		a.request("POST", path+"/outbox", header, bytes.Join(file, []byte("\n")))
		testenv.Eventually(a.t, "the submission's report", func() bool {
			report = gjson.GetBytes(a.request("GET", path+"/inbox", mailbox.AuthHeader(), nil).Body, "messages.0").Str
			return report != ""
		})
		a.request("PUT", path+"/inbox/"+report+"/status/acknowledged", mailbox.AuthHeader(), nil)
	}
}

// readPatients reads one patient after another until ctx ends. Every read must succeed.
func (a *analystClient) readPatients(ctx context.Context) {
	generator, reads := people.New(1), 0
	for i := 0; reads == 0 || ctx.Err() == nil; i = (i + 1) % *auditPeople {
		if person := generator.Person(i); person.Live {
			req := call.New("GET", "/personal-demographics/FHIR/R4/Patient/"+string(person.Number))
			if resp, err := a.Send(a.t.Context(), a.address, req); err != nil || resp.Status != http.StatusOK {
				a.t.Errorf("a read during the audit: %d %s, %v", resp.Status, resp.Body, err)
				return
			}
			reads++
		}
	}
	a.t.Logf("%d reads during the audit, of which none failed", reads)
}

// exportedCare is what an export shows of a patient in 2024.
type exportedCare struct {
	practice                string
	alive, twelve, diabetic bool
	// processes has a bit for each of careProcesses.
	processes uint8
}

// exportCare reads an export that has no filters.
func (a *analystClient) exportCare() map[string]exportedCare {
	patients := map[string]exportedCare{}
	_, manifest := a.runJob("/$export?_purpose=planning&_type=Patient,Condition,Observation,Procedure")
	for _, url := range manifest.Get("output.#.url").Array() {
		for line := range bytes.Lines(a.get(url.Str).Body) {
			field := func(path string) string { return gjson.GetBytes(line, path).Str }
			id, code := cmp.Or(field("subject.reference"), "Patient/"+field("id")), field("code.coding.0.code")
			p := patients[id]
			switch field("resourceType") {
			case "Patient":
				born, died := field("birthDate"), field("deceasedDateTime")
				p.alive, p.twelve = died == "" || died >= "2025", born != "" && born <= "2012"
				p.practice = cmp.Or(field("generalPractitioner.0.identifier.value"), "none")
			case "Condition":
				p.diabetic = p.diabetic || code == type2Diabetes && field("recordedDate") < "2025"
			default:
				day := field("effectiveDateTime") + field("performedDateTime")
				if strings.HasPrefix(day, "2024") && field("status") != "cancelled" {
					p.processes |= 1 << slices.Index(careProcesses, code)
				}
			}
			patients[id] = p
		}
	}
	return patients
}

// countCare returns each practice's three populations of each group.
func countCare(patients map[string]exportedCare) map[string][]int {
	counts, required := map[string][]int{}, []uint8{1, 2, 4, 8, 16, 32, 64, 128, 255}
	for _, p := range patients {
		if !p.alive || !p.diabetic {
			continue
		}
		if counts[p.practice] == nil {
			counts[p.practice] = make([]int, 3*len(required))
		}
		for group, processes := range required {
			eligible := group == 0 || p.twelve
			for i, belongs := range []bool{true, eligible, eligible && p.processes&processes == processes} {
				if belongs {
					counts[p.practice][3*group+i]++
				}
			}
		}
	}
	return counts
}

// checkRoundedReport checks that a report has the rounded form of the true counts.
func checkRoundedReport(t *testing.T, report gjson.Result, counts map[string][]int) {
	check := func(got gjson.Result, exact []int) {
		var want []float64
		for i, n := range exact {
			if i < 2 || exact[1] == 0 || exact[1] > 7 {
				want = append(want, 5*max(math.Round(float64(n)/5), min(float64(n), 1)))
			}
		}
		equal := func(count gjson.Result, n float64) bool { return count.Num == n }
		if !slices.EqualFunc(got.Get("population.#.count").Array(), want, equal) {
			t.Fatalf("%v is reported as %.800s", exact, got.Raw)
		}
	}
	for i := range len(careProcesses) + 1 {
		group, total := report.Get(fmt.Sprint("group.", i)), make([]int, 3)
		strata := group.Get("stratifier.0.stratum").Array()
		for _, stratum := range strata {
			exact, found := counts[stratum.Get("value.text").Str]
			if !found {
				t.Fatalf("the export has no patient for %s", stratum.Raw)
			}
			check(stratum, exact[3*i:][:3])
			for j := range total {
				total[j] += exact[3*i+j]
			}
		}
		if len(strata) != len(counts) || total[2] == 0 {
			t.Fatalf("group %d has %d of %d practices, and the totals %v", i, len(strata), len(counts), total)
		}
		check(group, total)
	}
}

// tallyOnDisk returns the true counts of a job from the data directory of a stopped sandbox.
func tallyOnDisk(t *testing.T, dir, job string) map[string][]int {
	config := api.NewNode().ConfigureSearch(cluster.Config{NodeID: "n1", DataCentre: "dc1", Dir: dir})
	node, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
	defer cancel()
	if err := node.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	tally, err := apitest.StoredTally(ctx, adapter.Node{Node: node}, job)
	if err != nil {
		t.Fatal(err)
	}
	return tally
}
