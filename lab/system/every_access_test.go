package system

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/api"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// accessedPerson is the patient in testdata/accesses.txt.
const accessedPerson = "9995000008"

// TestEveryOperationIsInThePersonsLog calls every operation for one patient, over HTTP and gRPC, with and without
// authorisation. The patient's audit log must then have every request that touched or named the patient. The operations
// come from the service descriptors and message exchange, so a new one fails this test until testdata/accesses.txt
// covers it.
func TestEveryOperationIsInThePersonsLog(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join("testdata", "accesses.txt"))
	if err != nil {
		t.Fatal(err)
	}
	cases := strings.Split("\n"+string(text), "\n== ")[1:]
	missing := everyOperation()
	for _, c := range cases {
		delete(missing, strings.Fields(c)[0])
	}
	for name := range missing {
		t.Errorf("%s is not in testdata/accesses.txt: who uses it is not known to be in the log of the person concerned", name)
	}
	seed, err := os.ReadFile(filepath.Join("testdata", "cases", "seed.json"))
	if err != nil {
		t.Fatal(err)
	}
	p := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	connection, err := grpc.NewClient(p.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	native := &nativeCalls{t, connection}
	for _, transport := range []string{"HTTP", "gRPC"} {
		a := &accessPlayer{transcriptPlayer: transcriptPlayer{base: p.base(), admin: "http://" + p.admin, seed: seed}, expected: map[string]string{}}
		a.over = func(r *http.Request) (int, http.Header, []byte) { return native.do(r, transport == "gRPC") }
		a.transcriptPlayer.play(t, "> POST //sandbox/v1/seed\n> Content-Type: application/json\n| {\"seed\":{\"mailboxes\":\"fixtures\"}}\n< 200\n")
		for _, c := range cases {
			name, steps, _ := strings.Cut(c, "\n")
			if !strings.Contains(name, " of nobody") {
				t.Run(transport+" "+name, func(t *testing.T) { a.call(t, steps) })
			}
		}
		a.check(t)
	}
}

// everyOperation returns the names of all operations, as Service/Method or mailboxes/Operation.
func everyOperation() map[string]bool {
	all := map[string]bool{}
	for _, method := range everyMethod() {
		all[string(method.Parent().Name())+"/"+string(method.Name())] = true
	}
	for _, line := range api.Rules()["mailboxes"] {
		all["mailboxes/"+line.Operation] = true
	}
	return all
}

// everyMethod lists the methods of all gRPC services of the product.
func everyMethod() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage("vertebra.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				all = append(all, methods.Get(j))
			}
		}
		return true
	})
	return all
}

// accessPlayer runs the cases and records which requests must appear in the patient's audit log.
type accessPlayer struct {
	transcriptPlayer
	expected map[string]string // descriptions by request ID
}

// call runs a case and repeats its request as an unauthorised caller.
func (a *accessPlayer) call(t *testing.T, steps string) {
	a.names["id"] = path.Base(a.names["pointer"])
	if strings.Contains(steps, "{message}") && a.names["message"] == "" {
		a.awaitMessage(t)
	}
	a.runSteps(t, steps)
	a.send(t)
	if a.status >= 400 {
		t.Errorf("%s %s: %d %.1000s", a.request.method, a.request.path, a.status, a.body)
	}
	a.expect(a.request.method + " " + a.request.path)
	a.request.header = a.request.header.Clone()
	a.request.header.Set("X-Request-Id", uuid.NewString())
	if a.request.header.Get("NHSD-Connection-Metadata") != "" {
		a.request.header.Set("NHSD-Connection-Metadata", `{"nrl.ods-code": "X26", "nrl.app-id": "nobody", "nrl.permissions": []}`)
	} else {
		a.request.header.Set("Authorization", "Bearer "+a.token(t, "patient-access:9995000105"))
	}
	names := strings.Contains(a.request.path+a.request.body.String(), accessedPerson)
	a.sent = false
	a.send(t)
	if names {
		a.expect(fmt.Sprint(a.request.method, " ", a.request.path, ", answered ", a.status))
	}
}

func (a *accessPlayer) expect(what string) { a.expected[a.request.header.Get("X-Request-Id")] = what }

// awaitMessage waits for the asynchronous delivery of the patient's change-of-address event.
func (a *accessPlayer) awaitMessage(t *testing.T) {
	awaitLong(t, "the event is delivered", func() bool {
		a.runSteps(t, "> GET //messageexchange/A83008OT001/inbox\n> Authorization: mailbox A83008OT001\n> Accept: application/vnd.mesh.v2+json\n< 200\n")
		a.names["message"] = gjson.GetBytes(a.body, "messages.0").String()
		return a.names["message"] != ""
	})
}

// check queries the person's audit log until it has every expected request.
func (a *accessPlayer) check(t *testing.T) {
	defer func() {
		for _, what := range a.expected {
			t.Errorf("not in the log of the person: %s", what)
		}
	}()
	awaitLong(t, "the audit log has every request", func() bool {
		a.runSteps(t, "> POST //admin/v1/accesses\n> Authorization: as app:auditor\n| {\"nhsNumber\":\""+accessedPerson+"\"}\n< 200\n")
		maps.DeleteFunc(a.expected, func(id, _ string) bool { return bytes.Contains(a.body, []byte(id)) })
		return len(a.expected) == 0
	})
}

// nativeCalls sends requests of transcripts over gRPC.
type nativeCalls struct {
	t          *testing.T
	connection *grpc.ClientConn
}

// do sends a request. If native is true and the route maps to a gRPC method, it calls that method. The pseudo-method
// GRPC names a gRPC method directly.
func (n *nativeCalls) do(r *http.Request, native bool) (int, http.Header, []byte) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	for _, method := range everyMethod() {
		in := messageOf(n.t, method.Input())
		if r.Method == "GRPC" && r.URL.Path == fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name()) {
			if err := protojson.Unmarshal(body, in); err != nil {
				n.t.Fatal(err)
			}
			return n.call(r, method, in)
		}
		if native && fromHTTP(in.ProtoReflect(), method, r, body) {
			return n.call(r, method, in)
		}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	resp, err := plainClient.Do(r)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err != nil {
		n.t.Fatal(err)
	}
	return resp.StatusCode, resp.Header, body
}

func messageOf(t *testing.T, d protoreflect.MessageDescriptor) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return kind.New().Interface()
}

// call invokes a gRPC method and converts the result to an HTTP response for the transcript.
func (n *nativeCalls) call(r *http.Request, method protoreflect.MethodDescriptor, in proto.Message) (int, http.Header, []byte) {
	sent := metadata.MD{}
	for name, values := range r.Header {
		if name != "Content-Type" {
			sent.Set(name, values...)
		}
	}
	out := messageOf(n.t, method.Output())
	stream, err := n.connection.NewStream(metadata.NewOutgoingContext(r.Context(), sent),
		&grpc.StreamDesc{ClientStreams: method.IsStreamingClient(), ServerStreams: method.IsStreamingServer()}, fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name()))
	if err == nil {
		err = stream.SendMsg(in)
	}
	if err == nil {
		err = stream.CloseSend()
	}
	if err == nil {
		err = stream.RecvMsg(out)
	}
	if err != nil {
		return http.StatusBadRequest, http.Header{}, []byte(err.Error())
	}
	head, err := stream.Header()
	if err != nil {
		n.t.Fatal(err)
	}
	header := http.Header{}
	for name, values := range head {
		for _, value := range values {
			header.Add(name, value)
		}
	}
	if body, ok := out.(*httpbody.HttpBody); ok {
		return http.StatusOK, header, body.GetData()
	}
	body, err := protojson.Marshal(out)
	if err != nil {
		n.t.Fatal(err)
	}
	return http.StatusOK, header, body
}

// fromHTTP fills the message of a method from an HTTP request, as the gateway does, and reports whether the request is for that method.
func fromHTTP(in protoreflect.Message, method protoreflect.MethodDescriptor, r *http.Request, body []byte) bool {
	rule, _ := proto.GetExtension(method.Options(), annotations.E_Http).(*annotations.HttpRule)
	template := map[string]string{"GET": rule.GetGet(), "POST": rule.GetPost(), "PUT": rule.GetPut(), "PATCH": rule.GetPatch(), "DELETE": rule.GetDelete()}[r.Method]
	if template == "" {
		return false
	}
	pattern := regexp.MustCompile(`\\\{(\w+)\\\}`).ReplaceAllString(regexp.QuoteMeta(template), "(?P<$1>[^/$$_][^/$$]*)")
	found := regexp.MustCompile("^" + pattern + "$").FindStringSubmatch(r.URL.Path)
	if found == nil || !strings.Contains(template, "{") && r.URL.Path != template {
		return false
	}
	fields := in.Descriptor().Fields()
	for i, name := range regexp.MustCompile("^" + pattern + "$").SubexpNames()[1:] {
		in.Set(fields.ByName(protoreflect.Name(name)), protoreflect.ValueOfString(found[i+1]))
	}
	if field := fields.ByName(protoreflect.Name(rule.GetBody())); field != nil {
		in.Set(field, protoreflect.ValueOfMessage((&httpbody.HttpBody{ContentType: r.Header.Get("Content-Type"), Data: body}).ProtoReflect()))
	}
	query := r.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		value := query.Get(name) // no case has a parameter twice
		switch field := fields.ByJSONName(name); {
		case field == nil:
			in.Mutable(fields.ByName("further")).List().Append(protoreflect.ValueOfMessage((&vertebrav1.Parameter{Name: name, Value: value}).ProtoReflect()))
		case field.IsList():
			in.Mutable(field).List().Append(protoreflect.ValueOfString(value))
		default:
			in.Set(field, protoreflect.ValueOfString(value))
		}
	}
	return true
}
