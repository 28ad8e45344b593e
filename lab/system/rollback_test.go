package system

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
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

	"vertebra/api"
	"vertebra/api/server/edge"
	"vertebra/bench/prescribing"
	"vertebra/cluster"
	"vertebra/cluster/versions"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// previousRelease returns the program of the previous release, which must be in the root of its source tree.
func previousRelease(t *testing.T) string {
	t.Helper()
	program := os.Getenv("VERTEBRA_PREVIOUS")
	if program == "" {
		t.Skip("VERTEBRA_PREVIOUS is not set; .ci/run released sets it")
	}
	return program
}

// releaseBeforePrevious returns the program of the newest release that cannot run beside this build.
func releaseBeforePrevious(t *testing.T) string {
	t.Helper()
	program := os.Getenv("VERTEBRA_BEFORE_PREVIOUS")
	if program == "" {
		t.Skip("VERTEBRA_BEFORE_PREVIOUS is not set; .ci/run formats sets it")
	}
	return program
}

// rollingCluster is three production nodes whose program can be replaced one at a time.
type rollingCluster struct {
	t        *testing.T
	dir      string
	ports    [3][]string // HTTP, gRPC, admin, peer and gossip
	nodes    [3]*process
	ledger   killLedger
	patients map[string]string // the acknowledged resources, by NHS number
}

func startRollingCluster(t *testing.T, program string) *rollingCluster {
	c := &rollingCluster{t: t, dir: t.TempDir(), patients: map[string]string{}}
	c.ledger.names = rand.New(rand.NewPCG(1, 2))
	for i := range c.ports {
		c.ports[i] = freeAddresses(t, 5)
	}
	if err := prescribing.WriteAuthority(c.dir); err != nil {
		t.Fatal(err)
	}
	c.startAll(program)
	return c
}

func (c *rollingCluster) startAll(program string) {
	for i := range c.nodes {
		c.start(i, program)
	}
	c.await(program, "status", ": healthy")
	for _, p := range c.nodes {
		p.waitReady()
	}
}

// start starts a node without waiting for it. As in the runbook, the hold is a variable, which older releases ignore.
func (c *rollingCluster) start(i int, program string) {
	ports := c.ports[i]
	p := &process{t: c.t, http: ports[0], admin: ports[2]}
	cmd := exec.Command(program, "serve", "--node-id", fmt.Sprint("n", i+1), "--dc", fmt.Sprint("dc", i+1),
		"--data", filepath.Join(c.dir, fmt.Sprint(i)), "--access", "gateway", "--shards", "2", "--election-timeout", "2s",
		"--http", ports[0], "--grpc", ports[1], "--admin", ports[2], "--peer", ports[3], "--gossip", ports[4],
		"--bootstrap-expect", "3", "--join", c.ports[0][4]+","+c.ports[1][4]+","+c.ports[2][4])
	cmd.Args = append(cmd.Args, prescribing.AuthorityFlags(c.dir)...)
	cmd.Env = append(os.Environ(), "VERTEBRA_HOLD_VERSION=true", "VERTEBRA_LOG_LEVEL=debug") // for awaitBackfills
	p.launch(cmd)
	c.nodes[i] = p
}

func (c *rollingCluster) stop(i int) {
	if _, err := c.nodes[i].stop(); err != nil {
		c.t.Fatalf("%v\n%s", err, c.nodes[i].log.String())
	}
}

// await runs a cluster command through the first node until its output contains want.
func (c *rollingCluster) await(program, command, want string) {
	c.t.Helper()
	var out []byte
	defer func() {
		if c.t.Failed() {
			c.t.Logf("cluster %s: %s", command, out)
		}
	}()
	testenv.Eventually(c.t, "cluster "+command+" prints "+want, func() bool {
		out, _ = exec.Command(program, "cluster", command, "--admin", c.nodes[0].admin).CombinedOutput()
		return bytes.Contains(out, []byte(want))
	})
}

// replace restarts a node with a program, writes through it, and reads everything through it.
func (c *rollingCluster) replace(i int, program string) {
	c.stop(i)
	c.start(i, program)
	c.nodes[i].waitReady()
	c.await(program, "status", ": healthy")
	c.use(i)
}

// checkRejected restarts the last node with a program that must not connect. Both sides must log the advice, and the
// other nodes must keep serving.
func (c *rollingCluster) checkRejected(program, advice string) {
	c.stop(2)
	c.start(2, program)
	for _, p := range c.nodes {
		testenv.Eventually(c.t, "each node logs: "+advice, func() bool { return strings.Contains(p.log.String(), advice) })
	}
	c.use(0)
	c.use(1)
}

// use writes through a node, and reads everything through it.
func (c *rollingCluster) use(i int) {
	for range 4 {
		w := c.ledger.newborn()
		created := c.request(i, w.method, w.path, w.id, string(w.body))
		c.patients[gjson.Get(created, "id").Str] = created
	}
	for number, created := range c.patients {
		read := c.request(i, http.MethodGet, "/Patient/"+number, uuid.NewString(), "")
		if fields := "[meta.versionId,name,birthDate,address]"; gjson.Get(read, fields).Raw != gjson.Get(created, fields).Raw {
			c.t.Errorf("n%d returns %s\nfor %s", i+1, read, created)
		}
	}
}

// request retries a request while the node responds with 503, and returns the body of the successful response.
func (c *rollingCluster) request(i int, method, path, id, body string) string {
	c.t.Helper()
	var status int
	var text []byte
	testenv.Eventually(c.t, method+" succeeds", func() bool {
		req, err := http.NewRequest(method, c.nodes[i].base()+servecmd.DemographicsPath+path, strings.NewReader(body))
		if err != nil {
			c.t.Fatal(err)
		}
		for name, value := range gatewayHeaders() {
			req.Header.Set(name, value)
		}
		req.Header.Set("X-Request-ID", id)
		req.Header.Set("Content-Type", "application/json")
		resp, err := plainClient.Do(req)
		if err != nil {
			c.t.Fatal(err)
		}
		defer resp.Body.Close()
		if text, err = io.ReadAll(resp.Body); err != nil {
			c.t.Fatal(err)
		}
		status = resp.StatusCode
		return status != http.StatusServiceUnavailable
	})
	if status/100 != 2 {
		c.t.Fatalf("%s: %d %s", method, status, text)
	}
	return string(text)
}

// awaitBackfills waits until both shards have had the backfills that are new in this release.
func (c *rollingCluster) awaitBackfills() {
	for _, b := range api.NewNode().Configure(cluster.Config{}).Backfills {
		if b.Since < versions.Newest {
			continue
		}
		testenv.Eventually(c.t, "the backfill "+b.Name+" has ended", func() bool {
			logs := c.nodes[0].log.String() + c.nodes[1].log.String() + c.nodes[2].log.String()
			return strings.Contains(logs, "shard=1 backfill="+b.Name+" decisions=") &&
				strings.Contains(logs, "shard=2 backfill="+b.Name+" decisions=")
		})
	}
}

// TestRollbackOfARollingUpgrade upgrades every node with the version held, rolls every node back, and upgrades again,
// all under load. The lived-in population that the previous release stored must read the same throughout.
func TestRollbackOfARollingUpgrade(t *testing.T) {
	previous, current := previousRelease(t), builtBinary(t)
	t.Parallel()
	c := startRollingCluster(t, previous)
	population := newLivedIn(c, previous)
	stopLoad := population.startLoad()
	for round, program := range []string{current, previous, current} {
		c.replace(0, program)
		c.replace(1, program)
		if program == current {
			c.await(current, "finalise", "upgrade, start or remove n3 first")
		}
		c.replace(2, program)
		if program == current {
			c.await(current, "status", "by n1, n2, n3, so the upgrade can be rolled back")
		}
		c.await(program, "check", ": 0 findings")
		population.check([]string{"after the upgrade", "after the rollback", "after the second upgrade"}[round])
	}
	c.await(current, "finalise", "the upgrade is finalised")
	c.awaitBackfills()
	stopLoad()
	population.check("after the backfills")
	population.finishPrescriptions()
	c.await(current, "check", ": 0 findings")
	c.checkRejected(previous, "install the release of the other nodes")
	c.replace(2, current)
	c.await(current, "check", ": 0 findings")
}

// TestSkippingAReleaseNeedsAStop starts this build beside the release before the previous one, and then beside the
// previous one while that holds the older version. Neither works, but stopping all nodes does.
func TestSkippingAReleaseNeedsAStop(t *testing.T) {
	skipped, previous, current := releaseBeforePrevious(t), previousRelease(t), builtBinary(t)
	c := startRollingCluster(t, skipped)
	c.use(2)
	c.checkRejected(current, "must not skip a release")
	c.replace(2, skipped)
	for i := range c.nodes {
		c.replace(i, previous)
	}
	c.checkRejected(current, "must not skip a release")
	for i := range c.nodes {
		c.stop(i)
	}
	c.startAll(current)
	c.await(current, "status", "by n1, n2, n3, so the upgrade can be rolled back")
	c.checkRejected(skipped, "install the release of the other nodes")
	c.replace(2, current)
	c.await(current, "finalise", "the upgrade is finalised")
	c.await(current, "check", ": 0 findings")
}

// TestSkippingAReleaseOnAMajorityIsFinal upgrades only two nodes during a stop. They serve, and run the backfills of the
// skipped release, so the old one must not return: its writes would lack what those backfills add.
func TestSkippingAReleaseOnAMajorityIsFinal(t *testing.T) {
	const advice = "install the release of the other nodes"
	skipped, current := releaseBeforePrevious(t), builtBinary(t)
	c := startRollingCluster(t, skipped)
	c.use(2)
	for i := range c.nodes {
		c.stop(i)
	}
	for i, program := range []string{current, current, skipped} {
		c.start(i, program)
	}
	c.nodes[0].waitReady()
	c.nodes[1].waitReady()
	c.checkRejected(skipped, advice)
	for i := range c.nodes {
		c.stop(i)
	}
	for i := range 2 {
		c.start(i, skipped)
	}
	for _, p := range c.nodes[:2] {
		p.awaitExit()
		if log := p.log.String(); !strings.Contains(log, "this build is older than the cluster: "+advice) {
			t.Errorf("the old release exited for another reason:\n%s", log)
		}
	}
	c.startAll(current)
	c.use(2)
	c.await(current, "check", ": 0 findings")
}

// TestRollbackKeepsEveryService sends the requests of all transcripts to three nodes that hold the previous release's
// version. The previous release must then know every table, return every resource, and serve the same requests.
func TestRollbackKeepsEveryService(t *testing.T) {
	previous, current := previousRelease(t), builtBinary(t)
	t.Parallel()
	data := t.TempDir()
	web, grpc, admin := freeAddresses(t, 3)[0], freeAddresses(t, 3)[0], freeAddresses(t, 3)[0]
	start := func(program string, flags ...string) *process {
		arguments := []string{"dev", "--nodes", "3", "--patients", "0", "--election-timeout", "2s", "--data", data}
		p := startAt(t, program, web, grpc, admin, append(arguments, flags...)...)
		testenv.Eventually(t, "all nodes are ready", func() bool { return strings.Contains(p.out.String(), "/metrics") })
		return p
	}
	stop := func(p *process) {
		if _, err := p.stop(); err != nil {
			t.Fatalf("%v\n%s", err, p.log.String())
		}
	}
	stop(start(previous))

	p := start(current, "--hold-version")
	player := &transcriptPlayer{base: p.base(), admin: "http://" + admin}
	reads := sendAllTranscripts(t, player)
	written := repeatReads(t, player, reads)
	stop(p)
	checkOnlyKnownTables(t, filepath.Join(data, "n1"), filepath.Dir(previous))

	p = start(previous)
	services := map[string]int{}
	for i, got := range repeatReads(t, player, reads) {
		want := written[i]
		if want.status != http.StatusOK {
			continue // a later request deleted or hid the resource
		}
		if strings.Contains(got.body, edge.NoSuchPath) {
			continue // the route is new
		}
		services[serviceOf(reads[i].path)]++
		same := sameResource(got.body, want.body)
		if got.status != want.status || got.etag != want.etag || want.etag != "" && !same {
			t.Errorf("GET %s after the rollback:\n%d %s %.700s\nbefore:\n%s %.700s",
				reads[i].path, got.status, got.etag, got.body, want.etag, want.body)
		}
	}
	t.Log("reads by service:", services)
	if len(services) < 30 {
		t.Errorf("only %d services were read", len(services))
	}
	out, err := exec.Command(previous, "cluster", "check", "--admin", admin).CombinedOutput()
	if err != nil {
		t.Errorf("cluster check: %v\n%s", err, out)
	}
	sendAllTranscripts(t, player)
	stop(p)
	for line := range strings.Lines(p.log.String()) {
		if strings.Contains(line, "level=ERROR") {
			t.Errorf("the previous release logged: %s", line)
		}
	}
}

// sendAllTranscripts sends the requests of the transcripts without their checks, and without anything that resets the
// store or moves its clock. It fails the test on status 500, and returns the GET requests that succeeded.
func sendAllTranscripts(t *testing.T, p *transcriptPlayer) (reads []*transcriptRequest) {
	files, err := filepath.Glob(filepath.Join("testdata", "cases", "*.txt"))
	if err != nil {
		t.Fatal(err)
	}
	keepsData := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return regexp.MustCompile(`"reset": ?true`).ReplaceAllString(string(text), `"reset":false`)
	}
	p.names, p.seed = map[string]string{}, []byte(keepsData(filepath.Join("testdata", "cases", "seed.json")))
	send := func() {
		r := &p.request
		invalidates := bytes.Contains(r.body.Bytes(), []byte(`"invalidated"`)) // only a reset undoes it
		if p.sent || invalidates || strings.HasSuffix(r.path, "/sandbox/v1/clock") || strings.Contains(r.path, "://{") {
			return
		}
		p.send(t)
		if p.status == http.StatusInternalServerError {
			t.Errorf("%s %s: %d %s", r.method, r.path, p.status, p.body)
		}
		if r.method == http.MethodGet && p.status == http.StatusOK {
			reads = append(reads, &transcriptRequest{
				method: r.method, path: r.path, header: r.header, mailbox: r.mailbox, persona: r.persona,
			})
		}
	}
	defer p.reseed(t)
	for _, file := range files {
		p.reseed(t) // an earlier file may have restricted or merged the patients
		p.now = time.Now()
		for line := range strings.Lines(keepsData(file)) {
			for name, value := range p.names {
				line = strings.ReplaceAll(line, "{{"+name+"}}", value)
			}
			line = strings.TrimRight(line, "\n")
			switch mark, rest, _ := strings.Cut(line, " "); {
			case slices.Contains([]string{"", "#", ">", "|", "||", "@"}, mark), mark == "<" && strings.Contains(rest, " > "):
				if mark == "<" {
					send()
				}
				p.step(t, line)
			case mark == "$":
				send()
				name, path, _ := strings.Cut(rest, " ")
				if strings.HasPrefix(path, "@") || gjson.GetBytes(p.body, path).String() != "" {
					p.name(t, name+" "+path)
				}
			default:
				send()
			}
		}
	}
	return reads
}

// repeatReads sends the requests again, and returns the responses.
func repeatReads(t *testing.T, p *transcriptPlayer, reads []*transcriptRequest) (responses []killResponse) {
	for _, r := range reads {
		p.request, p.sent = transcriptRequest{method: r.method, path: r.path, header: r.header}, false
		if r.mailbox != "" {
			r.header.Set("Authorization", mailboxAuthorization(r.mailbox))
		}
		p.send(t)
		responses = append(responses, killResponse{p.status, p.header.Get("ETag"), string(p.body)})
	}
	return responses
}

// sameResource reports whether two bodies are equal, apart from the order of their JSON fields and a bundle's time.
func sameResource(a, b string) bool {
	canonical := func(body string) string {
		body = strings.Replace(body, `"timestamp":`+gjson.Get(body, "timestamp").Raw, `"timestamp":null`, 1)
		return gjson.Get(body, `@pretty:{"sortKeys":true}`).Raw
	}
	return canonical(a) == canonical(b)
}

// serviceOf returns the first segment of a transcript's path, or "" for demographics.
func serviceOf(path string) string {
	if rest, ok := strings.CutPrefix(path, "//"); ok {
		service, _, _ := strings.Cut(rest, "/")
		return service
	}
	return ""
}

// checkOnlyKnownTables fails the test if a data directory has records in a table that a source tree does not declare.
func checkOnlyKnownTables(t *testing.T, dir, source string) {
	declarations, err := os.ReadFile(filepath.Join(source, "storage", "record", "key.go"))
	if err != nil {
		t.Fatal(err)
	}
	store, err := storage.Open(dir, storage.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	shards, err := store.OpenAllShards()
	if err != nil {
		t.Fatal(err)
	}
	used := map[int]bool{}
	for _, s := range shards {
		view, err := s.View(s.AppliedIndex())
		if err != nil {
			t.Fatal(err)
		}
		for table := 1; table < int(record.Documents); table++ {
			for _, err := range view.Records(record.Table(table), 0, record.ControlSlot) {
				used[table] = true
				if err != nil {
					t.Error(err)
				}
				break
			}
		}
		view.Close()
	}
	for table := range used {
		if !bytes.Contains(declarations, fmt.Appendf(nil, " Table = %d\n", table)) {
			t.Errorf("table %d has records, although the previous release does not know it", table)
		}
	}
	t.Logf("%d tables have records", len(used))
	if len(used) < 70 {
		t.Error("the transcripts wrote to too few tables")
	}
}
