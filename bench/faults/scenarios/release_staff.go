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
	"vertebra/bench/workloads"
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
	if h.passed(ctx, workloads.Order(s.sender(ctx, &h.orders), p.Prescription, h.signer, time.Now())) {
		h.mu.Lock()
		defer h.mu.Unlock()
		p.acknowledged = true
	}
}

// collect releases and processes the prescriptions nominated to a pharmacy, and returns their number.
func (s *staff) collect(ctx context.Context, pharmacy string) int {
	h := s.bench
	release, err := workloads.ReleaseNominated(s.sender(ctx, &h.releases), pharmacy)
	if !h.passed(ctx, err) {
		return 0
	}
	for _, id := range release.Prescriptions {
		h.mu.Lock()
		p := h.known[id]
		if p != nil {
			p.given = append(p.given, release.ID)
			p.status = statusReleased
		}
		h.mu.Unlock()
		switch {
		case p == nil:
			h.addFinding("%s was released but never ordered", id)
		case p.Pharmacy != pharmacy:
			h.addFinding("%s was released to a pharmacy that it is not nominated to", id)
		default:
			s.process(ctx, p, release.ID, pharmacy)
		}
	}
	return len(release.Prescriptions)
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
	req := call.New(http.MethodPost, path)
	req.Body = body
	a := s.sender(ctx, nil)(req)
	if a.Status != http.StatusOK {
		s.bench.addFinding("a pharmacy cannot dispense or return its prescription: %d %s", a.Status, a.Code())
		return
	}
	s.bench.mu.Lock()
	defer s.bench.mu.Unlock()
	p.status = becomes
}

// track returns the status that the tracker reports.
func (s *staff) track(ctx context.Context, p prescribing.Prescription) string {
	a := s.sender(ctx, nil)(call.New(http.MethodGet, p.Tracker()))
	if a.Status != http.StatusOK {
		return fmt.Sprintf("%d %s", a.Status, a.Code())
	}
	task := gjson.GetBytes(a.Body, "entry.0.resource")
	status := task.Get("businessStatus.coding.0.code").Str
	if status == statusOrdered && task.Get("owner").Raw == "" {
		return statusReturned // a return removes the nomination
	}
	return status
}

// sender retries a request until its outcome is known. If latency is set, it records the time that this took.
func (s *staff) sender(ctx context.Context, latency *measured.Histogram) workloads.Sender {
	return func(req call.Request) call.Response {
		h, began, at := s.bench, time.Now(), s.home
		resp, retries := s.Retry(ctx, req, staffRetryTimeout, faults.RetryDelay, func() *faults.Node {
			at++
			return h.lab.Nodes[(at-1)%len(h.lab.Nodes)]
		})
		h.retried.Add(int64(retries))
		if latency != nil && resp.OutcomeKnown() {
			h.mu.Lock()
			defer h.mu.Unlock()
			latency.Record(time.Since(began))
		}
		return resp
	}
}
