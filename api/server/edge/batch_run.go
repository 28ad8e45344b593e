package edge

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster/admission"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// All implements service.Batches.
func (s *batches) All(ctx context.Context, name string, b service.Batch) ([]*vertebrav1.Result, error) {
	tasks := make([]task, 0, min(b.Size, s.edge.limits.BatchOperations))
	x := exchangeOf(ctx)
	freshness, unreadable := parseFreshness(b.Freshness)
	identifying := forAuthentication(ctx, operation{effect: reads}.class(freshness))
	failure := s.begin(identifying, x, b.Size > 0, func(caller access.Caller) error {
		if unreadable != nil {
			return unreadable
		}
		if b.Size > s.edge.limits.BatchOperations {
			return limitError{ErrBatchTooLarge, s.edge.limits.BatchOperations, "operations"}
		}
		for i := range b.Size {
			tasks = append(tasks, s.task(caller, freshness, b.Task(caller, i)))
		}
		return nil
	})
	if failure != nil {
		return nil, s.auditRejection(x, b, failure)
	}
	s.identifyWrites(ctx, freshness, tasks)
	hands := newWorkerPool(&s.idle)
	defer hands.close()
	x.memory = &responseMemory{in: s.edge.responses, application: s.edge.credentials.application(x)}
	results, _ := s.doAll(ctx, hands, name, tasks, x.memory)
	return results, nil
}

// Stream implements service.Batches. With Limits.StreamBatches outstanding it stops reading, and gRPC's flow control
// slows the client.
func (s *batches) Stream(ctx context.Context, next func() (service.Batch, error), send func(any) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	origin := exchangeOf(ctx)
	ctx = withExchange(ctx, origin) // shared by all operations
	if s.edge.audit != nil {
		_ = origin.source(s.edge.balancers) // cache it before concurrent use
	}
	identifying := forAuthentication(ctx, classBounded) // each batch is authenticated again, with its own freshness
	if failure := s.begin(identifying, origin, false, func(access.Caller) error { return nil }); failure != nil {
		if origin.caller == nil {
			return failure
		}
		first, _ := next() // only a batch shows which patients the caller wanted; it is empty after an error
		return s.auditRejection(origin, first, failure)
	}
	application := origin.caller.Application
	var (
		batches sync.WaitGroup
		places  = make(chan struct{}, s.edge.limits.StreamBatches)
		room    = newStreamBudget(s.edge.limits.StreamBytes)
		sending sync.Mutex // Send is not safe for concurrent use
		unsent  error      // the first error from send
	)
	hands := newWorkerPool(&s.idle)
	defer hands.close()
	for ctx.Err() == nil {
		b, err := next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			cancel() // the client has disconnected
			batches.Wait()
			return err
		}
		places <- struct{}{}
		batches.Add(1)
		hands.run(func() {
			defer batches.Done()
			defer func() { <-places }() // only after the response is sent
			x := &Exchange{memory: &responseMemory{in: s.edge.responses, application: application, stream: room}}
			response, _ := s.edge.trackResponse(ctx, x, s.batch(ctx, hands, b, x.memory)) // cannot fail: the memory is reserved
			sending.Lock()
			defer sending.Unlock()
			if err := send(response); err != nil {
				x.memory.end()
				if unsent == nil {
					unsent = err
					cancel()
				}
			}
		})
	}
	batches.Wait()
	return unsent
}

// batch authenticates and runs one batch of a stream, and returns its response.
func (s *batches) batch(ctx context.Context, hands *workerPool, b service.Batch, made *responseMemory) any {
	freshness, unreadable := parseFreshness(b.Freshness)
	err := cmp.Or(s.identifyAgain(ctx, freshness), unreadable)
	if b.Size > s.edge.limits.BatchOperations {
		err = limitError{ErrBatchTooLarge, s.edge.limits.BatchOperations, "operations"}
	}
	caller := *exchangeOf(ctx).caller
	tasks := make([]task, b.Size)
	parsing, loading := s.edge.scheduler.Worker(background.Load), true
	for i := range tasks {
		if err != nil {
			tasks[i] = s.rejectedTask(caller, b, i, err)
			continue
		}
		tasks[i] = s.task(caller, freshness, taskOf(b, caller, i))
		if i == 0 && tasks[i].Writes {
			var place *admission.Place
			place, err = s.admitBatch(ctx, caller.Application, freshness)
			defer place.Leave()
			ctx = place.Context(ctx)
			if err != nil {
				tasks[i].reject(err)
			}
		}
		if loading = loading && tasks[i].Writes; loading && tasks[i].Load != nil {
			_ = parsing.Pace(ctx) // the tasks check ctx themselves
		}
	}
	s.identifyWrites(ctx, freshness, tasks)
	results, position := s.doAll(ctx, hands, "Stream", tasks, made)
	return b.Response(results, positionMessage(position))
}

// taskOf returns one operation of a batch. A panic fails only that operation.
func taskOf(b service.Batch, caller access.Caller, i int) (t service.BatchTask) {
	panicking := service.RecoverPanic(func() error {
		t = b.Task(caller, i)
		return nil
	})
	if panicking != nil {
		return service.BatchTask{Name: "unknown", Err: panicking}
	}
	return t
}

// doAll runs tasks concurrently, but in order for each subject. It returns their results in task order, with their
// combined position. made tracks the memory of the response.
func (s *batches) doAll(ctx context.Context, hands *workerPool, name string, tasks []task, made *responseMemory) ([]*vertebrav1.Result, base.Position) {
	ctx, span := s.edge.tracing.start(ctx, s.operation(name, false))
	defer s.edge.tracing.end(span, &Exchange{})
	results := make([]*vertebrav1.Result, len(tasks))
	s.classify(tasks)
	origin := exchangeOf(ctx)
	for i := range tasks {
		tasks[i].inBatch(origin)
	}
	s.edge.numberChanges(tasks)
	began := time.Now()
	s.runGroups(hands, s.groupTasks(tasks), func(l taskGroup) { s.runGroup(ctx, l, tasks, results, made, began) })
	calls := make([]*call, len(tasks))
	for i := range tasks {
		calls[i] = tasks[i].call
	}
	if err := s.edge.writeBatchAudit(calls); err != nil {
		unaccounted := s.edge.failer.fail(err)
		for i := range results {
			results[i] = result(nil, unaccounted)
		}
	}
	var position base.Position
	for i := range tasks {
		position = position.Join(tasks[i].call.position)
	}
	return results, position
}

// runGroups runs task groups concurrently, at most Limits.StreamWorkers at a time.
func (s *batches) runGroups(hands *workerPool, lines []taskGroup, do func(taskGroup)) {
	if len(lines) == 1 {
		do(lines[0])
		return
	}
	var workers sync.WaitGroup
	places := make(chan struct{}, min(len(lines), s.edge.limits.StreamWorkers))
	for _, l := range lines {
		places <- struct{}{}
		workers.Add(1)
		hands.run(func() {
			defer workers.Done()
			do(l)
			<-places
		})
	}
	workers.Wait()
}

// taskGroup holds the indexes of the tasks that one worker runs.
type taskGroup struct {
	tasks []int
	// shares is set if the tasks are reads that share a view.
	shares bool
	// together is set if the tasks are transactions on different subjects, proposed together.
	together bool
}

// groupTasks divides a batch among workers. A read-only batch is grouped by shard, to share views. Any other is grouped by
// subject, so that a read sees an earlier write.
func (s *batches) groupTasks(tasks []task) []taskGroup {
	for i := range tasks {
		if tasks[i].call.operation.effect == writes {
			// Combine the groups that consist of a single transaction.
			lines := groupBy(tasks, false, func(t *task) record.Subject { return t.Subject })
			others, together := lines[:0], []taskGroup(nil)
			for _, l := range lines {
				if len(l.tasks) > 1 || tasks[l.tasks[0]].decision == nil {
					others = append(others, l)
					continue
				}
				if n := len(together); n == 0 || len(together[n-1].tasks) == maxGroupedLoads {
					together = append(together, taskGroup{together: true})
				}
				last := &together[len(together)-1]
				last.tasks = append(last.tasks, l.tasks[0])
			}
			return append(others, together...)
		}
	}
	return groupBy(tasks, true, func(t *task) base.ShardID { return s.edge.cluster.Shard(t.Subject) })
}

// readsPerView limits the reads that run sequentially, because disks serve cache misses faster in parallel.
const readsPerView = 32

func groupBy[K comparable](tasks []task, shares bool, keyOf func(*task) K) []taskGroup {
	lines := make([]taskGroup, 0, len(tasks))
	at := make(map[K]int, len(tasks))
	for i := range tasks {
		key := keyOf(&tasks[i])
		k, ok := at[key]
		if !ok || shares && len(lines[k].tasks) == readsPerView {
			k = len(lines)
			at[key] = k
			lines = append(lines, taskGroup{shares: shares})
		}
		lines[k].tasks = append(lines[k].tasks, i)
	}
	return lines
}

// maxGroupedLoads limits the transactions that are proposed together, and so wait for each other.
const maxGroupedLoads = 64

// decideTogether proposes transactions together. Their deadline begins when they have been admitted.
func (s *batches) decideTogether(ctx context.Context, numbers []int, tasks []task, results []*vertebrav1.Result) {
	if tasks[numbers[0]].background && s.edge.scheduler.Pacing() {
		defer s.admitLoad(ctx, len(numbers))()
	}
	in, refused := s.edge.admit(ctx, ticket{classWrite, tasks[numbers[0]].call.caller.Application, len(numbers)})
	defer in.leave()
	first := tasks[numbers[0]].call // the tasks differ only in their patients
	admitted := s.edge.withAuthor(in.place.Context(ctx), first.Exchange, first.operation)
	ctx, cancel := context.WithTimeout(admitted, s.edge.limits.Wait)
	defer cancel()
	if refused == nil {
		refused = s.edge.auditReady()
	}
	responses, measured := make([]TransactionResult, len(numbers)), make([]measurement, len(numbers))
	asks, asked := make([]Transaction, 0, len(numbers)), make([]int, 0, len(numbers))
	for k, i := range numbers {
		measured[k] = s.edge.metrics.begin(tasks[i].call.operation)
		err := refused
		if err == nil {
			err = s.admitTask(ctx, &tasks[i])
		}
		responses[k].Err = err
		if err == nil {
			asks, asked = append(asks, s.pacedAsk(ctx, &tasks[i])), append(asked, k)
		}
	}
	for n, resp := range s.edge.cluster.UpdateAll(ctx, asks) {
		responses[asked[n]] = resp
	}
	for k, i := range numbers {
		results[i] = s.decided(admitted, &tasks[i], responses[k])
		measured[k].end(tasks[i].call.Exchange)
	}
}

// decided returns the result of a batched transaction, or runs it again on its own if it needs more steps.
func (s *batches) decided(ctx context.Context, t *task, a TransactionResult) *vertebrav1.Result {
	resp, err := t.decision.result(t.call, a.TxnResult, a.Err)
	number, records := string(t.Subject), t.loaded(resp)
	if errors.Is(err, service.ErrNotBatchable) {
		ctx, cancel := context.WithTimeout(ctx, s.edge.limits.Wait)
		defer cancel()
		number, records, err = s.run(ctx, t)
	}
	if err != nil {
		t.call.failed = s.edge.fail(ctx, t.call.Exchange, t.call.operation, err)
		return result(nil, t.call.failed)
	}
	return result(t.call.held(number, records), nil)
}

// authenticationAge is how long the authentication of a batch holds for operations that have not begun.
const authenticationAge = 500 * time.Millisecond

// runGroup runs one group of tasks, whose caller was last authenticated at the given time.
func (s *batches) runGroup(
	ctx context.Context, l taskGroup, tasks []task, results []*vertebrav1.Result, made *responseMemory,
	authenticated time.Time,
) {
	if l.together {
		s.decideTogether(ctx, l.tasks, tasks, results)
		return
	}
	var shared *sharedView
	if l.shares {
		shared = &sharedView{cluster: s.edge.cluster}
		defer shared.close()
	}
	for n, i := range l.tasks {
		tasks[i].call.shared = shared
		if made.bytes() >= s.edge.limits.ResponseBytes {
			tasks[i].reject(limitError{ErrResponseTooLarge, s.edge.limits.ResponseBytes, "bytes"})
		} else if !made.hasRoom() {
			if shared != nil {
				shared.close() // the wait may be long, and an open view pins deleted data
			}
			if err := made.await(ctx); err != nil {
				tasks[i].reject(err)
			}
		}
		// A batch can wait for as long as its client reads no responses, and the user's session may end meanwhile.
		if !tasks[i].background && tasks[i].Err == nil && time.Since(authenticated) > authenticationAge {
			authenticated = time.Now()
			if err := s.identifyAgain(ctx, freshnessOfAll(tasks, l.tasks[n:])); err != nil {
				rejectAll(tasks, l.tasks[n:], err)
			}
		}
		if tasks[i].background && tasks[i].Err == nil {
			if err := s.edge.scheduler.Spend(ctx, background.Load, singleLoadCost); err != nil {
				tasks[i].reject(err)
			}
		}
		found, failure := s.do(ctx, &tasks[i])
		bytes := 0
		for _, r := range found.GetRecords() {
			bytes += len(r.GetJson())
		}
		made.add(bytes)
		results[i] = result(found, failure)
	}
}

// rejectAll rejects the tasks with the given indexes.
func rejectAll(tasks []task, indexes []int, err error) {
	for _, i := range indexes {
		tasks[i].reject(err)
	}
}
