package e2e

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
)

// gauge reads a metric that has no labels.
func (r *rig) gauge(t testing.TB, name string) float64 {
	t.Helper()
	families, err := r.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	t.Fatalf("no metric %s", name)
	return 0
}

// Streams to a slow reader stay within the memory limit, and still deliver every response.
func TestUnreadStreamsAreBounded(t *testing.T) {
	t.Parallel()
	const streams, batches, gets, limit = 4, 5, 60, 2_000_000
	r := newRig(t, edge.Limits{TotalResponseBytes: limit, ResponseBytes: 400_000, StreamBytes: 40_000})
	largePatient(t, r)
	var mu sync.Mutex
	most := 0.0
	r.cluster.Before = func(context.Context, string) error {
		now := r.gauge(t, "vertebra_api_answer_bytes")
		mu.Lock()
		defer mu.Unlock()
		most = max(most, now)
		return nil
	}
	_, connection := r.listen(t)
	open := make([]vertebrav1.Locator_StreamClient, streams)
	for i := range open {
		stream, err := vertebrav1.NewLocatorClient(connection).Stream(t.Context(), grpc.MaxCallRecvMsgSize(1<<30))
		if err != nil {
			t.Fatal(err)
		}
		for id := range uint64(batches) {
			request := &vertebrav1.StreamRequest{Id: id}
			for range gets {
				request.Operations = append(request.Operations, get("9000000009"))
			}
			if err := stream.Send(request); err != nil {
				t.Fatal(err)
			}
		}
		open[i] = stream
	}
	for i, stream := range open {
		for range batches {
			resp, err := stream.Recv()
			if err != nil {
				t.Fatal(i, err)
			}
			for _, result := range resp.GetResults() {
				if len(result.GetHeld().GetRecords()) != 1 {
					t.Fatal(i, result)
				}
			}
		}
	}
	if most > limit || most < limit/2 {
		t.Errorf("%v bytes at most", most)
	}
}

// A client that never reads its responses has reads rejected once it has used its share of the response budget. Its
// writes still get responses, and closing the connection releases the budget.
func TestUnreadCallsAreBounded(t *testing.T) {
	t.Parallel()
	const calls = 60
	r := newRig(t, edge.Limits{TotalResponseBytes: 100_000, ResponseBytes: 20_000})
	largePatient(t, r)
	address, connection := r.listen(t)
	request, err := proto.Marshal(&vertebrav1.GetRequest{Selection: get("9000000009").GetGet()})
	if err != nil {
		t.Fatal(err)
	}
	w := newWire(t, address)
	w.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	// Without a flow-control window, every admitted response keeps its reservation, in whatever order the calls run.
	_ = w.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
	for i := range uint32(calls) {
		_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: w.block(vertebrav1.Locator_Get_FullMethodName), EndHeaders: true})
		_ = w.WriteData(2*i+1, true, append([]byte{0, 0, 0, 0, byte(len(request))}, request...))
	}
	for refused := 0; refused < calls/2; { // about 60 KB of responses wait
		f, err := w.ReadFrame()
		if err != nil {
			t.Fatal(refused, "refused:", err)
		}
		if h, ok := f.(*http2.MetaHeadersFrame); ok && slices.Contains(h.Fields, hpack.HeaderField{Name: "grpc-status", Value: "8"}) {
			refused++
		}
	}
	held := 0.0
	for limit := time.Now().Add(hangTimeout); held < 40_000 && time.Now().Before(limit); { // rejections may overtake the responses
		held = r.gauge(t, "vertebra_api_answer_bytes")
	}
	if held < 40_000 || held > 100_000 {
		t.Errorf("%v bytes", held)
	}
	client := vertebrav1.NewDemographicsClient(connection)
	read := func() error {
		_, err := client.ReadPatient(requestContext(t), &vertebrav1.ReadPatientRequest{NhsNumber: "9000000009"})
		return err
	}
	err = read()
	for limit := time.Now().Add(hangTimeout); err == nil && time.Now().Before(limit); { // the last calls may not have reserved memory yet
		err = read()
	}
	if status.Code(err) != codes.ResourceExhausted {
		t.Error("a read:", err)
	}
	patch := &httpbody.HttpBody{ContentType: "application/json-patch+json", Data: []byte(`{"patches":[{"op":"replace","path":"/birthDate","value":"2010-10-23"}]}`)}
	if _, err := client.PatchPatient(requestContext(t, "if-match", `W/"1"`), &vertebrav1.PatchPatientRequest{NhsNumber: "9000000009", Body: patch}); err != nil {
		t.Error("a change:", err)
	}
	_ = w.conn.Close()
	for read() != nil {
		if t.Context().Err() != nil {
			t.Fatal("no room after the end of the connection")
		}
	}
}
