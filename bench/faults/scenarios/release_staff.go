package scenarios

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	measured "vertebra/bench/outcome"
	"vertebra/bench/prescribing"
)

// The statuses that the tracker reports.
const (
	statusOrdered   = "0001"
	statusReleased  = "0002"
	statusDispensed = "0006"
	statusReturned  = "0001 returned"
)

const (
	// staffTimeout bounds one attempt. It is long because a release updates many patients.
	staffTimeout = 10 * time.Second
	// staffRetryTimeout is how long a request is retried. It outlasts every fault.
	staffRetryTimeout = 90 * time.Second
)

// staff is a client at a surgery or till, used by one goroutine. It tries its home node first, and then the following
// nodes.
type staff struct {
	faults.Client
	bench *releaseBench
	dice  *rand.Rand
	home  int
}

func (h *releaseBench) newStaff(number int) *staff {
	return &staff{Client: faults.Client{Client: call.NewClient(prescribing.Caller(), staffTimeout)}, bench: h, dice: rand.New(rand.NewPCG(h.lab.Config.Seed, 5000+uint64(number))), home: number}
}

// order orders the next prescription.
func (s *staff) order(ctx context.Context) {
	h := s.bench
	p := &trackedPrescription{Prescription: h.series.At(int(h.next.Add(1) - 1)), status: statusOrdered}
	h.mu.Lock()
	h.known[p.ID] = p
	h.mu.Unlock()
	body, err := p.Order(h.signer, time.Now())
	if err != nil {
		h.addFinding("%v", err)
		return
	}
	a, ok := s.ask(ctx, http.MethodPost, prescribing.MessagePath, body, &h.orders)
	switch {
	case !ok:
	case a.Status == http.StatusOK:
		h.mu.Lock()
		p.acknowledged = true
		h.mu.Unlock()
	default:
		h.addFinding("an order is refused: %d %s", a.Status, a.Code())
	}
}

// collect releases and processes the prescriptions nominated to a pharmacy, and returns their number.
func (s *staff) collect(ctx context.Context, pharmacy string) int {
	h := s.bench
	a, ok := s.ask(ctx, http.MethodPost, prescribing.ReleasePath, prescribing.Collect(uuid.NewString(), pharmacy), &h.releases)
	if !ok {
		return 0
	}
	response := gjson.GetBytes(a.Body, "id").Str
	if a.Status != http.StatusOK || gjson.GetBytes(a.Body, "resourceType").Str == "OperationOutcome" {
		if a.Code() != "NO_MORE_PRESCRIPTIONS" {
			h.addFinding("a release is refused: %d %s", a.Status, a.Code())
		}
		return 0
	}
	ids := releasedIn(a.Body)
	for id := range ids {
		h.mu.Lock()
		p := h.known[id]
		if p != nil {
			p.given = append(p.given, response)
			p.status = statusReleased
		}
		h.mu.Unlock()
		switch {
		case p == nil:
			h.addFinding("%s was given and never ordered", id)
		case p.Pharmacy != pharmacy:
			h.addFinding("%s was given to a pharmacy that it is not nominated to", id)
		default:
			s.process(ctx, p, response, pharmacy)
		}
	}
	return len(ids)
}

// releasedIn returns the prescription IDs in a release response.
func releasedIn(body []byte) map[string]bool {
	ids := map[string]bool{}
	gjson.GetBytes(body, `parameter.#(name=="passedPrescriptions").resource.entry`).ForEach(func(_, entry gjson.Result) bool {
		entry.Get("resource.entry").ForEach(func(_, inner gjson.Result) bool {
			if id := inner.Get("resource.groupIdentifier.value").Str; id != "" {
				ids[id] = true
			}
			return true
		})
		return true
	})
	return ids
}

// process randomly dispenses, returns or keeps a prescription.
func (s *staff) process(ctx context.Context, p *trackedPrescription, response, pharmacy string) {
	now := time.Now()
	becomes, path, body := "", "", []byte(nil)
	switch s.dice.IntN(8) {
	case 0, 1:
		becomes, path, body = statusDispensed, prescribing.MessagePath, p.Notification(uuid.NewString(), response, pharmacy, now)
	case 2:
		becomes, path, body = statusReturned, prescribing.TaskPath, p.Return(uuid.NewString(), response, pharmacy, now)
	default:
		return
	}
	a, ok := s.ask(ctx, http.MethodPost, path, body, nil)
	if !ok || a.Status != http.StatusOK {
		s.bench.addFinding("a pharmacy cannot deal with what it was given: %d %s", a.Status, a.Code())
		return
	}
	s.bench.mu.Lock()
	defer s.bench.mu.Unlock()
	p.status = becomes
}

// track returns the status that the tracker reports.
func (s *staff) track(ctx context.Context, p prescribing.Prescription) string {
	a, ok := s.ask(ctx, http.MethodGet, p.Tracker(), nil, nil)
	if !ok || a.Status != http.StatusOK {
		return fmt.Sprintf("%d %s", a.Status, a.Code())
	}
	task := gjson.GetBytes(a.Body, "entry.0.resource")
	status := task.Get("businessStatus.coding.0.code").Str
	if status == statusOrdered && task.Get("owner").Raw == "" {
		return statusReturned // a return removes the nomination
	}
	return status
}

// ask retries a request until its outcome is known, and records the latency. A timeout is a finding.
func (s *staff) ask(ctx context.Context, method, path string, body []byte, took *measured.Histogram) (a call.Response, ok bool) {
	h, began, at := s.bench, time.Now(), s.home
	r := call.New(method, path)
	r.Body = body
	a, again := s.Retry(ctx, r, staffRetryTimeout, faults.RetryDelay, func() *faults.Node {
		at++
		return h.lab.Nodes[(at-1)%len(h.lab.Nodes)]
	})
	h.retried.Add(int64(again))
	if !a.OutcomeKnown() {
		if ctx.Err() == nil {
			h.addFinding("a call is never answered: %s: %d", path[:min(len(path), 45)], a.Status)
		}
		return a, false
	}
	if took != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		took.Record(time.Since(began))
	}
	return a, true
}
