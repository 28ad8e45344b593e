package centres

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/tokens"
	"vertebra/bench"
	"vertebra/bench/call"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
	"vertebra/cluster/clustertest"
)

const (
	// nationalRate is the number of messages a second at the national peak.
	nationalRate = 3500
	// readThinning divides the rates of reads and of searches that have no goal. Simulated cores are never busy, so reads
	// do not delay each other.
	readThinning = 2
	// leastRate is the rate of the rare operations that have a goal. It gives each data centre enough samples for a median.
	leastRate = 20
	// tokenRate gives each data centre enough first uses of a token.
	tokenRate = 50
	// stepGap separates the messages about one prescription, so that none reads a pending write.
	stepGap = 300 * time.Millisecond
	// clientRoundTrip is the mean round trip within a simulated data centre. A new token reaches the other replicas there at
	// the same time as the response, so a client that took no time would overtake it.
	clientRoundTrip = 700 * time.Microsecond
	// firstNominated is the index of the first prescription that is released by nomination.
	firstNominated = 3000
)

// flow is a stream of independent visits.
type flow struct {
	perSecond float64
	run       func(visit)
}

// visit is one client's request, or its sequence of requests.
type visit struct {
	*clients
	// index counts the visits of the flow.
	index int
	rng   *rand.Rand
}

// node returns a node for one step of the visit. The data centres take turns, so they get equal numbers of samples.
func (v visit) node(step int) *node {
	return v.nodes[(v.index+step)%centres+centres*v.rng.IntN(len(v.nodes)/centres)]
}

func (v visit) patient() people.Person { return v.read[v.rng.IntN(len(v.read))] }

// flows returns the mix of the spine day at the national rate, and the operations with a goal that it lacks.
func (c *clients) flows() []flow {
	flows := []flow{
		{tokenRate, visit.useNewToken}, {leastRate, visit.create}, {leastRate, visit.collect}, {leastRate, visit.patchStale},
	}
	mix, err := bench.LookupMix(bench.SpineDay)
	clustertest.NoError(c.t, err)
	total := 0
	for _, share := range mix.Shares {
		total += share.Weight
	}
	reads := map[string]func(visit){
		"patient-read": visit.readPatient, "person-read": visit.readEverything, "prescription-track": visit.track,
		"pointer-search": visit.searchPointers, "summary-get": visit.getSummary,
	}
	for _, share := range mix.Shares {
		rate := float64(c.rate*share.Weight) / float64(total)
		switch name := share.Operation; name {
		case "prescription-order":
			flows = append(flows, flow{rate, visit.prescribe})
		case "prescription-release", "prescription-dispensed": // they follow each order
		case "summary-upload": // too rare to occur in the test
		case "patient-update":
			flows = append(flows, flow{max(rate, leastRate), visit.patch})
		case "mailbox-look":
			flows = append(flows, flow{max(rate, leastRate), visit.poll})
		case "trace-exact":
			flows = append(flows, flow{rate, c.searcher(name, kindExactSearch)})
		default:
			run := reads[name]
			if run == nil {
				run = c.searcher(name, kindOtherSearch)
			}
			flows = append(flows, flow{rate / c.thinning, run})
		}
	}
	return flows
}

// run starts the visits of every flow until a time, and waits for them. A flow has one visit at a random instant in each of
// its intervals, so the number of samples is the same in every run.
func (c *clients) run(until time.Time) {
	var running sync.WaitGroup
	began := time.Now()
	for k, f := range c.flows() {
		running.Go(func() {
			for i := 0; ; i++ {
				v := visit{c, i, rand.New(rand.NewPCG(uint64(k), uint64(i)))}
				at := began.Add(time.Duration((float64(i) + v.rng.Float64()) / f.perSecond * float64(time.Second)))
				if at.After(until) {
					return
				}
				clustertest.Pause(c.t, time.Until(at))
				running.Go(func() { f.run(v) })
			}
		})
	}
	running.Wait()
}

func patientPath(p people.Person) string { return call.Demographics + "/Patient/" + string(p.Number) }

func (v visit) readPatient() { v.get(v.node(0), kindRead, patientPath(v.patient())) }

func (v visit) readEverything() {
	n, began := v.node(0), time.Now()
	req := &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: string(v.patient().Number)}}
	_, err := n.locator.Get(v.rpcContext(v.worker), req)
	v.results.add(kindRead, n.centre, began)
	if err != nil {
		v.fail(kindRead, "the locator: %v", err)
	}
}

func (v visit) identifier() string {
	return "https://fhir.nhs.uk/Id/nhs-number|" + string(v.patient().Number)
}

func (v visit) searchPointers() {
	query := url.Values{"subject:identifier": {v.identifier()}}
	v.get(v.node(0), kindRead, "/record-locator/consumer/FHIR/R4/DocumentReference?"+query.Encode())
}

func (v visit) getSummary() {
	query := url.Values{"composition.identifier": {uuid.NewString()}, "composition.subject:Patient.identifier": {v.identifier()}}
	v.get(v.node(0), kindRead, "/summary-care-record/FHIR/R4/Bundle?"+query.Encode())
}

func (v visit) track() {
	body := v.get(v.node(0), kindRead, prescription(v.rng.IntN(trackedPrescriptions)).Tracker())
	if !bytes.Contains(body, []byte(`"businessStatus"`)) {
		v.fail(kindRead, "the tracker has not found a prescription")
	}
}

// searcher returns a visit that sends one of the benchmark's searches.
func (c *clients) searcher(workload, kind string) func(visit) {
	selected, err := bench.Select([]string{workload})
	clustertest.NoError(c.t, err)
	return func(v visit) {
		p := v.patient()
		query, suitable := selected[0].Trace(p, v.rng)
		if !suitable {
			return
		}
		body := v.get(v.node(0), kind, call.Demographics+"/Patient?"+query.Encode())
		if _, found := call.FindResource(body, string(p.Number)); !found && kind == kindExactSearch {
			v.fail(kind, "the patient was not found: %.400s", body)
		}
	}
}

// genderPatch returns a request that changes a patient's gender, given the version that was loaded plus ahead.
func genderPatch(p people.Person, ahead int64) call.Request {
	version := gjson.GetBytes(p.Resource, "meta.versionId").Int() + ahead
	gender := "male"
	if p.Gender == gender {
		gender = "female"
	}
	body := fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, gender)
	return call.Patch(string(p.Number), fmt.Sprint(version), body)
}

func (v visit) patch() {
	v.send(v.node(0), kindPatch, genderPatch(v.patched[v.index], 0), http.StatusOK)
}

// patchStale sends a write that only the stored record shows to be wrong.
func (v visit) patchStale() {
	v.send(v.node(0), kindRejection, genderPatch(v.patient(), 1), http.StatusConflict)
}

func (v visit) create() {
	born := time.Date(1950, 1, 1+v.index, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	v.send(v.node(0), kindCreate, call.Create("Quarrington", "Zelda", "female", born, "LS1 6AE"), http.StatusCreated)
}

func (v visit) poll() { v.pollMailbox(v.node(0)) }

func (c *clients) pollMailbox(n *node) {
	mailbox := c.profile.Mailbox()
	req := call.Request{Method: http.MethodGet, Path: "/messageexchange/" + mailbox.ID + "/inbox", Header: mailbox.AuthHeader()}
	c.send(n, kindPoll, req, http.StatusOK)
}

// newToken requests an application's token, and returns the header that presents it.
func (c *clients) newToken(n *node, apiKey string) http.Header {
	_, kid := access.PublicJWK(&c.key.PublicKey)
	form, err := access.SignTokenRequest(c.key, kid, apiKey, baseURL+tokens.Path, time.Now())
	if err != nil {
		c.fail(kindToken, "%v", err)
		return nil
	}
	body := c.send(n, kindToken, call.Request{
		Method: http.MethodPost, Path: tokens.Path, Body: []byte(form.Encode()),
		Header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
	}, http.StatusOK)
	return http.Header{"Authorization": {"Bearer " + gjson.GetBytes(body, "access_token").Str}}
}

// useNewToken requests an application's token, and uses it at once on any node of the same data centre.
func (v visit) useNewToken() {
	header := v.newToken(v.node(0), application)
	clustertest.Pause(v.t, clientRoundTrip)
	req := call.Request{Method: http.MethodGet, Path: patientPath(v.patient()), Header: header}
	v.send(v.node(0), kindFirstUse, req, http.StatusOK)
}

// prescription returns a prescription that shares neither its patient nor its pharmacy with any other.
func prescription(i int) prescribing.Prescription {
	p := prescribing.Series{Patients: 1, Pharmacies: 1}.At(i)
	p.Number, p.Pharmacy = prescribing.Number(i), prescribing.Pharmacy(i)
	return p
}

func (c *clients) order(n *node, p prescribing.Prescription) {
	body, err := p.Order(c.signer, time.Now())
	if err != nil {
		c.fail(kindOrder, "%v", err)
		return
	}
	c.post(n, kindOrder, prescribing.MessagePath, body)
}

// prescribe orders, releases and dispenses a prescription, each in another data centre.
func (v visit) prescribe() {
	p := prescription(trackedPrescriptions + v.index)
	v.order(v.node(0), p)
	clustertest.Pause(v.t, stepGap)
	released := v.post(v.node(1), kindRelease, prescribing.ReleasePath, p.Release(uuid.NewString(), p.Pharmacy))
	clustertest.Pause(v.t, stepGap)
	notification := p.Notification(uuid.NewString(), gjson.GetBytes(released, "id").Str, p.Pharmacy, time.Now())
	v.post(v.node(2), kindDispense, prescribing.MessagePath, notification)
}

// collect orders a prescription, which its nominated pharmacy then releases.
func (v visit) collect() {
	p := prescription(firstNominated*v.rate/nationalRate + v.index)
	v.order(v.node(0), p)
	clustertest.Pause(v.t, stepGap)
	body := v.post(v.node(1), kindNominated, prescribing.ReleasePath, prescribing.Collect(uuid.NewString(), p.Pharmacy))
	if !bytes.Contains(body, []byte(p.ID)) {
		v.fail(kindNominated, "the prescription was not released: %.400s", body)
	}
}

// results holds the durations of the requests that began in a period. It is safe for concurrent use once the period is set.
type results struct {
	from, until time.Time

	mu     sync.Mutex
	took   map[series][]time.Duration
	failed []string
}

// series identifies the requests of one kind in one data centre.
type series struct {
	kind   string
	centre int
}

// add records a request that has just ended.
func (r *results) add(kind string, centre int, began time.Time) {
	if began.Before(r.from) || began.After(r.until) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.took == nil {
		r.took = map[series][]time.Duration{}
	}
	s := series{kind, centre}
	r.took[s] = append(r.took[s], time.Since(began))
}

// firstFailure records that a kind of request has failed, and reports whether that is the first time.
func (r *results) firstFailure(kind string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	first := !slices.Contains(r.failed, kind)
	if first {
		r.failed = append(r.failed, kind)
	}
	return first
}
