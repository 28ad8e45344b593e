package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/drive"
	"vertebra/bench/outcome"
	"vertebra/bench/prescribing"
)

// PrescriptionSettings configures a benchmark of the prescription service. The node must trust gateway headers.
type PrescriptionSettings struct {
	// HTTP is the node's host:port.
	HTTP string
	// The node holds the first Held prescriptions of Series.
	Series prescribing.Series
	Held   int
	// Released is the index of the first unreleased prescription.
	Released int
	// Signer signs the orders. Signing is not timed.
	Signer *prescribing.Signer
	// Clients is the number of concurrent clients, each with its own connection.
	Clients int
	// Each operation runs unmeasured for WarmUp and is then measured for Measure.
	WarmUp, Measure time.Duration

	// If set, dial opens the connections of a measurement instead of TCP.
	dial dialFunc
}

// PrescriptionResult is the result for one operation. Latencies are in milliseconds and cover correct responses only.
type PrescriptionResult struct {
	Name      string  `json:"name"`
	Count     int64   `json:"count"`
	PerSecond float64 `json:"per_second"`
	P50       float64 `json:"p50"`
	P99       float64 `json:"p99"`
	Max       float64 `json:"max"`
	// Given is the number of prescriptions released.
	Given int64 `json:"given"`
	// Wrong counts incorrect and missing responses. The other figures exclude them, because errors are fast.
	Wrong int64 `json:"wrong"`
	// EndedAfter is the time in seconds after which the prescriptions ran out, if they did.
	EndedAfter float64 `json:"ended_after_s,omitempty"`
	// Gone counts prescriptions that were already released, for example by an earlier run.
	Gone int64 `json:"gone,omitempty"`
}

// ErrPrescriptionsNotLoaded means that the node was not loaded with the expected prescriptions.
var ErrPrescriptionsNotLoaded = errors.New("bench: the node does not hold these prescriptions")

// LoadPrescriptions orders the prescriptions of the series, starting at index from.
func LoadPrescriptions(ctx context.Context, p PrescriptionSettings, from int) error {
	next := atomic.Int64{}
	next.Store(int64(from))
	group, ctx := errgroup.WithContext(ctx)
	for range p.Clients {
		group.Go(func() error {
			c := call.NewClient(prescribing.Caller(), time.Minute)
			defer c.Close()
			for ctx.Err() == nil {
				place := int(next.Add(1) - 1)
				if place >= p.Held {
					return nil
				}
				order, err := p.Series.At(place).Order(p.Signer, time.Now())
				if err != nil {
					return err
				}
				a, err := c.Send(ctx, p.HTTP, call.Request{Method: http.MethodPost, Path: prescribing.MessagePath, Body: order})
				if err != nil || a.Status != http.StatusOK {
					return fmt.Errorf("bench: an order got status %d: %.200s", a.Status, a.Body)
				}
			}
			return ctx.Err()
		})
	}
	return group.Wait()
}

// MeasurePrescriptions measures orders, releases by id, nominated releases and the tracker in turn. Releases consume
// prescriptions, so they end early if none are left.
func MeasurePrescriptions(ctx context.Context, p PrescriptionSettings) (rows []PrescriptionResult, err error) {
	c := call.NewClient(prescribing.Caller(), time.Minute)
	c.SetDialer(p.dial)
	defer c.Close()
	for _, place := range []int{0, p.Held - 1} {
		a, err := c.Send(ctx, p.HTTP, call.Request{Method: http.MethodGet, Path: p.Series.At(place).Tracker()})
		if err != nil {
			return nil, err
		}
		if a.Status == http.StatusNotFound || a.Status == http.StatusOK && !isTracked(a.Body) {
			return nil, ErrPrescriptionsNotLoaded
		}
	}
	fresh := p.Series // new ids avoid replaying an earlier run's orders
	fresh.Seed = uint64(time.Now().UnixNano())
	s := &stock{held: p.Series, next: p.Released, exhausted: make([]bool, p.Series.Pharmacies)}
	for _, operation := range []struct {
		name string
		draw operationFunc
	}{
		{"order", (*loadClient).drawOrder},
		{"release by id", s.drawByID},
		{"nominated release", s.drawNominated},
		{"tracker", func(m *loadClient, _ context.Context) (operation, error) {
			return m.message(http.MethodGet, p.Series.At(m.rng.IntN(p.Held)).Tracker(), nil, func(a patientResponse) bool { return isTracked(a.body) }, nil), nil
		}},
	} {
		row, err := p.measure(ctx, operation.name, operation.draw, s, newPrescriptionQueues(fresh, p.Signer))
		if err != nil {
			return rows, err
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// isTracked reports whether the tracker shows a prescription.
func isTracked(resp []byte) bool { return bytes.Contains(resp, []byte(`"businessStatus"`)) }

// countReleased counts the prescriptions in a release response.
func countReleased(resp []byte) int64 { return int64(bytes.Count(resp, []byte(`"Provenance"`))) }

// isSignatureRejected reports whether the response to a release or a verification says that a signature fails.
func isSignatureRejected(resp []byte) bool {
	return bytes.Contains(resp, []byte(`Provenance.signature.data"`))
}

// A warm-up consumes at most 1/warmUpPart of the prescriptions.
const warmUpPart = 5

func (p PrescriptionSettings) measure(ctx context.Context, name string, draw operationFunc, s *stock, orders *prescriptionQueues) (row PrescriptionResult, err error) {
	recorder := outcome.NewRecorder(time.Now())
	load := newLoadGenerator([]Target{{HTTP: p.HTTP, dial: p.dial}}, LoadSettings{Mix: Mix{Name: name, Shares: []Share{{name, 1}}}, Clients: p.Clients, People: 1, Seed: orders.series.Seed},
		recorder, []operationFunc{draw})
	load.prescriptions = orders
	defer load.Close()
	s.end, s.pharmacies = s.next+(p.Held-s.next)/warmUpPart, len(s.exhausted)/warmUpPart
	if _, err := drive.Run(ctx, load.Clients(), drive.Pacing{}, p.WarmUp); err != nil {
		return row, err
	}
	s.end, s.pharmacies, s.given, s.gone = p.Held, len(s.exhausted), 0, 0
	recorder.Begin()
	began := time.Now()
	if _, err := drive.Run(ctx, load.Clients(), drive.Pacing{}, p.Measure); err != nil {
		return row, err
	}
	elapsed, seen := time.Since(began), recorder.End()[0]
	row = PrescriptionResult{Name: name, Count: seen.Count, Given: s.given, Gone: s.gone, Wrong: seen.Wrong(),
		PerSecond: float64(seen.Count) / min(elapsed, p.Measure).Seconds(), P50: inMilliseconds(seen.Latency.At(50)), P99: inMilliseconds(seen.Latency.At(99)), Max: inMilliseconds(seen.Latency.Max())}
	if elapsed < p.Measure {
		row.EndedAfter = elapsed.Seconds()
	}
	return row, nil
}

func inMilliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// stock tracks the unreleased prescriptions.
type stock struct {
	held prescribing.Series

	mu sync.Mutex
	// Indexes in [next, end) may be released by id.
	next, end int
	// exhausted marks the pharmacies with nothing left to release. Only indexes below pharmacies are used.
	exhausted  []bool
	pharmacies int
	// given counts releases since the warm-up, and gone the prescriptions found already released.
	given, gone int64
}

// releasePageSize is the page size of a nominated release. A shorter response is the pharmacy's last.
const releasePageSize = 25

func (s *stock) drawByID(m *loadClient, _ context.Context) (operation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next >= s.end {
		return operation{}, io.EOF
	}
	s.next++
	o := s.release(m, s.held.At(s.next-1).Release(uuid.NewString(), "VQ999"), func(int64) {})
	check := o.check
	o.check = func(i int, a patientResponse) verdict {
		if a.code != "PRESCRIPTION_WITH_ANOTHER_DISPENSER" && a.code != "PRESCRIPTION_INVALID_STATE_TRANSITION" {
			return check(i, a)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.gone++
		return verdict{gone: true}
	}
	return o, nil
}

func (s *stock) drawNominated(m *loadClient, _ context.Context) (operation, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.exhausted[:s.pharmacies], false) {
		return operation{}, io.EOF
	}
	at := m.rng.IntN(s.pharmacies)
	for s.exhausted[at] {
		at = (at + 1) % s.pharmacies
	}
	return s.release(m, prescribing.Collect(uuid.NewString(), prescribing.Pharmacy(at)), func(given int64) { s.exhausted[at] = given < releasePageSize }), nil
}

// release returns a release operation. The callback receives the number released, with s.mu held.
func (s *stock) release(m *loadClient, body []byte, onRelease func(given int64)) operation {
	return m.message(http.MethodPost, prescribing.ReleasePath, body, nil, func(a patientResponse) {
		given := countReleased(a.body)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.given += given
		onRelease(given)
	})
}

// WritePrescriptionResults writes a table.
func WritePrescriptionResults(w io.Writer, rows []PrescriptionResult) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%-18s %8s %9s %9s %9s %9s %8s %6s\n", "", "calls/s", "p50 ms", "p99 ms", "max ms", "calls", "released", "failed")
	for _, r := range rows {
		fmt.Fprintf(&b, "%-18s %8.0f %9s %9s %9.3f %9d %8d %6d\n", r.Name, r.PerSecond,
			percentile(r.P50*1000, 50, r.Count), percentile(r.P99*1000, 99, r.Count), r.Max, r.Count, r.Given, r.Wrong)
	}
	for _, r := range rows {
		if r.Gone > 0 {
			fmt.Fprintf(&b, "%s: %d had been released before; --released leaves out those of an earlier run\n", r.Name, r.Gone)
		}
		if r.EndedAfter > 0 {
			fmt.Fprintf(&b, "%s: nothing was left to release after %.2f s; a node that holds more can be measured for longer\n", r.Name, r.EndedAfter)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
