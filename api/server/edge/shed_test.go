package edge

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/cluster/admission"
)

const (
	shedPrefix    = "/personal-demographics/FHIR/R4"
	shedPatient   = "9000000009"
	shedRequestID = "60E0B220-8136-4CA5-AE46-1D97EF59D068"
)

// shedRig is an edge whose queue of writes is full. Its service has one write, and one search that is sent by POST.
type shedRig struct {
	vertebrav1.UnimplementedDemographicsServer
	reflection.GRPCServer
	edge    *Edge
	env     *service.Env
	handler http.Handler
	patch   grpc.MethodHandler
	// calls counts the requests that reached the service, and decoded the gRPC messages that were decoded.
	calls, decoded int
	// drain empties the queue.
	drain func()
}

// newShedRig returns a rig. Unless early is set, only Serve sheds writes.
func newShedRig(t testing.TB, log AuditLog, early bool) *shedRig {
	e := New(Config{Cluster: &apitest.Cluster{Time: time.Now()}, Access: access.Sandbox{},
		Random: rand.Reader, Audit: log})
	r := &shedRig{edge: e, GRPCServer: grpc.NewServer()}
	if !early {
		e.writeRoutes = writeRoutes{}
	}
	err := e.Install(Endpoints{Services: e.List(e.Mount(func(env *service.Env) service.Module {
		r.env = env
		binding := service.Bind(vertebrav1.DemographicsServer(r), vertebrav1.RegisterDemographicsServer,
			vertebrav1.RegisterDemographicsHandlerServer)
		policy := access.Policy{
			{Operation: "PatchPatient", NoTokenReason: "test"}, {Operation: "MatchPatient", NoTokenReason: "test"},
		}
		return service.Module{
			Name: "demographics", API: service.API{Prefix: shedPrefix, Proto: binding},
			Access: service.Access{Policy: policy, TokenOptional: true},
		}
	}))}, nil)
	if err == nil {
		r.handler, err = e.Handler()
	}
	if err != nil {
		t.Fatal(err)
	}
	e.RegisterGRPC(r, nil)
	e.gate.set = time.Now().Add(24 * time.Hour) // prevent adjustments
	r.fillQueue(t)
	return r
}

// fillQueue gives the edge a queue with one place, and fills it.
func (r *shedRig) fillQueue(t testing.TB) {
	queue := admission.New(admission.Config{
		Places: func() int { return 1 }, Stall: time.Hour, CoreWait: func() time.Duration { return time.Second },
	})
	r.edge.writes.single = queue
	ctx, cancel := context.WithCancel(t.Context())
	var writes sync.WaitGroup
	for !queue.Full("") {
		writes.Go(func() {
			place, _ := queue.Wait(ctx, "", 1)
			<-ctx.Done()
			place.Leave()
		})
		runtime.Gosched()
	}
	r.drain = func() {
		cancel()
		writes.Wait()
	}
}

func (r *shedRig) RegisterService(desc *grpc.ServiceDesc, _ any) {
	for _, m := range desc.Methods {
		if m.MethodName == "PatchPatient" {
			r.patch = m.Handler
		}
	}
}

func (r *shedRig) PatchPatient(ctx context.Context, _ *vertebrav1.PatchPatientRequest) (*httpbody.HttpBody, error) {
	return r.serve(ctx, service.Operation{Name: "PatchPatient", Writes: true})
}

func (r *shedRig) MatchPatient(ctx context.Context, _ *vertebrav1.MatchPatientRequest) (*httpbody.HttpBody, error) {
	return r.serve(ctx, service.Operation{Name: "MatchPatient"})
}

func (r *shedRig) serve(ctx context.Context, op service.Operation) (*httpbody.HttpBody, error) {
	r.calls++
	return r.env.Server.Serve(ctx, op, func(context.Context, service.Call) (fhir.Response, error) {
		return fhir.Response{}, nil
	})
}

// statusWriter is an http.ResponseWriter that discards the body.
type statusWriter struct {
	header http.Header
	status int
}

func (w *statusWriter) Header() http.Header         { return w.header }
func (w *statusWriter) WriteHeader(status int)      { w.status = status }
func (w *statusWriter) Write(b []byte) (int, error) { return len(b), nil }

// overHTTP returns a function that sends a request with a body of the given size, and returns the status.
func (r *shedRig) overHTTP(method, path string, size int) func() int {
	body := bytes.NewReader(make([]byte, size))
	req := httptest.NewRequest(method, shedPrefix+path, body)
	if size == 0 {
		req.Body = http.NoBody
	}
	req.Header.Set(headerRequestID, shedRequestID)
	return func() int {
		_, _ = body.Seek(0, io.SeekStart)
		w := &statusWriter{http.Header{}, http.StatusOK}
		r.handler.ServeHTTP(w, req)
		return w.status
	}
}

type patchStream struct{ grpc.ServerTransportStream }

func (patchStream) Method() string              { return vertebrav1.Demographics_PatchPatient_FullMethodName }
func (patchStream) SetHeader(metadata.MD) error { return nil }

// patcher is like overHTTP for the write, over either protocol.
func (r *shedRig) patcher(protocol string, size int) func() int {
	if protocol == "http" {
		return r.overHTTP(http.MethodPatch, "/Patient/"+shedPatient, size)
	}
	body := &httpbody.HttpBody{Data: make([]byte, size)}
	message, _ := proto.Marshal(&vertebrav1.PatchPatientRequest{NhsNumber: shedPatient, Body: body})
	decode := func(into any) error {
		r.decoded++
		return proto.Unmarshal(message, into.(proto.Message))
	}
	ctx := context.WithValue(context.Background(), sentKey{}, metadata.Pairs(headerRequestID, shedRequestID))
	ctx = grpc.NewContextWithServerTransportStream(ctx, patchStream{})
	intercept := new(inboundTracker).unary
	statuses := map[codes.Code]int{codes.OK: http.StatusOK, codes.ResourceExhausted: http.StatusTooManyRequests}
	return func() int {
		_, err := r.patch(r, ctx, decode, intercept)
		return statuses[status.Code(err)]
	}
}

// rejectionLog is an audit log that only counts rejections once it has two entries.
type rejectionLog struct {
	entries []string
	counted int
}

func (l *rejectionLog) Ready() error { return nil }

func (l *rejectionLog) Append(entries ...audit.Entry) error {
	l.entries = append(l.entries, fmt.Sprint(entries))
	return nil
}

func (l *rejectionLog) CountRejection() bool {
	if len(l.entries) >= 2 {
		l.counted++
	}
	return len(l.entries) >= 2
}

func TestWritesAreShedBeforeTheyAreRouted(t *testing.T) {
	for _, protocol := range []string{"http", "grpc"} {
		log := &rejectionLog{}
		r := newShedRig(t, log, true)
		patch := r.patcher(protocol, 100)
		for range 5 {
			if got := patch(); got != 429 {
				t.Fatalf("%s: status %d", protocol, got)
			}
		}
		if r.calls != 1 || r.decoded > 2 {
			t.Errorf("%s: %d requests reached the service, and %d were decoded", protocol, r.calls, r.decoded)
		}
		if len(log.entries) != 2 || log.entries[0] != log.entries[1] || log.counted != 3 {
			t.Errorf("%s: the audit log is %+v", protocol, log)
		}
		r.drain()
		if patch() != 200 {
			t.Errorf("%s: a write is rejected although there is room", protocol)
		}
	}
}

func TestOtherRequestsAreNotShedAsWrites(t *testing.T) {
	r := newShedRig(t, nil, true)
	patch, search := r.patcher("http", 100), r.overHTTP(http.MethodPost, "/Patient/$match", 100)
	g := r.edge.gate
	for _, c := range []struct{ reads, want int }{{g.bound(classRead), 429}, {0, 200}} {
		g.inside = classCounts{c.reads}
		r.overHTTP(http.MethodPost, "/Patient/$match", 0)() // without a body, it is Serve that sheds a search
		if got := [...]int{patch(), patch(), search()}; got != [...]int{429, 429, c.want} {
			t.Errorf("%+v: two writes and a search got %v", c, got)
		}
	}
	g.inside = classCounts{}
	if got := r.overHTTP(http.MethodPatch, "/Patient/"+shedPatient+"/unknown", 100)(); got != 404 {
		t.Errorf("an unknown path got %d", got)
	}
	if got := r.patcher("http", r.edge.limits.BodyBytes+1)(); got != 413 {
		t.Errorf("a body over the limit got %d", got)
	}
}

// BenchmarkShedWrite measures the rejection of a write in Serve, and before the request is routed or decoded. It omits
// the transport. As in any long overload, the audit log has reached its limit on unauthenticated rejections.
func BenchmarkShedWrite(b *testing.B) {
	log := apitest.OpenLog(b, apitest.Files{}, b.TempDir())
	if err := log.Append(slices.Repeat([]audit.Entry{{Status: 429}}, 10_001)...); err != nil {
		b.Fatal(err)
	}
	for _, protocol := range []string{"http", "grpc"} {
		for _, size := range []int{200, 20_000} {
			for _, where := range []string{"serve", "early"} {
				b.Run(fmt.Sprintf("%s/%dB/%s", protocol, size, where), func(b *testing.B) {
					patch := newShedRig(b, log, where == "early").patcher(protocol, size)
					b.ReportAllocs()
					for b.Loop() {
						if got := patch(); got != 429 {
							b.Fatal("status", got)
						}
					}
				})
			}
		}
	}
}
