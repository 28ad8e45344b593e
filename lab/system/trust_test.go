package system

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"vertebra/bench/call"
	"vertebra/bench/prescribing"
	"vertebra/cmd/vertebra/certs"
	"vertebra/lab/testenv"
)

// The status names each step that an operator must take before a client is served, until it has been taken.
func TestStatusNamesTheStepsThatAreDue(t *testing.T) {
	t.Parallel()
	node := startServe(t, builtBinary(t), t.TempDir())
	client := call.NewClient(nil, testenv.HangTimeout)
	defer client.Close()
	post := func(address, path string, header http.Header, body string, want int) {
		t.Helper()
		request := call.New(http.MethodPost, path)
		request.Body = []byte(body)
		for name, values := range header {
			request.Header[name] = values
		}
		if resp := resultOf(client.Send(t.Context(), address, request)).must(t); resp.Status != want {
			t.Fatalf("%s: %d %s", path, resp.Status, resp.Body)
		}
	}
	register := func(id, more string) {
		body := fmt.Sprintf(`{"mailbox_id":%q,"ods_code":"VLX41","password":"p","shared_key":"k"%s}`, id, more)
		post(node.admin, "/admin/v1/mailboxes", nil, body, 200)
	}
	awaitNotes := func(want bool, notes ...string) {
		t.Helper()
		for _, note := range notes {
			awaitLong(t, fmt.Sprintf("the status has %q: %v", note, want), func() bool {
				_, status := get(t, "http://"+node.admin+"/cluster/v1/status")
				return strings.Contains(status, note) == want
			})
		}
	}
	const granted, tracer, practice = `,"sends":["SPINE_PDS_MESH_V1"]`, "TRACER --sends", "GP practices: VLX41"
	register("X26HC037", `,"service":true`)
	register("TRACER", granted)
	trace := call.Mailbox{ID: "TRACER", Password: "p", Key: "k"}.AuthHeader()
	for name, value := range map[string]string{"To": "X26HC037", "Workflowid": "SPINE_PDS_MESH_V1", "Subject": "S", "Localid": "1"} {
		trace.Set("Mex-"+name, value)
	}
	post(node.http, "/messageexchange/TRACER/outbox", trace, "UNIQUE REFERENCE,NHS_NO\n", 202)
	register("TRACER", `,"receives":["GPREG_TASK"]`)
	prepare := strings.Replace(prescribing.MessagePath, "$process-message", "$prepare", 1)
	prescriber := prescribing.Caller()
	prescriber.Set("Content-Type", "application/fhir+json")
	post(node.http, prepare, prescriber, "{}", 503)
	awaitNotes(true, tracer, practice, "--prescribers-ca")

	register("TRACER", granted+`,"receives":["GPREG_TASK"]`)
	post(node.admin, "/admin/v1/directory/organisations", nil, `[{"organisation":{"code":"VLX41","primaryRole":"RO177","otherRole":"RO76"}}]`, 200)
	awaitNotes(false, tracer, practice)
}

func TestRevocationClosesAGRPCConnection(t *testing.T) {
	t.Parallel()
	dir, n := filepath.Join(t.TempDir(), "certs"), newSecureNode(t, "n1")
	runInProcess(t, "certs", "dev", "--out", dir, "--nodes", "n1")
	serveProcess(t, builtBinary(t), n, "--certs", dir)
	n.awaitReady(t)
	secure := credentials.NewTLS(resultOf(certs.Client(dir, certs.Gateway)).must(t))
	conn := resultOf(grpc.NewClient("passthrough:///"+n.grpc, grpc.WithTransportCredentials(secure))).must(t)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
	defer cancel()
	watch := resultOf(healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{})).must(t)
	resultOf(watch.Recv()).must(t)

	runInProcess(t, "certs", "revoke", certs.Gateway, "--clients", "--certs", dir)
	for {
		if _, err := watch.Recv(); err != nil {
			break
		}
	}
	if ctx.Err() != nil {
		t.Error("the connection has outlived its certificate")
	}
}
