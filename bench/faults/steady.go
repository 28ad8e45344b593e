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

// Config.Writes imitates a high-volume system: steadyStreams clients send batches over the locator's stream.
const (
	steadyBatch   = 50
	steadyStreams = 12
	// SteadySubjects is the maximum number of patients in concurrent batches. A patient is in one batch at a time, so
	// Config.Subjects should be larger.
	SteadySubjects = steadyBatch * steadyStreams
)

// writeSteadily writes at the rate Config.Writes until ctx is done, with clients numbered from first. While all are
// busy, it queues up to one second of batches.
func (l *load) writeSteadily(ctx context.Context, first int) {
	due := make(chan struct{}, 1+l.config.Writes/steadyBatch)
	var writing sync.WaitGroup
	var busy sync.Map
	defer writing.Wait()
	defer close(due)
	for number := range steadyStreams {
		writing.Go(func() {
			w := l.newWorker(first + number)
			conn, err := grpc.NewClient("passthrough:///"+w.home.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				l.find(wrongAnswer, nil, "no client for %s: %v", w.home.id, err)
				return
			}
			defer conn.Close()
			for range due {
				var batch []*subject
				for try := 0; try < 16*steadyBatch && len(batch) < steadyBatch && ctx.Err() == nil; try++ {
					if s := l.subjects.pick(w.dice); s != nil {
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
	for began, sent := time.Now(), 0; wait(ctx, 5*time.Millisecond) == nil; {
		for ; sent < int(time.Since(began).Seconds()*float64(l.config.Writes)); sent += steadyBatch {
			select {
			case due <- struct{}{}:
			default:
			}
		}
	}
}

// touch updates each patient without changing the name, as most real updates do. Unacknowledged writes stay open.
func (w *worker) touch(ctx context.Context, locator vertebrav1.LocatorClient, batch []*subject) {
	request, begun := &vertebrav1.StreamRequest{Id: 1}, make([]operation, len(batch))
	for i, s := range batch {
		known := s.newest()
		begun[i] = w.begin(kindWrite)
		begun[i].Expect, begun[i].Value = known.version, known.value
		request.Operations = append(request.Operations, &vertebrav1.Operation{Operation: &vertebrav1.Operation_PatchPerson{PatchPerson: &vertebrav1.PatchPerson{
			NhsNumber: s.number, Version: known.version, RequestId: uuid.NewString(),
			Json: fmt.Appendf(nil, `{"patches":[{"op":"add","path":"/multipleBirthInteger","value":%d}]}`, 1+known.version%9),
		}}})
	}
	results := exchange(ctx, locator, request)
	for i, s := range batch {
		o, result := begun[i], &vertebrav1.Result{}
		if i < len(results) {
			result = results[i]
		}
		o.Return = w.load.now()
		switch held := result.GetHeld(); {
		case len(held.GetRecords()) > 0 && held.Records[0].Version == o.Expect+1:
			s.learn(knowledge{o.Expect + 1, o.Value, held.GetPosition().GetToken()})
		case held != nil:
			o.Outcome = ambiguous
			w.load.find(wrongAnswer, s, "%v: answered with another version", o)
		case result.GetError().GetHttpStatus() == http.StatusConflict:
			o.Outcome = mismatched
		default:
			o.Outcome = ambiguous
			w.load.fail(call.Answer{Status: int(result.GetError().GetHttpStatus()), Body: result.GetError().GetOutcome()})
		}
		w.end(s, o)
	}
}

// exchange sends one batch and returns its results, or nil after an error or timeout.
func exchange(ctx context.Context, locator vertebrav1.LocatorClient, request *vertebrav1.StreamRequest) []*vertebrav1.Result {
	ctx, cancel := context.WithTimeout(ctx, callPatience)
	defer cancel()
	stream, err := locator.Stream(metadata.AppendToOutgoingContext(ctx, "nhsd-access-mode", "user-restricted", "nhsd-application-id", "faults"))
	if err != nil || stream.Send(request) != nil {
		return nil
	}
	response, _ := stream.Recv() // nil has no results
	return response.GetResults()
}
