package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

func get(number string) *vertebrav1.Operation {
	return &vertebrav1.Operation{Operation: &vertebrav1.Operation_Get{Get: &vertebrav1.Selection{NhsNumber: number, Kinds: []vertebrav1.Kind{vertebrav1.Kind_KIND_PATIENT}}}}
}

func put(number, family string) *vertebrav1.Operation {
	return &vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: fmt.Appendf(nil,
		`{"resourceType":"Patient","id":%q,"name":[{"use":"usual","family":%q,"given":["A"]}],"gender":"male","birthDate":"1980-01-01"}`, number, family)}}}
}

func patch(number string, version uint64, id, gender string) *vertebrav1.Operation {
	return &vertebrav1.Operation{Operation: &vertebrav1.Operation_PatchPerson{PatchPerson: &vertebrav1.PatchPerson{
		NhsNumber: number, Version: version, RequestId: id, Json: fmt.Appendf(nil, `{"patches":[{"op":"replace","path":"/gender","value":%q}]}`, gender)}}}
}

// Each operation of a batch gets its own result or error at its own index. Operations on one patient run in order.
func TestStream(t *testing.T) {
	t.Parallel()
	const id = "60E0B220-8136-4CA5-AE46-1D97EF59D068"
	r := newRig(t, edge.Limits{})
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	batch := &vertebrav1.StreamRequest{Id: 7, Operations: []*vertebrav1.Operation{
		get("9000000009"), put("9000000009", "Smith"), get("9000000009"), patch("9000000009", 1, id, "female"),
		patch("9000000009", 1, id, "female"), patch("9000000009", 1, "not a UUID", "male"), get("9000000000"),
		{}, put("9000000000", "Nobody"), get("9000000009"),
	}}
	if err := stream.Send(batch); err != nil {
		t.Fatal(err)
	}
	resp, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	if resp.GetId() != 7 || resp.GetPosition().GetToken() == "" || len(resp.GetResults()) != len(batch.GetOperations()) {
		t.Fatal(resp)
	}
	var got []string
	for _, result := range resp.GetResults() {
		if problem := result.GetError(); problem != nil {
			got = append(got, codes.Code(problem.GetCode()).String())
			if !strings.Contains(string(problem.GetOutcome()), "OperationOutcome") {
				t.Error(problem)
			}
			continue
		}
		got = append(got, fmt.Sprint(result.GetHeld().GetRecords()[0].GetVersion()))
	}
	want := "NotFound 1 1 2 2 InvalidArgument InvalidArgument InvalidArgument InvalidArgument 2"
	if strings.Join(got, " ") != want {
		t.Errorf("got  %v\nwant %s", got, want)
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
}

// A load whose outcome is unknown runs again, and finds that it was applied although the patient has changed since.
func TestARepeatedLoadKeepsALaterPatch(t *testing.T) {
	t.Parallel()
	const number = "9000000009"
	for _, batched := range []bool{false, true} {
		r := newRig(t, edge.Limits{})
		client := vertebrav1.NewLocatorClient(r.dial(t))
		run := func(operations ...*vertebrav1.Operation) *vertebrav1.Record {
			stream, err := client.Stream(t.Context())
			if err == nil {
				err = stream.Send(&vertebrav1.StreamRequest{Operations: operations})
			}
			var resp *vertebrav1.StreamResponse
			if err == nil {
				resp, err = stream.Recv()
			}
			if err != nil || resp.GetResults()[0].GetError() != nil {
				t.Error(resp, err)
				return nil
			}
			return resp.GetResults()[0].GetHeld().GetRecords()[0]
		}
		var lost atomic.Bool
		r.cluster.Applied = func(record.Mutation) error {
			if lost.Swap(true) {
				return nil
			}
			run(patch(number, 1, "60E0B220-8136-4CA5-AE46-1D97EF59D068", "female"))
			return base.ErrOutcomeUnknown
		}
		load := []*vertebrav1.Operation{put(number, "Smith")}
		if !batched { // several operations on one patient run singly
			load = append(load, get(number))
		}
		loaded, stored := run(load...), run(get(number))
		if loaded.GetVersion() != 1 || stored.GetVersion() != 2 || !strings.Contains(string(stored.GetJson()), `"female"`) {
			t.Errorf("batched %v: the load gave version %d, and the record is %s", batched, loaded.GetVersion(), stored.GetJson())
		}
	}
}

// If the leader fails during a load, the server retries the batch with the new leader. A loading client would give up
// if asked to retry in five seconds.
func TestALoadOutlivesItsLeader(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	var decisions atomic.Int32
	r.cluster.Applied = func(record.Mutation) error {
		if decisions.Add(1) == 2 {
			return base.ErrOutcomeUnknown
		}
		return nil
	}
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	batch := &vertebrav1.StreamRequest{Operations: []*vertebrav1.Operation{put("9000000009", "Smith"), put("9000000017", "Jones"), put("9000000025", "Patel")}}
	if err := stream.Send(batch); err != nil {
		t.Fatal(err)
	}
	resp, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	for i, result := range resp.GetResults() {
		if result.GetHeld().GetRecords()[0].GetVersion() != 1 {
			t.Errorf("person %d: %v", i+1, result)
		}
	}
	if n := decisions.Load(); n != 3 {
		t.Errorf("%d writes, want 3: the repeat finds the first attempt's record", n)
	}
}

// The server stops reading a stream that has the maximum number of batches in flight.
func TestStreamIsBounded(t *testing.T) {
	t.Parallel()
	const limit = 3
	r := newRig(t, edge.Limits{StreamBatches: limit, BatchOperations: 4})
	var inside, most atomic.Int32
	entered, leave := make(chan struct{}, 100), make(chan struct{})
	r.cluster.Before = func(context.Context, string) error {
		most.Store(max(most.Load(), inside.Add(1)))
		entered <- struct{}{}
		<-leave
		inside.Add(-1)
		return nil
	}
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const batches = 10
	for i := range uint64(batches) {
		if err := stream.Send(&vertebrav1.StreamRequest{Id: i, Operations: []*vertebrav1.Operation{get("9000000009")}}); err != nil {
			t.Fatal(err)
		}
	}
	for range limit {
		<-entered
	}
	close(leave)
	seen := map[uint64]bool{}
	for range batches {
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		seen[resp.GetId()] = true
	}
	if len(seen) != batches || most.Load() > limit {
		t.Errorf("%d answers, %d batches at a time", len(seen), most.Load())
	}
	too := &vertebrav1.StreamRequest{Id: 99, Operations: make([]*vertebrav1.Operation, 5)}
	for i := range too.Operations {
		too.Operations[i] = get("9000000009")
	}
	if err := stream.Send(too); err != nil {
		t.Fatal(err)
	}
	resp, err := stream.Recv()
	if err != nil || len(resp.GetResults()) != 5 || resp.GetResults()[4].GetError().GetHttpStatus() != 413 {
		t.Error(resp, err)
	}
}

// Results are in request order, and a selection without kinds returns every kind.
func TestGetMany(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	client := vertebrav1.NewLocatorClient(r.dial(t))
	ask := func(number string, kinds ...vertebrav1.Kind) *vertebrav1.Selection {
		return &vertebrav1.Selection{NhsNumber: number, Kinds: kinds}
	}
	selections := []*vertebrav1.Selection{
		ask("9000000041"), ask("9000000009", vertebrav1.Kind_KIND_PATIENT), ask("9000000009", 77),
		ask("9000000009", vertebrav1.Kind_KIND_RELATED_PERSONS), ask("9000000009"),
		ask("9000000009", vertebrav1.Kind_KIND_COVERAGE), // not for a healthcare worker
	}
	resp, err := client.GetMany(t.Context(), &vertebrav1.GetManyRequest{Selections: selections})
	if err != nil || len(resp.GetResults()) != len(selections) {
		t.Fatal(resp, err)
	}
	var got []string
	for _, result := range resp.GetResults() {
		if problem := result.GetError(); problem != nil {
			got = append(got, fmt.Sprint(problem.GetHttpStatus()))
			continue
		}
		text := result.GetHeld().GetNhsNumber()
		for _, rec := range result.GetHeld().GetRecords() {
			text += fmt.Sprintf("/%d:%d", rec.GetKind(), rec.GetVersion())
		}
		got = append(got, text)
	}
	if want := "404 9000000009/1:2 400 9000000009/2:0 9000000009/1:2/2:0/5:0 403"; strings.Join(got, " ") != want {
		t.Errorf("got  %v\nwant %s", got, want)
	}
	_, err = client.Get(t.Context(), &vertebrav1.GetRequest{Selection: selections[0]})
	checkDetail(t, err, codes.NotFound, "INVALIDATED_RESOURCE")
}

// A small request that repeats a large record gets results up to the response size limit, and errors for the rest.
func TestResponsesAreBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{ResponseBytes: 10_000})
	size := len(largePatient(t, r))
	request := &vertebrav1.GetManyRequest{}
	for range 10 {
		request.Selections = append(request.Selections, get("9000000009").GetGet())
	}
	resp, err := vertebrav1.NewLocatorClient(r.dial(t)).GetMany(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	for i, result := range resp.GetResults() {
		if fits := i*size < 10_000; fits != (result.GetHeld() != nil) || !fits && result.GetError().GetHttpStatus() != 413 {
			t.Errorf("%d of %d bytes each: %.100v", i, size, result)
		}
	}
}

// A unary write returns the same result as a streamed one. A missing operation or an invalid patient is a client error.
func TestWrite(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	locator := vertebrav1.NewLocatorClient(r.dial(t))
	write := func(o *vertebrav1.Operation) string {
		request := &vertebrav1.WriteRequest{}
		switch {
		case o.GetPutPerson() != nil:
			request.Write = &vertebrav1.WriteRequest_PutPerson{PutPerson: o.GetPutPerson()}
		case o.GetPatchPerson() != nil:
			request.Write = &vertebrav1.WriteRequest_PatchPerson{PatchPerson: o.GetPatchPerson()}
		}
		resp, err := locator.Write(t.Context(), request)
		if err != nil {
			return status.Code(err).String()
		}
		return fmt.Sprint(resp.GetHeld().GetRecords()[0].GetVersion())
	}
	got := []string{
		write(put("9000000009", "Smith")), write(patch("9000000009", 1, "60E0B220-8136-4CA5-AE46-1D97EF59D068", "female")),
		write(patch("9000000009", 1, "60E0B220-8136-4CA5-AE46-1D97EF59D069", "male")),
		write(put("9000000000", "Nobody")), write(&vertebrav1.Operation{}),
	}
	if want := "[1 2 Aborted InvalidArgument InvalidArgument]"; fmt.Sprint(got) != want {
		t.Errorf("got  %v\nwant %s", got, want)
	}
}

// The reads of a batch share one view per shard. If the batch also writes, each read gets its own view and sees the
// earlier writes.
func TestReadsShareAView(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	var views atomic.Int32
	r.cluster.Before = func(_ context.Context, name string) error {
		if name == "View" {
			views.Add(1)
		}
		return nil
	}
	stream, err := vertebrav1.NewLocatorClient(r.dial(t)).Stream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ask := func(operations ...*vertebrav1.Operation) (versions []uint64) {
		t.Helper()
		views.Store(0)
		if err := stream.Send(&vertebrav1.StreamRequest{Operations: operations}); err != nil {
			t.Fatal(err)
		}
		resp, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, result := range resp.GetResults() {
			for _, record := range result.GetHeld().GetRecords() {
				versions = append(versions, record.GetVersion())
			}
		}
		return versions
	}
	ask(put("9000000009", "Smith"), put("9000000017", "Jones"))
	if got := ask(get("9000000009"), get("9000000017"), get("9000000009")); fmt.Sprint(got) != "[1 1 1]" || views.Load() != 1 {
		t.Errorf("versions %v at %d views", got, views.Load())
	}
	if got := ask(get("9000000009"), put("9000000009", "Taylor"), get("9000000009")); fmt.Sprint(got) != "[1 2 2]" || views.Load() != 2 {
		t.Errorf("versions %v at %d views", got, views.Load())
	}
}
