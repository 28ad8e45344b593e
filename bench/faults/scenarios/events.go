package scenarios

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
	"vertebra/bench/workloads"
)

// EventRun configures [Events].
type EventRun struct {
	// Changes are spread over People patients. The first Personal patients have individual subscriptions.
	Changes, People, Personal int
	// Organisations is the number of subscribers that each follow one of a hundred practices.
	Organisations int
	// Rate is the number of changes per second, or 0 for no limit.
	Rate int
	// If Faults is set, nodes are killed, paused and partitioned during the run.
	Faults bool
	// Webhooks is the number of webhooks that each follow a practice. They reject the fraction Refusing of requests.
	Webhooks int
	Refusing float64
}

// EventResult is the result of [Events].
type EventResult struct {
	Nodes   int    `json:"nodes"`
	Seed    uint64 `json:"seed"`
	Changes int    `json:"changes"`
	// Disturbed counts the changes that needed a retry.
	Disturbed int `json:"disturbed"`
	// Expected and Arrived count mailbox messages.
	Expected int `json:"expected"`
	Arrived  int `json:"arrived"`
	// Took is the duration of the changes, and Drained the further time until all were delivered.
	Took    time.Duration `json:"took"`
	Drained time.Duration `json:"drained"`
	// P50 and P99 are delivery latencies, as upper bounds of histogram buckets. They cover only running processes.
	P50    time.Duration  `json:"p50"`
	P99    time.Duration  `json:"p99"`
	Faults []faults.Fault `json:"faults"`
	// Hooked and Refused count the requests that webhooks accepted and rejected. Repeated counts duplicates.
	Hooked   int      `json:"hooked"`
	Refused  int      `json:"refused"`
	Repeated int      `json:"repeated"`
	Findings []string `json:"findings"`

	// timed is the number of deliveries on which P50 and P99 rest.
	timed int64
}

const (
	eventPractices = 100
	// personalMailboxes is the number of mailboxes shared by the individual subscriptions.
	personalMailboxes = 10
	eventWorkers      = 32
	// eventTimeout is how long a client retries a change, and drainTimeout how long deliveries may take after the
	// last change.
	eventTimeout = 90 * time.Second
	drainTimeout = 3 * time.Minute
	eventASID    = "200000000115"
)

// Events changes patients and checks the notifications. Every acknowledged change must reach each subscribed mailbox
// exactly once, in order for each patient.
func Events(ctx context.Context, c faults.Config, run EventRun) (EventResult, error) {
	b := &eventBench{config: c, run: run, reader: faults.Client{Client: call.NewClient(nil, 30*time.Second)}, result: EventResult{Nodes: c.Nodes, Seed: c.Seed}}
	defer b.reader.Close()
	err := faults.WithLab(ctx, c, "events", func(l *faults.Lab) error {
		b.lab = l
		if err := b.prepare(ctx); err != nil {
			return err
		}
		hooks := &hookBench{bench: b, keys: map[string][]byte{}, last: map[string]map[string]uint64{}}
		hooks.server = httptest.NewServer(http.HandlerFunc(hooks.handle))
		for k := range b.run.Webhooks {
			path := "/" + strconv.Itoa(k)
			body, err := json.Marshal(map[string]string{"criteria": "eventType=pds-record-change-2 AND gpcode=" + practiceOf(k), "url": hooks.server.URL + path})
			if err != nil {
				return err
			}
			a, err := b.reader.Send(ctx, b.lab.Nodes[0].Admin, call.Request{Method: http.MethodPost, Path: "/admin/v1/events/webhook", Body: body})
			if err != nil {
				return err
			}
			secret, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(gjson.GetBytes(a.Body, "secret").Str, "whsec_"))
			if err != nil || a.Status != http.StatusOK {
				return fmt.Errorf("faults: cannot create a webhook: status %d", a.Status)
			}
			hooks.mu.Lock()
			hooks.keys[path], hooks.last[path] = secret, map[string]uint64{}
			hooks.mu.Unlock()
		}
		defer hooks.server.Close()
		if err := b.change(ctx); err != nil {
			return err
		}
		b.check(ctx)
		hooks.check(ctx)
		l.KeepData = len(b.list()) > 0
		return ctx.Err()
	})
	b.result.Findings = b.list()
	return b.result, err
}

// eventBench is the state of one run of [Events].
type eventBench struct {
	findings
	lab    *faults.Lab
	config faults.Config
	run    EventRun
	// reader reads the mailboxes.
	reader faults.Client
	people []changedPatient
	made   atomic.Int64

	mu     sync.Mutex
	result EventResult
}

// changedPatient is a patient that a single worker changes.
type changedPatient struct {
	number  string
	version uint64
}

// prepare loads the patients and creates the mailboxes and subscriptions.
func (b *eventBench) prepare(ctx context.Context) error {
	var lines bytes.Buffer
	generator := people.New(b.config.Seed)
	for i := range b.run.People {
		number := string(generator.Number(i))
		b.people = append(b.people, changedPatient{number, 1})
		lines.WriteString(plainPerson(number, practiceOf(i)))
	}
	if _, err := b.lab.Nodes[0].Load(ctx, &lines, nil); err != nil {
		return err
	}
	if err := faults.Prepare(ctx, "http://"+b.lab.Nodes[0].Admin+"/admin/v1/events/system", http.Header{}, `{"asid":"`+eventASID+`","ods":"BENCH"}`, http.StatusOK); err != nil {
		return err
	}
	for k := range b.run.Organisations {
		box := mailboxOf(organisationBox(k))
		if err := b.lab.CreateMailbox(ctx, box); err != nil {
			return err
		}
		if err := b.lab.Subscribe(ctx, box, workloads.ChangesAt(practiceOf(k))); err != nil {
			return err
		}
	}
	for k := range personalMailboxes {
		if err := b.lab.CreateMailbox(ctx, mailboxOf(personalMailbox(k))); err != nil {
			return err
		}
	}
	b.config.Logf("%d organisations subscribe", b.run.Organisations)
	subscribing, within := errgroup.WithContext(ctx)
	subscribing.SetLimit(eventWorkers)
	for k := range b.run.Personal {
		subscribing.Go(func() error {
			header := workloads.SubscriberHeaders()
			header.Set("fromASID", eventASID)
			header.Set("toASID", "999999999999")
			header.Set("InteractionID", "urn:nhs:names:services:clinicals-sync:SubscriptionsApiPost")
			return faults.Prepare(within, "http://"+b.lab.Nodes[0].HTTP+"/nems/STU3/Subscription", header, fmt.Sprintf(
				`{"resourceType":"Subscription","status":"requested","contact":[{"system":"url","value":"https://directory.spineservices.nhs.uk/STU3/Organization/BENCH","use":"work"}],"reason":"bench","criteria":"/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|%s&MessageHeader.event=pds-record-change-1","channel":{"type":"message","endpoint":"%s","payload":"application/fhir+json"}}`,
				b.people[k].number, personalMailbox(k)), http.StatusCreated)
		})
	}
	if err := subscribing.Wait(); err != nil {
		return err
	}
	b.config.Logf("%d patients have subscriptions", b.run.Personal)
	return nil
}

// plainPerson returns the bulk-load line of a living patient registered with a practice.
func plainPerson(number, practice string) string {
	return fmt.Sprintf(`{"resourceType":"Patient","id":%q,"meta":{"versionId":"1","security":[{"code":"U"}]},"name":[{"id":"a1","use":"usual","family":"Bench","given":["A"]}],"gender":"male","birthDate":"1980-01-01","generalPractitioner":[{"id":"g1","type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":%q}}]}`+"\n", number, practice)
}

func practiceOf(i int) string      { return fmt.Sprintf("P%03d", i%eventPractices) }
func personalMailbox(k int) string { return fmt.Sprintf("PERSON%02d", k%personalMailboxes) }
func organisationBox(k int) string { return fmt.Sprintf("ORG%04d", k) }

// change makes the changes while faults are injected.
func (b *eventBench) change(ctx context.Context) (err error) {
	var mix []string
	if b.run.Faults {
		mix = basicMix()
	}
	began := time.Now()
	b.result.Faults, err = b.lab.RunWithFaults(ctx, faults.Plan(mix, scheduleLength, b.config.Seed), began, func() {
		var workers sync.WaitGroup
		for k := range eventWorkers {
			workers.Go(func() { b.work(ctx, k, began) })
		}
		workers.Wait()
		b.result.Took = time.Since(began)
	})
	return errors.Join(err, ctx.Err())
}

// work changes this worker's patients until the requested total is reached.
func (b *eventBench) work(ctx context.Context, worker int, began time.Time) {
	dice := rand.New(rand.NewPCG(b.config.Seed, uint64(worker)+11))
	c := faults.Client{Client: call.NewClient(http.Header{"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"bench"}, "Nhsd-Identity-Uuid": {"1"},
		"Nhsd-User-Role-Ids": {"1"}, "Nhsd-User-Roles": {"R8000"}, "Nhsd-Session-Urid": {"1"}}, 20*time.Second)}
	defer c.Close()
	mine := (len(b.people) - worker + eventWorkers - 1) / eventWorkers
	for ctx.Err() == nil && mine > 0 {
		n := int(b.made.Add(1))
		if n > b.run.Changes {
			return
		}
		if b.run.Rate > 0 {
			_ = faults.Sleep(ctx, time.Until(began.Add(time.Duration(n)*time.Second/time.Duration(b.run.Rate))))
		}
		b.changeOne(ctx, c, &b.people[worker+eventWorkers*dice.IntN(mine)], dice)
		if n%5000 == 0 {
			b.config.Logf("%d changes, %v", n, time.Since(began).Round(time.Second))
		}
	}
}

// changeOne retries one change with the same request ID until it is acknowledged.
func (b *eventBench) changeOne(ctx context.Context, c faults.Client, who *changedPatient, dice *rand.Rand) {
	r := workloads.ChangePatient(who.number, int(who.version))
	a, again := c.Retry(ctx, r, eventTimeout, faults.RetryDelay, func() *faults.Node { return b.lab.Nodes[dice.IntN(len(b.lab.Nodes))] })
	switch {
	case a.Status == http.StatusOK:
		who.version++
		b.mu.Lock()
		defer b.mu.Unlock()
		b.result.Changes++
		if again > 0 {
			b.result.Disturbed++
		}
	case a.OutcomeKnown():
		b.addFinding("a change got status %d", a.Status)
	default:
		b.addFinding("a change was not acknowledged in %v", eventTimeout)
	}
}

// check waits for the expected number of messages, and checks them.
func (b *eventBench) check(ctx context.Context) {
	settling, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := b.lab.Recover(settling); err != nil {
		b.addFinding("the nodes did not recover: %v", err)
		return
	}
	began := time.Now()
	// wanted maps each mailbox to its patients and their current versions.
	wanted := map[string]map[string]uint64{}
	add := func(mailbox string, p changedPatient) {
		if wanted[mailbox] == nil {
			wanted[mailbox] = map[string]uint64{}
		}
		wanted[mailbox][p.number] = p.version
	}
	for i, p := range b.people {
		for k := i % eventPractices; k < b.run.Organisations; k += eventPractices {
			add(organisationBox(k), p)
		}
		if i < b.run.Personal {
			add(personalMailbox(i), p)
		}
	}
	for mailbox, numbers := range wanted {
		expected := 0
		for _, version := range numbers {
			expected += int(version) - 1
		}
		b.result.Expected += expected
		got, err := inbox{b.lab, b.reader, mailbox}.await(ctx, expected, began.Add(drainTimeout))
		if err != nil {
			b.addFinding("%s: %v", mailbox, err)
			continue
		}
		b.result.Arrived += len(got)
		b.compare(mailbox, numbers, got)
	}
	b.result.Drained = time.Since(began)
	b.result.P50, b.result.P99, b.result.timed = b.latency(ctx)
	for _, crash := range b.lab.Crashes() {
		b.addFinding("%v", crash)
	}
}

// compare checks that each version of each patient arrived exactly once and in order.
func (b *eventBench) compare(mailbox string, wanted map[string]uint64, got [][]byte) {
	changes := map[string]int{}
	for number, version := range wanted {
		changes[number] = int(version) - 1
	}
	var arrivals []workloads.Arrival
	for _, event := range got {
		arrivals = append(arrivals, workloads.ArrivalOf(event))
	}
	for _, finding := range workloads.CheckArrivals(changes, arrivals) {
		b.addFinding("%s: %s", mailbox, finding)
	}
}

// latency returns percentiles of the delivery latency from the nodes' metrics, and the number of deliveries.
func (b *eventBench) latency(ctx context.Context) (p50, p99 time.Duration, count int64) {
	buckets := map[float64]float64{}
	for _, n := range b.lab.Nodes {
		figures, _ := meter.ReadMetrics(ctx, n.Admin) // skip a node that does not respond
		for name, count := range figures {
			var bound float64
			if _, err := fmt.Sscanf(name, `vertebra_cluster_event_delivery_seconds_bucket{le="%g"}`, &bound); err == nil {
				buckets[bound] += count
			}
		}
	}
	bounds := slices.Sorted(maps.Keys(buckets))
	if len(bounds) == 0 {
		return 0, 0, 0
	}
	total := buckets[bounds[len(bounds)-1]]
	at := func(share float64) time.Duration {
		for _, bound := range bounds {
			if buckets[bound] >= share*total {
				return time.Duration(bound * float64(time.Second))
			}
		}
		return 0
	}
	return at(0.5), at(0.99), int64(total)
}

// Wrong implements [faults.Report].
func (r EventResult) Wrong() string { return countOf(r.Findings) }

// WriteText implements [faults.Report].
func (r EventResult) WriteText(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%d nodes, seed %d: %d changes in %v (%.0f/s), %d retried, %d faults\n%d messages expected, %d delivered after %v more; change to delivery p50 <= %v, p99 <= %v\n%d accepted by webhooks, %d of them duplicates, %d rejected\n%d findings\n",
		r.Nodes, r.Seed, r.Changes, r.Took.Round(time.Millisecond), float64(r.Changes)/max(r.Took.Seconds(), 0.001), r.Disturbed, len(r.Faults),
		r.Expected, r.Arrived, r.Drained.Round(time.Millisecond),
		outcome.Describe(r.P50, 50, r.timed), outcome.Describe(r.P99, 99, r.timed),
		r.Hooked, r.Repeated, r.Refused, len(r.Findings))
	for _, finding := range r.Findings {
		fmt.Fprintln(w, "  "+finding)
	}
	return err
}
