package simulation

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/demographics"
	"vertebra/bench/call"
	"vertebra/bench/prescribing"
	"vertebra/bench/workloads"
)

// workload is the clients of one service, with a check of their responses. Its exported fields are its history. They
// are saved as JSON, and [check] uses nothing else.
type workload interface {
	// work sets up its data and calls ready, which lets the faults begin. It then uses the service while client.rest
	// returns true, and finally reads the healed cluster's state.
	work(w *world, ready func())
	// check checks the history against the service's guarantees.
	check(v *verdict)
}

// newWorkloads returns the workloads of every run, by name.
func newWorkloads() map[string]workload {
	return map[string]workload{
		"records":       &records{},
		"lives":         &lives{},
		"deliveries":    &deliveries{},
		"prescriptions": &prescriptions{},
		"alarms":        &alarms{},
		"extracts":      &extracts{},
		"accesses":      &accesses{},
		"handovers":     &handovers{},
		"cancellations": &cancellations{},
		"opt-outs":      &optOuts{},
		"vaccinations":  &vaccinations{},
		"recalls":       &recalls{},
		"deaths":        &deaths{},
		"submissions":   &submissions{},
		"bookings":      &bookings{},
		"proxies":       &proxies{},
		"registrations": &registrations{},
		"backups":       &backups{},

		"archived accesses": &archivedAccesses{},
	}
}

// verdict is the result of checking a history.
type verdict struct {
	checked  int // operations
	findings []finding
}

func (v *verdict) report(kind, format string, arguments ...any) {
	if len(v.findings) < 2*maxFindings {
		v.findings = append(v.findings, finding{kind, fmt.Sprintf(format, arguments...)})
	}
}

// client is an API client that can reach every machine. It is not safe for concurrent use.
type client struct {
	*call.Client
	w    *world
	name string
	rng  *rand.Rand
	// last is the target of the latest request.
	last *machine
	// sent is how often net/http sent the latest request, and sentInAll the sum for all requests.
	sent, sentInAll int
}

// client returns a client with the given identity headers. The name seeds its random numbers. The caller must close it.
func (w *world) client(name string, who http.Header) *client {
	c := &client{Client: call.NewClient(who, requestTimeout), w: w, name: name, rng: newRand(w.plan.Seed, name)}
	c.SetDialer(w.dial)
	return c
}

// dial connects a client.
func (w *world) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return w.net.Host("127.0.1.1").Dial(ctx, address)
}

// clinician returns the gateway headers of a healthcare worker.
func clinician() http.Header {
	return http.Header{
		"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"simulation"}, "Nhsd-Identity-Uuid": {"1"},
		"Nhsd-User-Role-Ids": {"1"}, "Nhsd-User-Roles": {"R8000"}, "Nhsd-Session-Urid": {"1"},
	}
}

// Slow clients would rarely have a request in flight when a fault occurs, and fast ones would use too much CPU per
// simulated second. Clients therefore speed up around some faults, for rushLasts.
const (
	rushLasts  = 4 * time.Second
	rushFaster = 40
)

// speedUp speeds up all clients.
func (w *world) speedUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.rush)
	w.rush, w.rushes = make(chan struct{}), w.bus.Now()+rushLasts
}

// rest pauses between two operations, normally for about usual. It reports false once the cluster has healed.
func (w *world) rest(dice *rand.Rand, usual time.Duration) bool {
	w.mu.Lock()
	rush, hurries := w.rush, w.bus.Now() < w.rushes
	w.mu.Unlock()
	if !hurries {
		select {
		case <-time.After(upTo(dice, 2*usual*time.Duration(w.plan.Shape.Rest))):
			return !isClosed(w.healed)
		case <-rush:
		case <-w.healed:
		}
	}
	return w.sleepUnless(upTo(dice, 2*max(usual/rushFaster, 90*time.Millisecond)), w.healed) && !isClosed(w.healed)
}

func (c *client) rest(usual time.Duration) bool { return c.w.rest(c.rng, usual) }

// servedWithin is how long a healed cluster may take to serve a request or finish its pending work.
const servedWithin = 3 * time.Minute

// until retries an operation on random machines until it succeeds. If it still fails long after the cluster has healed,
// until records a finding and reports false.
func (c *client) until(what string, try func(*machine) error) bool {
	const longestPause = 3 * time.Second
	var healed time.Duration
	logged := false
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, longestPause) {
		c.last = oneOf(c.rng, c.w.machines...)
		err := try(c.last)
		if err == nil {
			return true
		}
		if pause == longestPause && !logged {
			c.w.logf("%s: %s keeps failing, last at %s: %.400v", c.name, what, c.last.name, err)
			logged = true
		}
		if healed == 0 && isClosed(c.w.healed) {
			healed = c.w.bus.Now()
		}
		if healed > 0 && c.w.bus.Now() > healed+servedWithin {
			c.w.report("not served", "%s: %s at %s: %v", c.name, what, c.last.name, err)
			return false
		}
		c.w.sleep(pause)
	}
}

// send repeats a request with the same id until a node processes it, and returns the zero response if none does. It
// discards one in eight responses to writes, to force retries.
func (c *client) send(port int, r call.Request) (a call.Response) {
	c.until(r.Method, func(m *machine) (err error) {
		if a, err = c.try(m, port, r); err == nil && r.Method != http.MethodGet && c.rng.IntN(8) == 0 {
			a, err = c.try(oneOf(c.rng, c.w.machines...), port, r)
		}
		return err
	})
	return a
}

// try sends a request once, and returns an error unless the node processed it.
func (c *client) try(m *machine, port int, r call.Request) (call.Response, error) {
	var sent atomic.Int32
	trace := &httptrace.ClientTrace{WroteHeaders: func() { sent.Add(1) }}
	a, err := c.Send(httptrace.WithClientTrace(c.w.ctx, trace), m.address(port), r)
	c.sent = max(int(sent.Load()), 1)
	c.sentInAll += c.sent
	if a.Status == http.StatusForbidden && c.sent > 1 {
		return call.Response{}, errors.New("net/http has sent it again over a new connection, with a nonce that is spent")
	}
	if a.Status == http.StatusInternalServerError {
		c.w.report("status 500", "%s: %s at %s: %s", c.name, r.Method, m.name, a.Body)
	}
	if err == nil && !a.OutcomeKnown() {
		return call.Response{}, fmt.Errorf("status %d %s", a.Status, a.Body)
	}
	return a, err
}

// expect reports whether a response has the given status, and records a finding otherwise.
func (c *client) expect(status int, what string, a call.Response) bool {
	if a.Status != status && a.Status != 0 {
		c.w.report("wrong answer", "%s: %s at %s: status %d %.400s", c.name, what, c.last.name, a.Status, a.Body)
	}
	return a.Status == status
}

// sender returns send for the shared workloads.
func (c *client) sender() workloads.Sender {
	return func(r call.Request) call.Response { return c.send(httpPort, r) }
}

// passed reports whether a step of a shared workload succeeded, and records a finding otherwise.
func (c *client) passed(err error) bool {
	failure, ok := errors.AsType[*workloads.StatusError](err)
	switch {
	case ok && failure.Response.Status == 0: // until has recorded it
	case ok:
		c.w.report("wrong answer", "%s at %s: %v: %.400s", c.name, c.last.name, err, failure.Response.Body)
	case err != nil:
		c.w.report("wrong answer", "%s: %v", c.name, err)
	}
	return err == nil
}

// post returns a request with a body.
func post(path, format string, arguments ...any) call.Request {
	r := call.New(http.MethodPost, path)
	r.Body = fmt.Appendf(nil, format, arguments...)
	return r
}

// load stores a patient as `vertebra load` does. Loads have no request id, so after an attempt with an unknown outcome
// it waits until that attempt can no longer take effect.
func (c *client) load(line string) bool {
	tries := 0
	loaded := c.until("a load", func(m *machine) error {
		tries++
		conn, err := grpc.NewClient("passthrough:///"+m.address(grpcPort), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return c.w.dial(ctx, "tcp", address) }))
		if err != nil {
			return err
		}
		defer conn.Close()
		ctx, cancel := context.WithTimeout(c.w.ctx, requestTimeout)
		defer cancel()
		ctx = metadata.AppendToOutgoingContext(ctx, "nhsd-access-mode", "application-restricted", "nhsd-application-id", "loader", "nhsd-scopes", access.LoadScope)
		put := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(line)}}
		_, err = vertebrav1.NewLocatorClient(conn).Write(ctx, &vertebrav1.WriteRequest{Write: put})
		if status.Code(err) == codes.Internal {
			c.w.report("status 500", "%s: a load at %s: %v", c.name, m.name, err)
		}
		return err
	})
	if tries > 1 {
		c.w.sleep(2 * requestTimeout)
	}
	return loaded
}

// patient is a synthetic patient.
type patient struct {
	// Place is an index that determines the NHS number and the name. Each workload has its own range.
	Place            int
	Restricted, Dead bool
}

// The first patient index of each workload. Prescriptions start at 0.
const (
	firstSubscribed = 1000
	firstAccessed   = 2000
	firstArchived   = 2100
	firstHandedOver = 2500
	firstBackedUp   = 2900
	firstLife       = 3000
	firstProxy      = 7490
	firstApplicant  = 7500
	firstVaccinated = 8000
	firstRecalled   = 8050
	firstRegistered = 8100
	firstBooked     = 8200
	firstSubmitted  = 8700
	firstExtracted  = 8800
	firstOptedOut   = 9000
)

// allocateNumber returns the NHS number for a patient whom a node creates. It lies above the ranges of all workloads,
// because a load is rejected if its number already belongs to another person.
func allocateNumber() (fhir.Number, error) {
	return demographics.Allocate(cryptorand.Reader, demographics.NumberRange{First: 999_500_000, Last: 999_999_999})
}

func (p patient) number() string { return prescribing.Number(p.Place) }

func (p patient) family() string {
	name := []byte("Sim")
	for n := p.Place; n > 0; n /= 10 {
		name = append(name, "adeiklmnor"[n%10])
	}
	return string(name)
}

// resource returns the Patient resource, registered with a practice.
func (p patient) resource(practice string) string {
	security, death := "U", ""
	if p.Restricted {
		security = "R"
	}
	if p.Dead {
		death = `"deceasedDateTime":"2026-12-01T10:00:00+00:00",`
	}
	return fmt.Sprintf(`{"resourceType":"Patient","id":%q,"meta":{"security":[{"code":%q}]},%s`+
		`"name":[{"id":"n1","use":"usual","family":%q,"given":["Ada"]}],"gender":"male","birthDate":"1980-01-01",`+
		`"address":[{"id":"a1","use":"home","line":["1 Test Street","Leeds"],"postalCode":"LS1 4AP"}],`+
		`"generalPractitioner":[{"id":"g1","type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":%q}}]}`,
		p.number(), security, death, p.family(), practice)
}

// read returns the request that reads the patient.
func (p patient) read() call.Request {
	return call.New(http.MethodGet, call.Demographics+"/Patient/"+p.number())
}

// isClosed reports whether a channel is closed.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
