package simulation

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/bench/call"
	"vertebra/bench/prescribing"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// While a shard has no majority, the other patients' accesses reach their access records and their prescriptions are
// released. Afterwards nothing is missing or repeated, although the node that served the requests has restarted.
func TestLostShardIsContained(t *testing.T) {
	testenv.RequireLong(t)
	inWorld(t, plan{Seed: 1, Shape: shape{Nodes: 5, Shards: 5, Voters: 3, Centres: 1, Rest: 1}}, io.Discard, func(w *world) {
		if err := w.await(time.Minute, checkHealthy); err != nil {
			w.fatalf("%v", err)
		}
		o := newOutage(t, w)
		defer o.clinic.Close()
		defer o.pharmacy.Close()
		o.order()
		o.readAll(false)
		w.sleep(3 * time.Second)
		for _, m := range o.stopped {
			m.off()
		}
		w.sleep(2 * time.Second) // the other shards elect leaders
		o.checkReleases()
		for range 3 {
			o.readAll(true)
			w.sleep(5 * time.Second)
		}
		o.checkAccesses(true)

		o.server.off()
		for _, m := range append(o.stopped, o.server) {
			m.on()
		}
		if err := w.await(time.Minute, (*cluster.Node).Ready); err != nil {
			w.fatalf("%v", err)
		}
		w.sleep(10 * time.Second)
		o.checkAccesses(false)
		o.collect()
		if resp := o.collect(); resp.Code() != noMorePrescriptions {
			t.Errorf("after the last prescription: %d %.200s", resp.Status, resp.Body)
		}
		for _, p := range o.orders {
			if o.released[p.ID] != 1 {
				t.Errorf("%s was released %d times", p.ID, o.released[p.ID])
			}
		}
		for _, f := range w.findings {
			t.Error(f)
		}
	})
}

const noMorePrescriptions = "NO_MORE_PRESCRIPTIONS"

// outage is the state of TestLostShardIsContained.
type outage struct {
	t *testing.T
	// Stopping the machines in stopped leaves the shards in lost without a majority. server receives all requests.
	stopped []*machine
	server  *machine
	lost    map[base.ShardID]bool

	clinic, pharmacy *client
	orders           []prescribing.Prescription
	released         map[string]int
	// reads lists the IDs of each patient's requests.
	reads map[patient][]string
}

// newOutage finds two machines that are a majority of some data shards, but not of all, nor of the control group.
func newOutage(t *testing.T, w *world) *outage {
	o := &outage{t: t, clinic: w.client("clinic", clinician()), pharmacy: w.client("pharmacy", prescribing.Caller()),
		released: map[string]int{}, reads: map[patient][]string{}}
	replicas := w.machines[0].running().Control().Directory.Load().Placement.Replicas
	for i, a := range w.machines {
		for _, b := range w.machines[:i] {
			margin, lost := map[base.ShardID]int{}, map[base.ShardID]bool{}
			for _, r := range replicas {
				switch {
				case r.Role != placement.Voter:
				case r.Server.Node == a.name, r.Server.Node == b.name:
					margin[base.ShardID(r.Shard)]--
				default:
					margin[base.ShardID(r.Shard)]++
				}
			}
			for id, m := range margin {
				if m <= 0 {
					lost[id] = true
				}
			}
			if len(lost) > 0 && !lost[0] && (o.lost == nil || len(lost) < len(o.lost)) {
				o.stopped, o.lost = []*machine{a, b}, lost
			}
		}
	}
	if o.lost == nil || len(o.lost) == w.plan.Shape.Shards {
		w.fatalf("no two machines are a majority of only some shards: %v", replicas)
	}
	o.server = w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return !slices.Contains(o.stopped, m) })]
	return o
}

func (o *outage) isLost(subject string) bool {
	return o.lost[o.server.running().Table().ShardOf(record.Subject(subject)).ID]
}

func (o *outage) send(c *client, port int, r call.Request) call.Response {
	resp, err := c.Send(c.w.ctx, o.server.address(port), r)
	if err != nil {
		o.t.Errorf("%s: %v", r.Method, err)
	}
	return resp
}

// order loads patients, and orders prescriptions for one pharmacy.
func (o *outage) order() {
	signer, err := prescribing.NewSigner(time.Now().Add(-24 * time.Hour))
	o.clinic.w.check(err)
	series := prescribing.Series{Seed: 1, Patients: 16, Pharmacies: 1}
	for place := range series.Patients {
		o.reads[patient{Place: place}] = nil
		o.clinic.load(patient{Place: place}.resource("P99999"))
		o.orders = append(o.orders, series.At(place))
		order, err := series.At(place).Order(signer, time.Now().Add(-time.Hour))
		o.clinic.w.check(err)
		o.pharmacy.expect(http.StatusOK, "an order", o.pharmacy.send(httpPort, post(prescribing.MessagePath, "%s", order)))
	}
}

// release sends a release, and counts the prescriptions in its response.
func (o *outage) release(body []byte) call.Response {
	resp := o.send(o.pharmacy, httpPort, post(prescribing.ReleasePath, "%s", body))
	for _, bundle := range gjson.GetBytes(resp.Body, `parameter.#(name=="passedPrescriptions").resource.entry`).Array() {
		o.released[bundle.Get(`resource.entry.#(resource.resourceType=="MedicationRequest").resource.groupIdentifier.value`).Str]++
	}
	return resp
}

// collect sends a nominated release.
func (o *outage) collect() call.Response {
	return o.release(prescribing.Collect(uuid.NewString(), prescribing.Pharmacy(0)))
}

// checkReleases checks the releases and searches during the outage. It sends several of each kind, because a request
// also fails if the alias of its prescription, or its plan, is in a lost shard.
func (o *outage) checkReleases() {
	reachable := slices.DeleteFunc(slices.Clone(o.orders), func(p prescribing.Prescription) bool { return o.isLost(p.Number) })
	if len(reachable) < 2 || len(reachable) == len(o.orders) {
		o.t.Errorf("%d of %d prescriptions are reachable: the test shows nothing", len(reachable), len(o.orders))
	}
	if !slices.ContainsFunc(reachable, func(p prescribing.Prescription) bool {
		return o.release(p.Release(uuid.NewString(), p.Pharmacy)).Status == http.StatusOK
	}) {
		o.t.Error("no prescription can be released by its ID")
	}
	for range 5 {
		resp := o.collect()
		if resp.Code() == noMorePrescriptions || resp.Status != http.StatusOK && resp.Status != http.StatusServiceUnavailable {
			o.t.Errorf("a nominated release: %d %s", resp.Status, resp.Body)
		}
	}
	if len(o.released) != len(reachable) {
		o.t.Errorf("%d of %d reachable prescriptions were released", len(o.released), len(reachable))
	}
	began := time.Now()
	trace := call.New(http.MethodGet, call.Demographics+"/Patient?family=Sime&gender=male&birthdate=eq1980-01-01")
	if resp := o.send(o.clinic, httpPort, trace); resp.Status != http.StatusServiceUnavailable || time.Since(began) > time.Second {
		o.t.Errorf("a trace must fail at once: %d after %v", resp.Status, time.Since(began))
	}
}

// readAll reads the patients. During the outage it tries only one in a lost shard, since that takes seconds. The failed
// read has an entry too, which keeps that shard's rounds unfinished.
func (o *outage) readAll(during bool) {
	tried := false
	for p := range o.reads {
		lost := during && o.isLost(p.number())
		if lost && tried {
			continue
		}
		tried = tried || lost
		r := p.read()
		if resp := o.send(o.clinic, httpPort, r); (resp.Status == http.StatusOK) == lost {
			o.t.Errorf("a read: %d %s", resp.Status, resp.Body)
		}
		o.reads[p] = append(o.reads[p], r.ID)
	}
}

// checkAccesses checks that each read is in the audit log once, and in the patient's access record.
func (o *outage) checkAccesses(during bool) {
	for p, reads := range o.reads {
		if during && o.isLost(p.number()) {
			continue
		}
		r := post("/admin/v1/accesses", `{"nhsNumber":%q}`, p.number())
		r.Header.Set("Nhsd-Scopes", access.AuditScope)
		logged := map[string]int{}
		gjson.ForEachLine(string(o.send(o.clinic, adminPort, r).Body), func(event gjson.Result) bool {
			logged[event.Get(`entity.#(name=="request").detail.0.valueString`).Str]++
			return true
		})
		for i, id := range reads {
			if logged[id] != 1 {
				o.t.Errorf("during the outage: %t; read %d of patient %d is logged %d times", during, i, p.Place, logged[id])
			}
		}
		self := o.clinic.w.client(fmt.Sprint("patient ", p.Place), p.signedIn())
		resp := o.send(self, httpPort, call.New(http.MethodGet, "/access-record/FHIR/R4/AuditEvent?patient=https://fhir.nhs.uk/Id/nhs-number%7C"+p.number()))
		self.Close()
		if int(gjson.GetBytes(resp.Body, "entry.#").Int()) < len(reads) {
			o.t.Errorf("the access record of patient %d lacks some of %d reads: %d %.200s", p.Place, len(reads), resp.Status, resp.Body)
		}
	}
}
