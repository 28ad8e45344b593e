package system

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
)

var (
	kills    = flag.Int("kills", 0, "how often TestKill9 kills the node (default 1, or 3 with long tests)")
	killSeed = flag.Uint64("kill-seed", 1, "what TestKill9 draws people, names and moments from")
)

// TestKill9 kills a node while patients are loaded, patched and created, and restarts it. Acknowledged writes must be
// intact and searchable, unacknowledged ones must be atomic, and every retry must return the original response without
// further effect. Finally, `vertebra check` must have no findings.
//
// To avoid quadratic work, each round's patients are checked fully after that round, and only for content at the end.
func TestKill9(t *testing.T) {
	t.Parallel()
	binary, data := builtBinary(t), t.TempDir()
	moments := rand.New(rand.NewPCG(*killSeed, 9))
	ledger := &killLedger{made: people.New(*killSeed), names: rand.New(rand.NewPCG(*killSeed, 10))}
	p := startServe(t, binary, data)
	var total killCounts
	var slowest time.Duration
	kills := cmp.Or(*kills, testenv.Size(1, 3))
	for kill := range kills {
		round := ledger.begin()
		load := startKillLoad(t, p, ledger)
		load.waitProven(p)
		after := moments.IntN(testenv.Size(200, 3000))
		load.waitSent(p, after)
		p.Kill()
		load.wait()
		began := time.Now()
		p = startServe(t, binary, data)
		ready := time.Since(began).Round(time.Millisecond)
		counts := newKillAuditor(t, p, ledger).audit(round)
		t.Logf("kill %d after %d more people: ready after %v; %v", kill+1, after, ready, counts)
		total, slowest = total.plus(counts), max(slowest, ready)
	}
	newKillAuditor(t, p, ledger).contents(ledger.people)
	if _, err := p.stop(); err != nil {
		t.Errorf("SIGTERM: %v\n%s", err, p.log.String())
	}
	out, err := exec.Command(binary, "check", "--data", data).CombinedOutput()
	if err != nil || !strings.HasSuffix(strings.TrimSpace(string(out)), ": 0 findings") {
		t.Errorf("check: %v\n%s", err, out)
	}
	t.Logf("%d kills, ready after %v at most; %v; %s", kills, slowest, total, bytes.TrimSpace(out))
}

// killLedger records the clients' requests and responses.
type killLedger struct {
	made *people.Generator

	mu     sync.Mutex
	names  *rand.Rand
	people []*killPerson // indexed as in made
	writes []*killWrite  // of this round
}

// killPerson is the expected state of a patient that was sent to the node.
type killPerson struct {
	index int
	// acked is true if the load was acknowledged. version is the last acknowledged version.
	acked   bool
	version uint64
	// family is the name from the last acknowledged PATCH, or "" if there was none.
	family string
}

// killWrite is a PATCH or a POST that was sent.
type killWrite struct {
	method, path, etag, id string
	body                   []byte
	// A PATCH renames person to family. A POST creates a patient with family and birthDate.
	person            *killPerson
	family, birthDate string
	// resp is nil while the outcome is unknown.
	resp *killResponse
}

// killResponse is a response as the client sees it.
type killResponse struct {
	status     int
	etag, body string
}

// begin starts a round and returns the index of its first patient.
func (l *killLedger) begin() int {
	l.writes = nil
	return len(l.people)
}

// next adds count patients to the ledger.
func (l *killLedger) next(count int) []*killPerson {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := len(l.people)
	for i := range count {
		l.people = append(l.people, &killPerson{index: from + i})
	}
	return l.people[from:]
}

// uniqueName returns a unique name.
func (l *killLedger) uniqueName() string {
	name := make([]byte, 10)
	for i := range name {
		name[i] = "aeioubdfgklmnprstvz"[l.names.IntN(19)]
	}
	name[0] &^= 0x20
	return string(name)
}

// rename records and returns a PATCH that renames a patient.
func (l *killLedger) rename(p *killPerson) *killWrite {
	made := l.made.Person(p.index)
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &killWrite{
		method: http.MethodPatch, path: "/Patient/" + string(made.Number), etag: fmt.Sprintf(`W/"%d"`, p.version), id: uuid.NewString(),
		person: p, family: l.uniqueName(),
	}
	w.body = fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/name/0/id","value":%q},{"op":"replace","path":"/name/0/family","value":%q}]}`,
		gjson.GetBytes(made.Resource, "name.0.id").String(), w.family)
	l.writes = append(l.writes, w)
	return w
}

// newborn records and returns a POST that creates a patient.
func (l *killLedger) newborn() *killWrite {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &killWrite{method: http.MethodPost, path: "/Patient", id: uuid.NewString(), family: l.uniqueName(),
		birthDate: time.Date(1950, 1, 1+l.names.IntN(20000), 0, 0, 0, 0, time.UTC).Format(time.DateOnly)}
	w.body = fmt.Appendf(nil, `{"resourceType":"Patient","name":[{"use":"usual","period":{"start":"2020-01-01"},"given":["Nova"],"family":%q}],`+
		`"gender":"female","birthDate":%q,"address":[{"use":"home","period":{"start":"2020-01-01"},"line":["1 Test Street","","","Leeds",""],"postalCode":"LS1 4AP"}],`+
		`"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority","extension":[`+
		`{"url":"registeringAuthorityType","valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType","code":"x"}]}},`+
		`{"url":"organisationIdentifier","valueString":"Y12345"}]}]}`, w.family, w.birthDate)
	l.writes = append(l.writes, w)
	return w
}

// acknowledge records the response to a write.
func (l *killLedger) acknowledge(w *killWrite, a *killResponse) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.resp = a
	if w.person != nil {
		w.person.version++
		w.person.family = w.family
	}
}

// ordinary reports whether a patient is current and unrestricted.
func ordinary(made people.Person) bool {
	return made.Live && gjson.GetBytes(made.Resource, "meta.security.0.code").String() == "U"
}

// killClient is a client of one node process. It sends gateway headers.
type killClient struct {
	base    string
	http    *http.Client
	locator vertebrav1.LocatorClient
	ctx     context.Context
}

func gatewayHeaders() map[string]string {
	return map[string]string{"NHSD-Access-Mode": "user-restricted", "NHSD-Application-ID": "kill-test", "NHSD-Scopes": "vertebra:load"}
}

func newKillClient(t *testing.T, p *process) *killClient {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+p.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	transport := &http.Transport{MaxIdleConnsPerHost: 16}
	t.Cleanup(transport.CloseIdleConnections)
	c := &killClient{base: p.base() + servecmd.DemographicsPath, locator: vertebrav1.NewLocatorClient(conn), ctx: t.Context(),
		http: &http.Client{Transport: transport, Timeout: testenv.HangTimeout}}
	for name, value := range gatewayHeaders() {
		c.ctx = metadata.AppendToOutgoingContext(c.ctx, strings.ToLower(name), value)
	}
	return c
}

// repeatWhile calls send until it returns false, or until the node must be hung.
func repeatWhile(send func() (retryable bool)) {
	pace := time.NewTicker(50 * time.Millisecond)
	defer pace.Stop()
	for deadline := time.Now().Add(testenv.HangTimeout); send() && time.Now().Before(deadline); {
		<-pace.C
	}
}

// send sends a request over HTTP. Like a real client, it repeats the request while an overloaded node rejects it with
// 429, or while the response has one of the given statuses.
func (c *killClient) send(w *killWrite, retryable ...int) (resp *killResponse, err error) {
	repeatWhile(func() bool {
		resp, err = c.sendOnce(w)
		return err == nil && (resp.status == http.StatusTooManyRequests || slices.Contains(retryable, resp.status))
	})
	return resp, err
}

// sendOnce sends a request once: net/http repeats neither PATCH nor POST.
func (c *killClient) sendOnce(w *killWrite) (*killResponse, error) {
	request, err := http.NewRequestWithContext(c.ctx, w.method, c.base+w.path, bytes.NewReader(w.body))
	if err != nil {
		return nil, err
	}
	for name, value := range gatewayHeaders() {
		request.Header.Set(name, value)
	}
	request.Header.Set("X-Request-ID", w.id)
	switch w.method {
	case http.MethodPatch:
		request.Header.Set("If-Match", w.etag)
		request.Header.Set("Content-Type", "application/json-patch+json")
	case http.MethodPost:
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return &killResponse{response.StatusCode, response.Header.Get("ETag"), string(body)}, err
}

// wanted returns the status of a successful write.
func (w *killWrite) wanted() int {
	if w.method == http.MethodPost {
		return http.StatusCreated
	}
	return http.StatusOK
}

// killLoad is the workload that runs while the node is killed.
type killLoad struct {
	t      *testing.T
	client *killClient
	ledger *killLedger
	// loaded passes patients to the goroutines that rename them.
	loaded  chan *killPerson
	workers sync.WaitGroup
	// proven has a channel for each kind of write, which is closed at its first acknowledgement.
	proven [3]chan struct{}
	first  [3]sync.Once
}

const (
	killBatch    = 64
	killInFlight = 8
	killPatchers = 4
	killPosters  = 2
	killLoads    = 0
	killPatches  = 1
	killPosts    = 2
)

func startKillLoad(t *testing.T, p *process, ledger *killLedger) *killLoad {
	l := &killLoad{t: t, client: newKillClient(t, p), ledger: ledger, loaded: make(chan *killPerson, killPatchers)}
	for i := range l.proven {
		l.proven[i] = make(chan struct{})
	}
	l.workers.Go(l.load)
	for range killPatchers {
		l.workers.Go(l.patch)
	}
	for range killPosters {
		l.workers.Go(func() {
			for l.write(ledger.newborn(), killPosts) {
			}
		})
	}
	return l
}

func (l *killLoad) wait() { l.workers.Wait() }

func (l *killLoad) seen(kind int) { l.first[kind].Do(func() { close(l.proven[kind]) }) }

// waitProven waits until a write of each kind is acknowledged, so that the kill interrupts real work.
func (l *killLoad) waitProven(p *process) {
	l.t.Helper()
	limit := time.After(testenv.HangTimeout)
	for kind, seen := range l.proven {
		select {
		case <-seen:
		case <-p.Done():
			l.wait()
			l.t.Fatalf("the node ended by itself: %v\n%s", p.Err(), p.log.String())
		case <-limit:
			p.Kill()
			l.wait()
			l.t.Fatalf("nothing of kind %d was acknowledged\n%s", kind, p.log.String())
		}
	}
}

// waitSent waits until count more people have been sent.
func (l *killLoad) waitSent(p *process, count int) {
	l.t.Helper()
	sent := func() int {
		l.ledger.mu.Lock()
		defer l.ledger.mu.Unlock()
		return len(l.ledger.people)
	}
	want := sent() + count
	awaitLong(l.t, "more people are sent", func() bool { p.checkRunning(); return sent() >= want })
}

// load streams people until the node is gone.
func (l *killLoad) load() {
	defer close(l.loaded)
	stream, err := l.client.locator.Stream(l.client.ctx)
	if err != nil {
		l.t.Errorf("stream: %v", err)
		return
	}
	places := make(chan struct{}, testenv.Size(2, killInFlight))
	gone := make(chan struct{})
	var batches sync.Map
	go func() {
		defer close(gone)
		for {
			response, err := stream.Recv()
			if err != nil {
				return
			}
			sent, _ := batches.LoadAndDelete(response.GetId())
			l.loadedAll(sent.([]*killPerson), response.GetResults())
			<-places
		}
	}()
	for id := uint64(1); ; id++ {
		select {
		case places <- struct{}{}:
		case <-gone:
			return
		}
		batch := l.ledger.next(killBatch)
		batches.Store(id, batch)
		if stream.Send(l.ledger.putAll(id, batch)) != nil {
			<-gone
			return
		}
	}
}

// putAll returns the stream request that loads a batch of patients.
func (l *killLedger) putAll(id uint64, batch []*killPerson) *vertebrav1.StreamRequest {
	request := &vertebrav1.StreamRequest{Id: id}
	for _, p := range batch {
		put := &vertebrav1.PutPerson{Json: l.made.Person(p.index).AppendLine(nil)}
		request.Operations = append(request.Operations, &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: put}})
	}
	return request
}

// loadedAll records the results of a batch and offers some of its patients for renaming.
func (l *killLoad) loadedAll(batch []*killPerson, results []*vertebrav1.Result) {
	for i, r := range results {
		if r.GetError() != nil {
			// Only retryable errors are expected.
			if r.GetError().GetRetryAfter() == nil {
				l.t.Errorf("person %d: %s", batch[i].index, r.GetError().GetOutcome())
			}
			continue
		}
		l.ledger.mu.Lock()
		batch[i].acked, batch[i].version = true, r.GetHeld().GetRecords()[0].GetVersion()
		l.ledger.mu.Unlock()
		l.seen(killLoads)
		if ordinary(l.ledger.made.Person(batch[i].index)) {
			select {
			case l.loaded <- batch[i]:
			default:
			}
		}
	}
}

// patch renames people, each twice, until the node is gone.
func (l *killLoad) patch() {
	for p := range l.loaded {
		for range 2 {
			if !l.write(l.ledger.rename(p), killPatches) {
				break
			}
		}
	}
}

// write sends a write, records the response and reports whether the write succeeded.
func (l *killLoad) write(w *killWrite, kind int) bool {
	resp, err := l.client.send(w, http.StatusServiceUnavailable) // until the node recovers or is killed
	if err != nil {
		return false
	}
	switch resp.status {
	case w.wanted():
		l.ledger.acknowledge(w, resp)
		l.seen(kind)
		return true
	default:
		l.t.Errorf("%s %s: %d %s", w.method, w.path, resp.status, resp.body)
	}
	return false
}
