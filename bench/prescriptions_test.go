package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/prescribing"
	"vertebra/lab/memconn"
)

// serveInBubble serves h on an in-memory network, for a test in simulated time. Each request takes 10 ms.
func serveInBubble(t *testing.T, h http.Handler) dialFunc {
	listener := memconn.Listen(1 << 16)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(10 * time.Millisecond)
		h.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Shutdown(context.Background()) })
	return listener.Dial
}

// prescriptionNode accepts each order once and rejects all releases.
type prescriptionNode struct {
	mu       sync.Mutex
	ordered  map[string]bool
	repeated int
}

func (n *prescriptionNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, prescribing.TaskPath) {
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	body, _ := io.ReadAll(r.Body)
	id := gjson.GetBytes(body, `entry.#(resource.resourceType=="MedicationRequest").resource.groupIdentifier.value`).Str
	n.mu.Lock()
	defer n.mu.Unlock()
	if id == "" || n.ordered[id] {
		n.repeated++
	}
	n.ordered[id] = true
}

// Only correct responses are measured, and no run repeats an earlier run's orders.
func TestPrescriptionsAreMeasuredByRightAnswers(t *testing.T) {
	synctest.Test(t, testOnlyRightAnswersAreMeasured)
}

func testOnlyRightAnswersAreMeasured(t *testing.T) {
	node := &prescriptionNode{ordered: map[string]bool{}}
	signer, err := prescribing.NewSigner(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	p := PrescriptionSettings{HTTP: "localhost", dial: serveInBubble(t, node), Signer: signer, Held: 10, Clients: 1, Measure: 50 * time.Millisecond,
		Series: prescribing.Series{Seed: 1, Patients: 10, Pharmacies: 3}}
	for range 2 {
		rows, err := MeasurePrescriptions(t.Context(), p)
		if err != nil || len(rows) != 4 {
			t.Fatalf("%d rows, %v", len(rows), err)
		}
		if order := rows[0]; order.Count == 0 || order.Wrong != 0 || order.P50 <= 0 {
			t.Errorf("orders: %+v", order)
		}
		for _, refused := range rows[1:] {
			if refused.Wrong == 0 || refused.Count+refused.Given != 0 || refused.PerSecond+refused.P50+refused.Max != 0 {
				t.Errorf("what is refused is measured: %+v", refused)
			}
		}
	}
	if node.repeated > 0 || len(node.ordered) < 2 {
		t.Errorf("%d of %d orders were there before", node.repeated, len(node.ordered))
	}
}

// pharmacyNode releases each prescription of a series once.
type pharmacyNode struct {
	mu     sync.Mutex
	held   map[string]bool // by id; false once released
	series prescribing.Series
}

func (n *pharmacyNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	n.mu.Lock()
	defer n.mu.Unlock()
	for id := range n.held {
		switch {
		case r.Method == http.MethodGet:
			fmt.Fprint(w, `{"businessStatus":{}}`)
			return
		case n.held[id] && strings.Contains(string(body), id):
			n.held[id] = false
			fmt.Fprint(w, `{"resourceType":"Provenance"}`)
			return
		}
	}
	if strings.Contains(string(body), "group-identifier") {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"issue":[{"details":{"coding":[{"code":"PRESCRIPTION_WITH_ANOTHER_DISPENSER"}]}}]}`)
	}
}

// Running out of prescriptions is not a failure. The measurement ends early and reports it.
func TestPrescriptionsRunOut(t *testing.T) {
	synctest.Test(t, testPrescriptionsRunOut)
}

func testPrescriptionsRunOut(t *testing.T) {
	const held = 50
	node := &pharmacyNode{held: map[string]bool{}, series: prescribing.Series{Seed: 1, Patients: 10, Pharmacies: 3}}
	for place := range held {
		node.held[node.series.At(place).ID] = true
	}
	signer, err := prescribing.NewSigner(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	p := PrescriptionSettings{HTTP: "localhost", dial: serveInBubble(t, node), Signer: signer, Held: held, Clients: 2, WarmUp: 20 * time.Millisecond, Measure: time.Second, Series: node.series}
	rows, err := MeasurePrescriptions(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	if byID := rows[1]; byID.Count < held-held/warmUpPart || byID.Given != byID.Count || byID.Wrong != 0 || byID.EndedAfter <= 0 || byID.EndedAfter >= 1 {
		t.Errorf("releases by id: %+v", byID)
	}
	if nominated := rows[2]; nominated.Wrong != 0 || nominated.EndedAfter <= 0 {
		t.Errorf("nominated releases: %+v", nominated)
	}
	if rows[0].EndedAfter+rows[3].EndedAfter != 0 {
		t.Errorf("orders and looks at the tracker end: %+v", rows)
	}
	again, err := MeasurePrescriptions(t.Context(), p)
	if err != nil || again[1].Count != 0 || again[1].Wrong != 0 || again[1].Gone < held-held/warmUpPart {
		t.Errorf("a second run blames the node for the first: %+v, %v", again, err)
	}
	node.held = map[string]bool{}
	if _, err := MeasurePrescriptions(t.Context(), p); !errors.Is(err, ErrPrescriptionsNotLoaded) {
		t.Errorf("a node that holds nothing: %v", err)
	}
	var table strings.Builder
	if err := WritePrescriptionResults(&table, rows); err != nil || !strings.Contains(table.String(), "release by id: nothing was left to release after") {
		t.Errorf("%v\n%s", err, &table)
	}
}

// A release with a rejected signature has the status 200, and contains the prescription too.
func TestRejectedSignatureIsAFault(t *testing.T) {
	_, load, _ := generatorOf(t, "reads", 1)
	series := prescribing.Series{Seed: 1, Patients: 10, Pharmacies: 3}
	load.prescriptions = newPrescriptionQueues(series, nil)
	ordered := series.At(0)
	load.prescriptions.ordered <- queuedPrescription{Prescription: &ordered}
	release, err := load.clients[0].drawRelease(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for body, want := range map[string]string{
		`[{"resourceType":"Provenance"}]`:                                              "",
		`[{"expression":["Provenance.signature.data"]},{"resourceType":"Provenance"}]`: faultSignature,
	} {
		if got := release.check(0, patientResponse{body: []byte(body)}).fault; got != want {
			t.Errorf("the fault of %s is %q, want %q", body, got, want)
		}
	}
}
