package faults

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
)

// Config.Writes imitates a high-volume system: SteadyStreams clients send batches over the locator's stream.
const (
	SteadyBatch   = 50
	SteadyStreams = 12
	// SteadySubjects is the maximum number of patients in concurrent batches. A patient is in one batch at a time, so
	// Config.Subjects should be larger.
	SteadySubjects = SteadyBatch * SteadyStreams
)

// writeSteadily writes at the rate Config.Writes until ctx is done, with clients numbered from first. While all are
// busy, it queues up to one second of batches.
func (l *Workload) writeSteadily(ctx context.Context, first int) {
	due := make(chan struct{}, 1+l.Config.Writes/SteadyBatch)
	var writing sync.WaitGroup
	var busy sync.Map
	defer writing.Wait()
	defer close(due)
	for number := range SteadyStreams {
		writing.Go(func() {
			w := l.NewWorker(first + number)
			conn, err := grpc.NewClient("passthrough:///"+w.Home.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				l.AddFinding(WrongResponse, nil, "no client for %s: %v", w.Home.ID, err)
				return
			}
			defer conn.Close()
			for range due {
				var batch []*Subject
				for try := 0; try < 16*SteadyBatch && len(batch) < SteadyBatch && ctx.Err() == nil; try++ {
					if s := l.subjects.pick(w.rng); s != nil {
						if _, taken := busy.LoadOrStore(s, true); !taken {
							batch = append(batch, s)
						}
					}
				}
				w.touch(context.WithoutCancel(ctx), vertebrav1.NewLocatorClient(conn), batch)
				for _, s := range batch {
					busy.Delete(s)
				}
			}
		})
	}
	for began, sent := time.Now(), 0; Sleep(ctx, 5*time.Millisecond) == nil; {
		for ; sent < int(time.Since(began).Seconds()*float64(l.Config.Writes)); sent += SteadyBatch {
			select {
			case due <- struct{}{}:
			default:
			}
		}
	}
}

// touch updates each patient without changing the name, as most real updates do. Unacknowledged writes stay open.
func (w *Worker) touch(ctx context.Context, locator vertebrav1.LocatorClient, batch []*Subject) {
	request, begun := &vertebrav1.StreamRequest{Id: 1}, make([]operation, len(batch))
	for i, s := range batch {
		known := s.Newest()
		begun[i] = w.begin(kindWrite)
		begun[i].Expect, begun[i].Value = known.Version, known.value
		request.Operations = append(request.Operations, &vertebrav1.Operation{Operation: &vertebrav1.Operation_PatchPerson{PatchPerson: &vertebrav1.PatchPerson{
			NhsNumber: s.Number, Version: known.Version, RequestId: uuid.NewString(),
			Json: fmt.Appendf(nil, `{"patches":[{"op":"add","path":"/multipleBirthInteger","value":%d}]}`, 1+known.Version%9),
		}}})
	}
	results := SendBatch(ctx, locator, request)
	for i, s := range batch {
		o, result := begun[i], &vertebrav1.Result{}
		if i < len(results) {
			result = results[i]
		}
		o.Return = w.load.now()
		switch held := result.GetHeld(); {
		case len(held.GetRecords()) > 0 && held.Records[0].Version == o.Expect+1:
			s.Observe(State{o.Expect + 1, o.Value, held.GetPosition().GetToken()})
		case held != nil:
			o.Outcome = ambiguous
			w.load.AddFinding(WrongResponse, s, "%v: returned another version", o)
		case result.GetError().GetHttpStatus() == http.StatusConflict:
			o.Outcome = mismatched
		default:
			o.Outcome = ambiguous
			w.load.fail(call.Response{Status: int(result.GetError().GetHttpStatus()), Body: result.GetError().GetOutcome()})
		}
		w.end(s, o)
	}
}

// SendBatch sends one batch and returns its results, or nil after an error or timeout.
func SendBatch(ctx context.Context, locator vertebrav1.LocatorClient, request *vertebrav1.StreamRequest) []*vertebrav1.Result {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	stream, err := locator.Stream(metadata.AppendToOutgoingContext(ctx, "nhsd-access-mode", "user-restricted", "nhsd-application-id", "faults"))
	if err != nil || stream.Send(request) != nil {
		return nil
	}
	response, _ := stream.Recv() // nil has no results
	return response.GetResults()
}
