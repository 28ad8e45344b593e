package scenarios

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/faults"
	"vertebra/bench/outcome"
)

// clientHistory is the history of the clients that run during exports.
type clientHistory struct {
	history sync.Mutex
	// changes holds one entry per patient for each version after the first. Only the last may be unacknowledged.
	changes map[string][]change
	optOuts []optOut
	reads   []change
	// quietFrom is the start of the period before the first export in which reads are measured.
	quietFrom time.Duration
}

// change records when a request was first sent and when it was acknowledged.
type change struct{ sent, acknowledged time.Duration }

type optOut struct {
	pseudonym string
	change
}

// clinicReads and clinicOptOuts are rates per second.
const clinicReads, clinicOptOuts = 200, 5

// clinicReaders limits concurrent reads. With too few, reads would queue in the client instead of the server.
const clinicReaders = 96

// beginClinic starts clients that write, read and opt out until the context ends.
func (b *exportBench) beginClinic(ctx context.Context, clients *sync.WaitGroup) {
	b.changes = map[string][]change{}
	// paced calls work at a fixed total rate. It skips calls that have waited longer than maxWait for a worker.
	paced := func(perSecond float64, workers int, maxWait time.Duration, work func(worker int, due time.Duration)) {
		var arrivals atomic.Int64
		for worker := range workers {
			clients.Go(func() {
				for perSecond > 0 && ctx.Err() == nil {
					due := time.Duration(float64(arrivals.Add(1)) / perSecond * float64(time.Second))
					if waited := b.now() - due; waited <= maxWait && faults.Sleep(ctx, -waited) == nil {
						work(worker, due)
					}
				}
			})
		}
	}
	var locators []vertebrav1.LocatorClient
	for _, n := range b.Nodes {
		conn, err := grpc.NewClient("passthrough:///"+n.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			b.addFinding("no client for %s: %v", n.ID, err)
			return
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		locators = append(locators, vertebrav1.NewLocatorClient(conn))
	}
	paced(float64(b.run.Writes)/faults.SteadyBatch, faults.SteadyStreams, time.Second,
		func(worker int, _ time.Duration) { b.changeSome(ctx, locators, worker) })
	clerk := call.NewClient(http.Header{
		"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"clinic"},
		"Nhsd-User-Role-Ids": {"1"}, "Nhsd-User-Roles": {"R8010"}, "Nhsd-Session-Urid": {"1"},
	}, faults.RequestTimeout)
	context.AfterFunc(ctx, clerk.Close)
	paced(float64(cmp.Or(b.run.Reads, clinicReads)), clinicReaders, never, func(worker int, due time.Duration) {
		a, _ := clerk.Send(ctx, b.Nodes[worker%len(b.Nodes)].HTTP, call.New(http.MethodGet, call.Demographics+"/Patient/"+b.plain[rand.IntN(len(b.plain))]))
		if a.Status != http.StatusOK && a.OutcomeKnown() {
			b.addFinding("a read has status %d: %.300s", a.Status, a.Body)
		}
		b.history.Lock()
		defer b.history.Unlock()
		if a.Status == http.StatusOK {
			b.reads = append(b.reads, change{due, b.now()})
		}
	})
	paced(clinicOptOuts, 1, time.Second, func(int, time.Duration) {
		if ctx.Err() != nil || len(b.optOuts) >= len(b.plain)/2 {
			return
		}
		number := b.plain[len(b.optOuts)]
		pseudonym, err := b.pseudonymOf(ctx, number) // the opt-out will withhold it
		if err != nil {
			if ctx.Err() == nil {
				b.addFinding("a patient has no pseudonym: %v", err)
			}
			return
		}
		o := optOut{pseudonym, change{b.now(), never}}
		for try, r := 0, care.OptOut(number); o.acknowledged == never && ctx.Err() == nil; try++ {
			if a, _ := clerk.Send(ctx, b.Nodes[try%len(b.Nodes)].HTTP, r); a.Status == http.StatusCreated {
				o.acknowledged = b.now()
			} else if a.OutcomeKnown() {
				b.addFinding("an opt-out has status %d: %.300s", a.Status, a.Body)
				break
			} else {
				_ = faults.Sleep(ctx, 100*time.Millisecond)
			}
		}
		b.optOuts = append(b.optOuts, o)
	})
}

// changeSome updates a batch of patients, retrying with the same request IDs until each outcome is known.
func (b *exportBench) changeSome(ctx context.Context, locators []vertebrav1.LocatorClient, node int) {
	request := &vertebrav1.StreamRequest{Id: 1}
	b.history.Lock()
	for try := 0; try < 4*faults.SteadyBatch && len(request.Operations) < faults.SteadyBatch && ctx.Err() == nil; try++ {
		number := b.plain[rand.IntN(len(b.plain))]
		before := b.changes[number]
		if len(before) > 0 && before[len(before)-1].acknowledged == never {
			continue
		}
		b.changes[number] = append(before, change{b.now(), never})
		version := b.given[number] + uint64(len(before))
		request.Operations = append(request.Operations, &vertebrav1.Operation{Operation: &vertebrav1.Operation_PatchPerson{PatchPerson: &vertebrav1.PatchPerson{
			NhsNumber: number, Version: version, RequestId: uuid.NewString(),
			Json: fmt.Appendf(nil, `{"patches":[{"op":"add","path":"/multipleBirthInteger","value":%d}]}`, 4+version%5),
		}}})
	}
	b.history.Unlock()
	for ; len(request.Operations) > 0 && ctx.Err() == nil; node++ {
		results := faults.SendBatch(ctx, locators[node%len(locators)], request)
		var left []*vertebrav1.Operation
		b.history.Lock()
		for i, o := range request.Operations {
			changes := b.changes[o.GetPatchPerson().NhsNumber]
			switch {
			case i < len(results) && results[i].GetHeld() != nil:
				changes[len(changes)-1].acknowledged = b.now()
			case i < len(results) && (call.Response{Status: int(results[i].GetError().GetHttpStatus())}).OutcomeKnown(): // rejected: stop changing this patient
			default:
				left = append(left, o)
			}
		}
		b.history.Unlock()
		request.Operations = left
		if len(left) > 0 {
			_ = faults.Sleep(ctx, 50*time.Millisecond)
		}
	}
}

// readTimes returns the latencies of the reads that were due between two times.
func (c *clientHistory) readTimes(from, to time.Duration) outcome.Histogram {
	c.history.Lock()
	defer c.history.Unlock()
	took := outcome.NewHistogram()
	for _, r := range c.reads {
		if r.sent >= from && r.sent < to {
			took.Record(r.acknowledged - r.sent)
		}
	}
	return took
}

// written counts the changes that were acknowledged between two times.
func (c *clientHistory) written(from, to time.Duration) (n int) {
	c.history.Lock()
	defer c.history.Unlock()
	for _, changes := range c.changes {
		for _, change := range changes {
			if change.acknowledged >= from && change.acknowledged < to {
				n++
			}
		}
	}
	return n
}

// pseudonymOf returns a patient's pseudonym in the domain of the exports.
func (b *exportBench) pseudonymOf(ctx context.Context, number string) (string, error) {
	r := call.New(http.MethodPost, "/de-id/v1/pseudonymise")
	r.Header.Set("Content-Type", "application/json")
	r.Body = fmt.Appendf(nil, `{"domain":%q,"type":"nhs-number","values":[%q]}`, extractDomain, number)
	a, err := b.ask(ctx, r)
	if err != nil {
		return "", err
	}
	pseudonym := gjson.GetBytes(a.Body, "values.0").Str
	if pseudonym == "" {
		return "", fmt.Errorf("status %d: %.300s", a.Status, a.Body)
	}
	return pseudonym, nil
}
