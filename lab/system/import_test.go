package system

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/people"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
)

// importCase holds random patient files, and the numbers and searches that show their effect.
type importCase struct{ files, numbers, searches []string }

// newImportCase draws the lines from few numbers and details, so that they repeat, merge and resemble each other.
func newImportCase(t *testing.T, seed uint64) (c importCase) {
	rng, g := rand.New(rand.NewPCG(seed, 0)), people.New(seed)
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	rarely := func(from ...string) string { return pick("", "", "", "", pick(from...)) }
	for i := range 150 {
		c.numbers = append(c.numbers, string(g.Number(1000+i)))
	}
	families, givens := []string{"Smith", "Smyth", "Okafor"}, []string{"John", "Jon", "Mary"}
	// With fewer dates most lists of duplicates would be full, and could not be compared.
	births := []string{"1970-01-02", "1970-02-01", "1975-03-04", "1980-02-29", "1985-06-07", "1985-06-08", "1900-01-01"}
	postcodes := []string{"LS1 6AE", "M1 1AA"}
	var first, table, last strings.Builder
	table.WriteString("NHS Number,Surname,Forename,Gender,Date of Birth,Postcode\n")
	for i := range 400 {
		at := rng.IntN(len(c.numbers))
		number, neighbour := c.numbers[at], c.numbers[at/3*3+rng.IntN(3)] // neighbours form chains and cycles
		family, given, gender, postcode := pick(families...), pick(givens...), pick("male", "female"), pick(postcodes...)
		birth := pick(pick(births...), pick(births...), pick(append(births, "1970", "1970-13-01")...))
		if i%10 == 0 {
			fmt.Fprintln(&table, strings.Join([]string{number, family, given, gender, birth, postcode}, ","))
			continue
		}
		merge := `"supersededBy":"` + pick(neighbour, neighbour, neighbour, pick(c.numbers...)) + `"`
		line := fmt.Sprintf(`{"resource":{"resourceType":"Patient","id":%q,"gender":%q,"birthDate":%q,`+
			`"name":[{"use":"usual","family":%q,"given":[%q]}],"address":[{"use":"home","postalCode":%q}]%s%s%s},"pds":{%s}}`,
			number, gender, birth, family, given, postcode,
			rarely(`,"meta":{"versionId":"7"}`, `,"meta":{"security":[{"code":"`+pick("U", "R", "V")+`"}]}`),
			rarely(`,"deceasedDateTime":"2001-01-01T00:00:00+00:00"`, `,"deceasedBoolean":false`),
			rarely("", "", `,"link":[{"type":"replaced-by","other":{"reference":"Patient/`+neighbour+`"}}]`),
			pick("", "", merge, rarely(`"invalidated":true`), rarely(`"invalidated":false`, `"announce":true`),
				rarely(`"hidden":{"gender":["other"]}`)))
		file := []*strings.Builder{&first, &last}[i/300]
		fmt.Fprintln(file, line)
		if i%20 == 19 {
			fmt.Fprintln(file, pick(line, line[:40], "", strings.Replace(line, number, "9990000000", 1)))
		}
	}
	for i := range 40 {
		p := g.Person(i)
		fmt.Fprintf(&last, "%s\n", p.AppendLine(nil))
		c.numbers = append(c.numbers, string(p.Number))
		c.searches = append(c.searches, "_history=true&family="+url.QueryEscape(p.Family)+"&birthdate="+p.BirthDate)
	}
	fmt.Fprintf(&last, `{"resource":{"resourceType":"Patient","id":%q},"pds":{"supersededBy":%q}}`+"\n",
		string(g.Number(2000)), string(g.Number(2001))) // the last warning
	for _, family := range families {
		for _, birth := range append(births, "ge1969-01-01&birthdate=le1986-01-01") {
			c.searches = append(c.searches,
				"family="+family+"&birthdate="+birth,
				"family="+family[:2]+"*&address-postalcode=LS16AE&birthdate="+birth,
				"_fuzzy-match=true&family="+family+"e&given="+pick(givens...)+"&birthdate="+birth)
		}
	}
	for _, text := range cutAfterUnmerges(first.String(), table.String(), last.String()) {
		c.files = append(c.files, cmdtest.WriteFile(t, text))
	}
	return c
}

// cutAfterUnmerges ends a file after each line that may undo a merge, so that a load can wait for its follow-up, which
// would otherwise race with the next lines.
func cutAfterUnmerges(texts ...string) (files []string) {
	merged := map[string]bool{}
	for _, text := range texts {
		lines, from, mayUnmerge := slices.Collect(strings.Lines(text)), 0, false
		for i, line := range lines {
			number := gjson.Get(line, "resource.id").Str
			mayUnmerge = mayUnmerge || merged[number]
			merged[number] = merged[number] || strings.Contains(line, "supersededBy") ||
				strings.Contains(line, "replaced-by")
			if i == len(lines)-1 || mayUnmerge && gjson.Valid(lines[i+1]) {
				files = append(files, strings.Join(lines[from:i+1], ""))
				from, mayUnmerge = i+1, false
			}
		}
	}
	return files
}

var (
	// importTimes matches the times at which something was written, which are later than any date in the files.
	importTimes = regexp.MustCompile(`20(2[6-9]|[3-9]\d)-\d\d-\d\d([T ][0-9:.]+)?`)
	// importDuplicates matches a list whose order is that of the checks.
	importDuplicates = regexp.MustCompile(`"duplicates":\[[^\]]*\]`)
	importRejections = regexp.MustCompile(`.*: left out: .*`)
	importWarnings   = regexp.MustCompile(`.*: warning: .*`)
)

// sandboxCall returns the status and ETag of a response, and its body.
func sandboxCall(t *testing.T, node *process, token, method, path, body string) (head, content string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, node.base()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("X-Request-ID", uuid.NewString())
	resp, err := plainClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("ETag")), string(all)
}

// responses returns what a sandbox shows about the case, without times.
func (c importCase) responses(t *testing.T, node *process) (all []string) {
	_, body := sandboxCall(t, node, "", http.MethodPost, "/sandbox/v1/token", `{"persona":"user:backoffice"}`)
	token := gjson.Get(body, "access_token").Str
	add := func(text string) {
		text = importDuplicates.ReplaceAllStringFunc(text, func(list string) string {
			if strings.Count(list, ",") >= 9 { // the order of the checks has chosen these ten among more
				return `"duplicates":full`
			}
			return fmt.Sprint(slices.Sorted(strings.SplitSeq(list, `"`)))
		})
		all = append(all, strings.ReplaceAll(importTimes.ReplaceAllString(text, "TIME"), node.http, "HOST"))
	}
	get := func(path string) {
		var head string
		awaitLong(t, "the search index is ready", func() bool {
			head, body = sandboxCall(t, node, token, http.MethodGet, path, "")
			return !strings.HasPrefix(head, "503")
		})
		add(path + " " + head + " " + body)
	}
	w := &pageWalk{t: t, admin: node.admin}
	for _, number := range c.numbers {
		get(servecmd.DemographicsPath + "/Patient/" + number)
		get("/data-quality/v1/Patient/" + number)
		add(fmt.Sprint(w.run(number, "history")))
	}
	for _, query := range c.searches {
		get(servecmd.DemographicsPath + "/Patient?" + query)
	}
	return all
}

// loadInOrder loads the files one line at a time, runs the duplicate checks, and returns the loader's output. It runs
// the node's timers after each file.
func (c importCase) loadInOrder(t *testing.T, node *process) (output string) {
	advance := func(by string) {
		if head, body := sandboxCall(t, node, "", http.MethodPost, "/sandbox/v1/clock", `{"advance":"`+by+`"}`); head[0] != '2' {
			t.Fatalf("running the timers: %s %s", head, body)
		}
	}
	w := &pageWalk{t: t}
	for _, file := range c.files {
		_, out := w.run("", "load", file, "--grpc", node.grpc, "--batch", "1", "--in-flight", "1")
		output += out
		advance("PT0.001S")
	}
	advance("PT1M")
	return output
}

// TestImportEqualsLoad compares a restored import with a node that has loaded the same lines one at a time.
func TestImportEqualsLoad(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Size[uint64](1, 12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { compareImportWithLoad(t, seed) })
	}
}

func compareImportWithLoad(t *testing.T, seed uint64) {
	c, w := newImportCase(t, seed), &pageWalk{t: t, binary: builtBinary(t)}
	loaded := startProcess(t, w.binary, "dev", "--patients", "0")
	loadOutput := c.loadInOrder(t, loaded)

	archive, data := t.TempDir(), t.TempDir()
	keys := "--encryption-key-file=" + cmdtest.WriteFile(t, "1 "+strings.Repeat("A", 43)+"=\n")
	status, importOutput := w.run("", append([]string{"import", "--to", archive, "--shards", fmt.Sprint(3 + seed), keys}, c.files...)...)
	if status != cli.ExitFindings || strings.Contains(importOutput, "left to the cluster") {
		t.Fatalf("status %d: %s", status, importOutput)
	}
	w.must("backup", "verify", archive, keys)
	w.must("backup", "restore", archive, "--data", data, "--node-id", "n1", "--dc", "dc1", keys)
	imported := startProcess(t, w.binary, "dev", "--patients", "0", "--data", data, keys)

	// Of the warnings only the last is comparable, because the load of each file warns of targets that come later.
	reports := func(output string) []string {
		warnings := importWarnings.FindAllString(output, -1)
		return append(slices.Sorted(slices.Values(importRejections.FindAllString(output, -1))), warnings[max(0, len(warnings)-1):]...)
	}
	if got, want := reports(importOutput), reports(loadOutput); !slices.Equal(got, want) {
		t.Errorf("the import reports %q\nand the load %q", got, want)
	}
	got, want := c.responses(t, imported), c.responses(t, loaded)
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("imported: %s\nloaded:   %s", got[i], want[i])
		}
	}
	for _, feature := range []string{"duplicates", `"score":0.`, `"code":"R"`, "INVALIDATED", "pds/supersededBy", "warning: "} {
		if !strings.Contains(strings.Join(got, "")+importOutput, feature) {
			t.Errorf("the case does not cover %s", feature)
		}
	}
	w.run("", "load", c.files[0], "--grpc", imported.grpc) // so that the check covers writes on top of imported records
	if _, err := imported.stop(); err != nil {
		t.Fatal(err)
	}
	if log := imported.log.String(); strings.Contains(log, "backfill") || strings.Contains(log, "is reindexed") {
		t.Errorf("the node has scanned the imported records:\n%s", log)
	}
	if out, err := exec.Command(w.binary, "check", "--data", data, keys).CombinedOutput(); err != nil {
		t.Errorf("check: %v: %s", err, out)
	}
}

// TestImportGuide runs docs/guides/importing.md, and then adds a node and takes a backup.
func TestImportGuide(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/importing.md")
	if err != nil {
		t.Fatal(err)
	}
	data := t.TempDir()
	w := &pageWalk{t: t, binary: builtBinary(t), names: map[string]string{"/mnt/first": t.TempDir(), "/var/lib/vertebra": data}}
	w.names["people.ndjson"], w.names["6"], w.names["3"] = cmdtest.WriteFile(t, w.syntheticPatients(200)), "1", "2"
	w.walk(string(page), func(string) bool { return false })
	gossip := freeAddresses(t, 1)[0]
	w.admin = startServe(t, w.binary, data, "--dc", "leeds", "--gossip", gossip, "--join", gossip).admin
	second := startServe(t, w.binary, filepath.Join(t.TempDir(), "n2"), "--node-id", "n2", "--join", gossip, "--bootstrap-expect", "0")
	w.must("cluster", "add", "n2", "--wait")
	indexed := regexp.MustCompile(`(?m)^vertebra_index_live_documents (19\d|200)$`) // a few patients are invalidated
	awaitLong(t, "the second node has the patients", func() bool {
		_, metrics := get(t, "http://"+second.admin+"/metrics")
		return indexed.MatchString(metrics)
	})
	w.must("backup", "create", t.TempDir())
}

func TestDevImportsPatients(t *testing.T) {
	t.Parallel()
	var shown []string
	for _, imports := range []bool{false, true} {
		node := startProcess(t, builtBinary(t), "dev", "--patients", "50", fmt.Sprint("--import=", imports))
		_, patients := get(t, node.base()+"/sandbox/v1/patients?n=50")
		w := &pageWalk{t: t, admin: node.admin}
		shown = append(shown, patients+w.must("mailbox", "list")+w.must("events", "webhook", "list"))
		if _, err := node.stop(); err != nil || strings.Contains(node.log.String(), "loaded 50 people") == imports {
			t.Errorf("--import=%t: %v, with the log\n%s", imports, err, node.log.String())
		}
	}
	if shown[0] != shown[1] || !strings.Contains(shown[1], "birthDate") {
		t.Errorf("loaded: %s\nimported: %s", shown[0], shown[1])
	}
}

func TestBenchImportsPatients(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	out, err := exec.Command(builtBinary(t), "bench", "run", "--import", "--nodes", "1", "--shards", "1", "--people", "50",
		"--clients", "1", "--warm-up", "0s", "--measure", "200ms", "--turns", "1").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "importing 50 people") { // the run checks every response
		t.Fatalf("%v: %s", err, out)
	}
}
