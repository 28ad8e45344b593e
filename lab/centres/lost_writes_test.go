package centres

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/alias"
	"vertebra/api/services/prescriptions"
	"vertebra/bench"
	"vertebra/bench/call"
	"vertebra/bench/prescribing"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// interruptedWrite prepares the i-th write of a kind. It returns the write, and a check that it took effect once.
type interruptedWrite func(n *node, i int) (write, check func())

func (d *detourCluster) interruptedWrites() map[string]interruptedWrite {
	expect := func(kind string, body []byte, path, want string) {
		if got := gjson.GetBytes(body, path).String(); got != want {
			d.fail(kind, "%s is %q, want %q: %.300s", path, got, want, body)
		}
	}
	var serial atomic.Int64
	// message sends the last of some messages about a new prescription, which must then have changed once for each.
	message := func(changes int, prepare func(*node, prescribing.Prescription) func()) interruptedWrite {
		return func(n *node, _ int) (func(), func()) {
			p := prescription(int(serial.Add(1)))
			return prepare(n, p), func() { d.expectChanges(n, p, changes) }
		}
	}
	release := func(n *node, p prescribing.Prescription) []byte {
		return d.post(n, kindRelease, prescribing.ReleasePath, p.Release(uuid.NewString(), p.Pharmacy))
	}
	return map[string]interruptedWrite{
		kindOrder: message(1, func(n *node, p prescribing.Prescription) func() { return func() { d.order(n, p) } }),
		"takeover": message(1, func(n *node, p prescribing.Prescription) func() {
			d.abandonID(n, p)
			return func() { d.order(n, p) }
		}),
		kindRelease: message(2, func(n *node, p prescribing.Prescription) func() {
			d.order(n, p)
			return func() { release(n, p) }
		}),
		kindNominated: message(2, func(n *node, p prescribing.Prescription) func() {
			d.order(n, p)
			return func() {
				body := d.post(n, kindNominated, prescribing.ReleasePath, prescribing.Collect(uuid.NewString(), p.Pharmacy))
				expect(kindNominated, body, "parameter.0.resource.total", "1")
			}
		}),
		kindDispense: message(3, func(n *node, p prescribing.Prescription) func() {
			d.order(n, p)
			body := p.Notification(uuid.NewString(), gjson.GetBytes(release(n, p), "id").Str, p.Pharmacy, time.Now())
			return func() { d.post(n, kindDispense, prescribing.MessagePath, body) }
		}),
		kindPatch: func(n *node, i int) (func(), func()) {
			p := d.patched[i]
			next := fmt.Sprint(gjson.GetBytes(p.Resource, "meta.versionId").Int() + 1)
			return func() { d.send(n, kindPatch, genderPatch(p, 0), http.StatusOK) },
				func() { expect(kindPatch, d.get(n, kindRead, patientPath(p)), "meta.versionId", next) }
		},
		kindCreate: func(n *node, i int) (func(), func()) {
			born := fmt.Sprint(1950+i, "-01-01")
			search := call.Demographics + "/Patient?family=Quarrington&gender=female&birthdate=eq" + born
			return func() {
					d.send(n, kindCreate, call.Create("Quarrington", "Zelda", "female", born, "LS1 6AE"), http.StatusCreated)
				},
				func() { expect(kindCreate, d.get(n, kindExactSearch, search), "total", "1") }
		},
		"summary": func(n *node, i int) (func(), func()) {
			const base = "/summary-care-record/FHIR/R4/"
			records := bench.NewRecords(1)
			upload := call.Request{Method: http.MethodPost, Path: base + "Bundle", Body: records.AppendSummary(nil, i)}
			number := gjson.GetBytes(upload.Body, `entry.#(resource.resourceType=="Patient").resource.identifier.0.value`).Str
			upload.Body = bytes.ReplaceAll(upload.Body, []byte(number), []byte(d.read[i].Number))
			query := url.Values{"patient": {"https://fhir.nhs.uk/Id/nhs-number|" + string(d.read[i].Number)}, "_count": {"1"}}
			return func() { d.send(n, "summary", upload, http.StatusCreated) },
				func() { expect("summary", d.get(n, kindRead, base+"DocumentReference?"+query.Encode()), "total", "1") }
		},
		kindPoll: func(n *node, _ int) (func(), func()) { // a second use of its nonce would be rejected
			return func() { d.pollMailbox(n) }, func() {}
		},
	}
}

// abandonID claims a prescription's ID, like an order whose node then fails.
func (d *detourCluster) abandonID(n *node, p prescribing.Prescription) {
	name := alias.Name{Kind: "prescription", ID: prescriptions.ID(p.ID).Key()}
	placement, err := alias.NewPlacement(alias.CreateSpec{Name: name, Person: record.Subject(p.Number)}, rand.Reader, n.Now())
	clustertest.NoError(d.t, err)
	step, _ := placement.Next(n.Now().Add(-alias.Hold))
	clustertest.Update(d.t, n.Node, step.Subject, step.Request, step.Rule)
}

func (d *detourCluster) expectChanges(n *node, p prescribing.Prescription, want int) {
	var changes []int
	clustertest.Update(d.t, n.Node, record.Subject(p.Number), record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
		changes = nil
		for one, err := range prescriptions.All(r, record.Subject(p.Number)) {
			if err != nil {
				return record.Mutation{}, err
			}
			changes = append(changes, len(one.Changes))
		}
		return record.Mutation{}, nil
	})
	if !slices.Equal(changes, []int{want}) {
		d.t.Errorf("the patient's prescriptions have %v changes, want [%d]", changes, want)
	}
}

// Writes of every kind begin 20 ms apart, so the loss meets each of their steps, before and after it commits.
func TestWritesOutlastTheLossOfTheLeadersCentre(t *testing.T) {
	const each, gap = 12, 20 * time.Millisecond
	for count := centres; count <= testenv.Size(centres, 3*centres); count *= 3 {
		clustertest.RunSimulated(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			d := startDetours(t, count)
			loss := time.Now().Add(3 * time.Second)
			var running sync.WaitGroup
			for kind, prepare := range d.interruptedWrites() {
				for i := range each {
					running.Go(func() {
						write, check := prepare(d.nodes[1+i%2], i)
						clustertest.Pause(t, time.Until(loss)-time.Duration(i)*gap)
						began := time.Now()
						write()
						limit := 1200 * time.Millisecond
						if kind == "takeover" {
							limit = usualWrite // it has three commits
						}
						if took := time.Since(began); took > limit {
							d.fail(kind, "it takes %v", took)
						}
						check()
					})
				}
			}
			clustertest.Pause(t, time.Until(loss))
			defer d.degradeLinks(cut, func(from, to *node) bool { return (from.centre == 0) != (to.centre == 0) })()
			running.Wait()
		})
	}
}
