package simulation

import (
	"context"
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

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/bench/prescribing"
)

// workload is the clients of one service, with the check of what they were told. Its exported fields are its history: they
// are kept as JSON, and judge looks at nothing else.
type workload interface {
	// work sets up what it needs and calls ready, which lets the faults begin. Then it uses the service while client.rest
	// returns true, and at the end reads what the healed cluster has.
	work(w *world, ready func())
	// judge holds the history to the service's promises.
	judge(v *verdict)
}

// workloads are those of every run, by name. The clients of a new service are a file and a line here.
func workloads() map[string]workload {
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
		"backups":       &backups{},
	}
}

// verdict is what a workload's history comes to.
type verdict struct {
	checked  int // operations
	findings []finding
}

func (v *verdict) find(kind, format string, arguments ...any) {
	if len(v.findings) < 2*mostFindings {
		v.findings = append(v.findings, finding{kind, fmt.Sprintf(format, arguments...)})
	}
}

// client is one caller, used by one goroutine. It reaches every machine.
type client struct {
	*call.Client
	w    *world
	name string
	dice *rand.Rand
	// last is the machine that it has asked last.
	last *machine
}

// client returns a caller that the header identifies. Its name gives its dice. Close it.
func (w *world) client(name string, who http.Header) *client {
	c := &client{Client: call.NewClient(who, askPatience), w: w, name: name, dice: dice(w.plan.Seed, name)}
	c.DialBy(w.dial)
	return c
}

// dial connects a client.
func (w *world) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return w.net.Host("127.0.1.1").Dial(ctx, address)
}

// clinician is a healthcare worker, as a gateway names one.
func clinician() http.Header {
	return http.Header{
		"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"simulation"}, "Nhsd-Identity-Uuid": {"1"},
		"Nhsd-User-Role-Ids": {"1"}, "Nhsd-User-Roles": {"R8000"}, "Nhsd-Session-Urid": {"1"},
	}
}

// Clients that rest for seconds would seldom have a call under way at the moment of a fault, and clients that never rest
// would leave no CPU for time to pass. So around some faults they hurry, for rushLasts.
const (
	rushLasts  = 4 * time.Second
	rushFaster = 40
)

// hurry has all clients hurry.
func (w *world) hurry() {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.rush)
	w.rush, w.rushes = make(chan struct{}), w.bus.Now()+rushLasts
}

// rest lets the time between two operations pass, which is usually about so long. It reports false once the cluster is healed.
func (w *world) rest(dice *rand.Rand, usual time.Duration) bool {
	w.mu.Lock()
	rush, hurries := w.rush, w.bus.Now() < w.rushes
	w.mu.Unlock()
	if !hurries {
		select {
		case <-time.After(upTo(dice, 2*usual*time.Duration(w.plan.Shape.Rest))):
			return !isOver(w.healed)
		case <-rush:
		case <-w.healed:
		}
	}
	return w.passUnless(upTo(dice, 2*max(usual/rushFaster, 90*time.Millisecond)), w.healed) && !isOver(w.healed)
}

func (c *client) rest(usual time.Duration) bool { return c.w.rest(c.dice, usual) }

// servedWithin is how long a healed cluster may take to serve a call, and to do what it has left to do.
const servedWithin = 3 * time.Minute

// until tries something, each time with any machine, until it is done. If it is not although the cluster has long been
// healed, that is a finding, and it reports false.
func (c *client) until(what string, try func(*machine) error) bool {
	var healed time.Duration
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 3*time.Second) {
		c.last = oneOf(c.dice, c.w.machines...)
		err := try(c.last)
		if err == nil {
			return true
		}
		if healed == 0 && isOver(c.w.healed) {
			healed = c.w.bus.Now()
		}
		if healed > 0 && c.w.bus.Now() > healed+servedWithin {
			c.w.find("not served", "%s: %s at %s: %v", c.name, what, c.last.name, err)
			return false
		}
		c.w.pass(pause)
	}
}

// send sends a request under its id until a node has dealt with it. The answer is the zero one if none does. One answer in
// eight to a write is lost.
func (c *client) send(port int, r call.Request) (a call.Answer) {
	c.until(r.Method, func(m *machine) (err error) {
		if a, err = c.try(m, port, r); err == nil && r.Method != http.MethodGet && c.dice.IntN(8) == 0 {
			a, err = c.try(oneOf(c.dice, c.w.machines...), port, r)
		}
		return err
	})
	return a
}

// try sends a request once, and returns an error unless the node has dealt with it.
func (c *client) try(m *machine, port int, r call.Request) (call.Answer, error) {
	var sent atomic.Int32
	trace := &httptrace.ClientTrace{WroteHeaders: func() { sent.Add(1) }}
	a, err := c.Send(httptrace.WithClientTrace(c.w.ctx, trace), m.address(port), r)
	if a.Status == http.StatusForbidden && sent.Load() > 1 {
		return call.Answer{}, errors.New("net/http has sent it again over a new connection, with a nonce that is spent")
	}
	if a.Status == http.StatusInternalServerError {
		c.w.find("status 500", "%s: %s at %s: %s", c.name, r.Method, m.name, a.Body)
	}
	if err == nil && !a.Settled() {
		return call.Answer{}, fmt.Errorf("status %d %s", a.Status, a.Body)
	}
	return a, err
}

// expect reports whether an answer has a status. Any other is a finding.
func (c *client) expect(status int, what string, a call.Answer) bool {
	if a.Status != status && a.Status != 0 {
		c.w.find("wrong answer", "%s: %s at %s: status %d %.400s", c.name, what, c.last.name, a.Status, a.Body)
	}
	return a.Status == status
}

// post returns a request with a body.
func post(path, format string, arguments ...any) call.Request {
	r := call.New(http.MethodPost, path)
	r.Body = fmt.Appendf(nil, format, arguments...)
	return r
}

// load stores a person as `vertebra load` does. A load has no request id, so after a try without an answer it waits until
// that can no longer take effect.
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
		ctx, cancel := context.WithTimeout(c.w.ctx, askPatience)
		defer cancel()
		ctx = metadata.AppendToOutgoingContext(ctx, "nhsd-access-mode", "application-restricted", "nhsd-application-id", "loader", "nhsd-scopes", access.LoadScope)
		put := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(line)}}
		_, err = vertebrav1.NewLocatorClient(conn).Write(ctx, &vertebrav1.WriteRequest{Write: put})
		if status.Code(err) == codes.Internal {
			c.w.find("status 500", "%s: a load at %s: %v", c.name, m.name, err)
		}
		return err
	})
	if tries > 1 {
		c.w.pass(2 * askPatience)
	}
	return loaded
}

// patient is a made-up person.
type patient struct {
	// Place gives number and name. Each workload has a range of its own.
	Place            int
	Restricted, Dead bool
}

// The places of people whom workloads load. Those of prescriptions begin at 0.
const (
	firstSubscribed = 1000
	firstAccessed   = 2000
	firstHandedOver = 2500
	firstBackedUp   = 2900
	firstLife       = 3000
	firstVaccinated = 8000
	firstRecalled   = 8050
	firstRegistered = 8100
	firstBooked     = 8200
	firstSubmitted  = 8700
	firstExtracted  = 8800
	firstOptedOut   = 9000
)

func (p patient) number() string { return prescribing.Number(p.Place) }

func (p patient) family() string {
	name := []byte("Sim")
	for n := p.Place; n > 0; n /= 10 {
		name = append(name, "adeiklmnor"[n%10])
	}
	return string(name)
}

// resource is the person as a Patient of a practice.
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

// read is the request for the person's record.
func (p patient) read() call.Request {
	return call.New(http.MethodGet, call.Demographics+"/Patient/"+p.number())
}

// isOver reports whether a channel is closed.
func isOver(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
