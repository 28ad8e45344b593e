package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"vertebra/api/server/edge"
)

// overloadWrites fills the queue of writes. It stays full until release is called, provided that no time passes.
func overloadWrites(t *testing.T, r *rig, base string) (release func()) {
	var stuck sync.WaitGroup
	var full atomic.Bool
	leave := make(chan struct{})
	r.cluster.Before = func(context.Context, string) error { <-leave; return io.EOF }
	r.coreWait.Store(int64(5 * time.Millisecond))
	time.Sleep(time.Second)
	for !full.Load() {
		stuck.Go(func() {
			status, _, _ := ask(t, base, http.MethodPost, "/Patient", newcomer, "Content-Type", "application/json")
			full.Store(status == http.StatusTooManyRequests)
		})
		synctest.Wait()
	}
	r.cluster.Before = nil
	return func() { close(leave); stuck.Wait() }
}

// The first write on a route is shed in Serve, and later ones from their headers. Clients cannot tell the difference,
// on any route of any service.
func TestEveryWriteIsShedAlike(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T) {
		r := newRig(t, edge.Limits{Concurrent: 1 << 16})
		base, conn := serveInBubble(t, r.edge.Server(r.handler(t))), r.dial(t)
		defer overloadWrites(t, r, base)()
		ids, variables := regexp.MustCompile(`\w{8}(-\w{4}){3}-\w{12}`), regexp.MustCompile(`\{.*?\}`)
		shed := 0
		compare := func(name string, send func() string) {
			first, second := send(), send()
			if !strings.Contains(strings.ToLower(first+second), "retry-after:[1]") {
				return
			}
			shed++
			if strings.Contains(name, "Search") || strings.Contains(name, "Match") {
				t.Errorf("%s is shed as a write", name)
			}
			if ids.ReplaceAllString(first, "ID") != ids.ReplaceAllString(second, "ID") {
				t.Errorf("%s:\n%s\n%s", name, first, second)
			}
			for _, id := range ids.FindAllString(first, -1) {
				if !strings.HasPrefix(id, "60E0B220") && strings.Contains(second, id) { // not the client's request ID
					t.Errorf("%s: two responses have the ID %s", name, id)
				}
			}
		}
		check := func(m protoreflect.MethodDescriptor, rule *annotations.HttpRule) {
			for method, pattern := range map[string]string{
				"POST": rule.GetPost(), "PUT": rule.GetPut(), "PATCH": rule.GetPatch(), "DELETE": rule.GetDelete(),
			} {
				if pattern != "" {
					compare(fmt.Sprint(m.Name(), " at ", pattern), func() string {
						return fmt.Sprint(doURL(t, method, base+variables.ReplaceAllString(pattern, "9000000009"), "<a/>"))
					})
				}
			}
			compare(string(m.Name()), func() string {
				var header metadata.MD
				name := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
				err := conn.Invoke(requestContext(t), name, &emptypb.Empty{}, &emptypb.Empty{}, grpc.Header(&header))
				return fmt.Sprint(err, map[string][]string(header), status.Convert(err).Details())
			})
		}
		protoregistry.GlobalFiles.RangeFilesByPackage("vertebra.v1", func(file protoreflect.FileDescriptor) bool {
			for i := range file.Services().Len() {
				methods := file.Services().Get(i).Methods()
				for j := range methods.Len() {
					if rule := proto.GetExtension(methods.Get(j).Options(), annotations.E_Http).(*annotations.HttpRule); rule != nil {
						for _, binding := range append([]*annotations.HttpRule{rule}, rule.GetAdditionalBindings()...) {
							check(methods.Get(j), binding)
						}
					}
				}
			}
			return true
		})
		if counted := r.counted(t, "PatchPatient", "429"); shed < 100 || counted != 4 {
			t.Errorf("%d routes were shed, and %v of 4 patches were counted", shed, counted)
		}
	})
}

func TestShedWritesKeepTheirConnection(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T) {
		r := newRig(t, edge.Limits{Concurrent: 1 << 16})
		base := serveInBubble(t, r.edge.Server(r.handler(t)))
		defer overloadWrites(t, r, base)()
		reused := false
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
			GotConn: func(c httptrace.GotConnInfo) { reused = c.Reused },
		})
		for _, c := range []struct {
			size   int
			expect string
		}{{10, ""}, {10, ""}, {1 << 20, ""}, {10, "100-continue"}, {0, ""}} {
			synctest.Wait()
			body := strings.NewReader(strings.Repeat(" ", c.size))
			req, _ := http.NewRequestWithContext(ctx, http.MethodPatch, base+fhirBase+"/Patient/9000000009", body)
			req.Header.Set("Expect", c.expect)
			resp, err := http.DefaultTransport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
			if resp.StatusCode != 429 || resp.Close || !reused {
				t.Errorf("%+v: status %d, closed %t, reused %t", c, resp.StatusCode, resp.Close, reused)
			}
		}
	})
}
