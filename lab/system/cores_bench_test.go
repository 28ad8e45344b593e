package system

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"testing"

	"github.com/google/uuid"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
)

// BenchmarkCores reads and updates patients directly through a node's HTTP handler, with tokens and audit logging.
// There are no connections or clients, so -cpu 1,2 shows how the node scales, and -mutexprofile and -blockprofile show
// contention.
func BenchmarkCores(b *testing.B) {
	r := &benchReader{access: node.AccessStrict, audit: true}
	r.start(b)
	const token = "a-token-of-a-clinician"
	clinician := access.Caller{Mode: access.HealthcareWorker, Application: "bench", User: "555", RoleIDs: []string{"555254240100"}, Scopes: api.KnownScopes()}
	if err := r.node.Tokens.PutToken(b.Context(), access.TokenID(token), clinician); err != nil {
		b.Fatal(err)
	}
	// Each goroutine has its own patients, to avoid conflicts. This concurrency is below the admission limit.
	const callers = 48
	shares, statuses := make([][]*benchPerson, callers), map[int]int{}
	for i, number := range r.numbers[:10*callers] {
		p := &benchPerson{handler: r.node.Handler, request: httptest.NewRequest(http.MethodGet, servecmd.DemographicsPath+"/Patient/"+number, nil)}
		p.request.Header = http.Header{"Authorization": {"Bearer " + token}, "Nhsd-Session-Urid": clinician.RoleIDs, "X-Request-Id": {uuid.NewString()}}
		if p.read() == http.StatusOK && p.change() == http.StatusOK { // skip merged and restricted patients
			shares[i%callers] = append(shares[i%callers], p)
		}
		statuses[p.status]++
	}
	free := make(chan []*benchPerson, callers)
	for _, share := range shares {
		if len(share) == 0 {
			b.Fatalf("too few people can be read and changed: %v", statuses)
		}
		free <- share
	}
	run := func(call func(*benchPerson) int) func(*testing.B) {
		return func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(max(1, callers/runtime.GOMAXPROCS(0)))
			before := cpuTime(b)
			b.RunParallel(func(pb *testing.PB) {
				share := <-free
				defer func() { free <- share }()
				for i := 0; pb.Next(); i++ {
					if status := call(share[i%len(share)]); status != http.StatusOK {
						b.Errorf("status %d", status)
						return
					}
				}
			})
			b.ReportMetric(float64((cpuTime(b)-before).Nanoseconds())/float64(b.N), "CPU-ns/op")
		}
	}
	b.Run("read", run((*benchPerson).read))
	b.Run("write", run((*benchPerson).change))
}

// benchPerson sends requests for one patient and keeps the status and header of the last response.
type benchPerson struct {
	handler http.Handler
	request *http.Request
	header  http.Header
	status  int
	changes int
}

func (p *benchPerson) Header() http.Header         { return p.header }
func (p *benchPerson) Write(b []byte) (int, error) { return len(b), nil }
func (p *benchPerson) WriteHeader(status int)      { p.status = status }

func (p *benchPerson) send(r *http.Request) int {
	p.header, p.status = http.Header{}, http.StatusOK
	p.handler.ServeHTTP(p, r)
	return p.status
}

func (p *benchPerson) read() int { return p.send(p.request) }

func (p *benchPerson) change() int {
	p.changes++
	body := []byte(`{"patches":[{"op":"replace","path":"/gender","value":` + strconv.Quote([...]string{"male", "female"}[p.changes%2]) + `}]}`)
	r := p.request.Clone(p.request.Context())
	r.Method, r.Body, r.ContentLength = http.MethodPatch, io.NopCloser(bytes.NewReader(body)), int64(len(body))
	r.Header.Set("Content-Type", "application/json-patch+json")
	r.Header.Set("If-Match", p.header.Get("Etag"))
	r.Header.Set("X-Request-Id", uuid.NewString())
	return p.send(r)
}
