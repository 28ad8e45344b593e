package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cmd/vertebra/app"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
	"vertebra/storage/sealed"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(6)
	goleak.VerifyTestMain(testenv.Suite{M: m},
		goleak.IgnoreTopFunction("net/http.(*persistConn).readLoop"), goleak.IgnoreTopFunction("net/http.(*persistConn).writeLoop"),
		goleak.Cleanup(func(status int) {
			built.Remove()
			os.Exit(status)
		}))
}

// testProgram is a program whose node is a fake and whose output is kept.
type testProgram struct {
	app.Application
	out, err cmdtest.LockedBuffer
	node     *fakeNode
}

func newTestProgram(environ ...string) *testProgram {
	p := &testProgram{node: &fakeNode{people: map[string]string{}}}
	p.Application = app.Application{
		Runner: node.Runner{
			Program: cli.Program{
				Stdout: &p.out, Stderr: &p.err, Stdin: strings.NewReader(""),
				Environ: environ,
				People:  numberedPeople,
			},
			StartNode: p.node.start,
		},
		Check: func(context.Context, string, *sealed.Keyring) (node.CheckReport, error) {
			return node.CheckReport{}, nil
		},
	}
	return p
}

// numberedPeople returns a generator whose first patient is restricted and whose second is dead.
func numberedPeople(seed uint64) cli.PatientGenerator {
	return func(i int, line []byte) []byte {
		security, death := "U", ""
		if i == 0 {
			security = "R"
		}
		if i == 1 {
			death = `,"deceasedDateTime":"2020-01-01"`
		}
		return fmt.Appendf(line, `{"resource":{"resourceType":"Patient","id":"99%d%07d","meta":{"versionId":"3","security":[{"code":%q}]},`+
			`"name":[{"use":"usual","family":"O'Hara %d"}],"gender":"female","birthDate":"1980-01-02"%s}}`, seed%10, i, security, i, death)
	}
}

// fakeNode serves HTTP and gRPC from a map of patients.
type fakeNode struct {
	vertebrav1.UnimplementedLocatorServer
	settings node.Settings
	failed   chan error
	stopped  bool
	startErr error

	mu     sync.Mutex
	people map[string]string
}

func (f *fakeNode) start(_ context.Context, s node.Settings, parts node.Deps) (*node.Running, error) {
	if f.startErr != nil {
		return nil, f.startErr
	}
	f.settings = s
	f.failed = make(chan error, 1)
	listener, err := net.Listen("tcp", s.GRPC)
	if err != nil {
		return nil, err
	}
	server := grpc.NewServer()
	vertebrav1.RegisterLocatorServer(server, f)
	served := make(chan struct{})
	go func() { defer close(served); _ = server.Serve(listener) }()
	web := httptest.NewServer(http.HandlerFunc(f.read))
	return &node.Running{
		HTTPAddress: strings.TrimPrefix(web.URL, "http://"),
		GRPCAddress: listener.Addr().String(),
		Shards:      func(context.Context) error { return nil },
		Operator:    http.NotFoundHandler(),
		Failed:      f.failed,
		Stop: func(context.Context) error {
			f.stopped = true
			server.Stop()
			<-served
			web.Close()
			return nil
		},
	}, nil
}

func (f *fakeNode) read(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.URL.Path == "/sandbox/v1/seed" {
		return
	}
	text, ok := f.people[strings.TrimPrefix(r.URL.Path, servecmd.DemographicsPath+"/Patient/")]
	if !ok || r.Header.Get("X-Request-ID") == "" {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("ETag", `W/"3"`)
	fmt.Fprint(w, gjson.Get(text, "resource").Raw)
}

// Stream implements vertebrav1.LocatorServer.
func (f *fakeNode) Stream(stream vertebrav1.Locator_StreamServer) error {
	for {
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		response := &vertebrav1.StreamResponse{Id: request.Id}
		for _, o := range request.Operations {
			if put := o.GetPutPerson(); put != nil {
				f.mu.Lock()
				f.people[servecmd.NumberOf(put.Json)] = string(put.Json)
				f.mu.Unlock()
			}
			response.Results = append(response.Results, &vertebrav1.Result{Result: &vertebrav1.Result_Held{Held: &vertebrav1.Held{}}})
		}
		if err := stream.Send(response); err != nil {
			return err
		}
	}
}
