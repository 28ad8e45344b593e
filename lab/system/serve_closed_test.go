package system

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// TestServeRequiresAuthentication calls every HTTP and gRPC operation of a strict node with no token, an unknown token, and gateway
// and sandbox credentials. All must be rejected, and the sandbox API must be absent.
func TestServeRequiresAuthentication(t *testing.T) {
	t.Parallel()
	binary := builtBinary(t)
	ports := freeAddresses(t, 2)
	p := startProcess(t, binary, "serve", "--node-id", "n1", "--dc", "dc1", "--data", t.TempDir(), "--shards", "2", "--replicas", "1",
		"--bootstrap-expect", "1", "--access", "strict", "--peer", ports[0], "--gossip", ports[1])
	requests := 0
	send := func(method, path string, headers ...string) (int, string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), method, p.base()+path, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Content-Type", "application/fhir+json")
		request.Header.Set("X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
		for i := 0; i < len(headers); i += 2 {
			request.Header.Set(headers[i], headers[i+1])
		}
		response, err := plainClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			t.Error(err)
		}
		requests++
		return response.StatusCode, string(text)
	}
	for _, call := range []string{"seed", "clock", "token", "applications", "patients", "fault", ""} {
		for _, method := range []string{"GET", "POST"} {
			if got, text := send(method, "/sandbox/v1/"+call); got != http.StatusNotFound {
				t.Errorf("%s /sandbox/v1/%s: %d %s", method, call, got, text)
			}
		}
	}
	for _, path := range []string{"/admin/v1/applications?apiKey=x", "/admin/v1/issuers?issuer=x", "/cluster/v1/status", "/metrics", "/debug/pprof/"} {
		if got, text := send("GET", path); got != http.StatusNotFound {
			t.Errorf("%s where clients call: %d %s", path, got, text)
		}
	}
	var description struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	if err := json.Unmarshal([]byte(vertebrav1.OpenAPI()), &description); err != nil {
		t.Fatal(err)
	}
	paths := strings.NewReplacer("{nhsNumber}", "9000000009", "{planType}", "LAC", "{id}", "A83008-1", "{version}", "1")
	for path, operations := range description.Paths {
		if strings.HasSuffix(path, "/FHIR/R4/metadata") || strings.Contains(path, "/.well-known/") {
			continue // capability statements and the keys of certificates are public
		}
		for method := range operations {
			for _, headers := range [][]string{
				{}, {"Authorization", "Bearer abc1"}, {"Authorization", "Basic YTpi"},
				{"NHSD-Access-Mode", "user-restricted", "NHSD-Application-ID", "a", "NHSD-Correlation-Id", "x", "NHSD-Client-RP-Details", `{"developer.app.name":"a","developer.app.id":"a"}`,
					"NHSD-Connection-Metadata", `{"nrl.ods-code":"A83008","nrl.app-id":"a","nrl.permissions":["allow-all-pointer-types"]}`},
			} {
				if got, text := send(strings.ToUpper(method), paths.Replace(path), headers...); got < 400 || got > 499 || got == 404 || strings.Contains(text, "9000000009") {
					t.Errorf("%s %s %v: %d %s", method, path, headers, got, text)
				}
			}
		}
	}
	if requests < 150 {
		t.Error("asked only", requests)
	}
	p.rejectsCalls(t)
}

// rejectsCalls checks that every gRPC method rejects the caller.
func (p *process) rejectsCalls(t *testing.T) {
	t.Helper()
	conn, err := grpc.NewClient(p.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	called := 0
	protoregistry.GlobalFiles.RangeFilesByPackage("vertebra.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for k := range service.Methods().Len() {
				name := "/" + string(service.FullName()) + "/" + string(service.Methods().Get(k).Name())
				stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, name)
				if err == nil {
					err = stream.SendMsg(&emptypb.Empty{})
					_ = stream.CloseSend() // RecvMsg reports any error
				}
				if err == nil || errors.Is(err, io.EOF) { // EOF means rejected; RecvMsg returns the status
					err = stream.RecvMsg(&emptypb.Empty{})
				}
				called++
				if strings.HasSuffix(name, "/DescribePrescriptions") || strings.Contains(name, "PatientRecord/ReadCard") {
					continue // the capability statement and the keys of certificates are public
				}
				if code := status.Code(err); code != codes.Unauthenticated && code != codes.InvalidArgument && code != codes.PermissionDenied && code != codes.FailedPrecondition {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		return true
	})
	if called < 50 {
		t.Error("called only", called)
	}
}
