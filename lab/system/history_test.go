package system

import (
	"bytes"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/framework/access"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/history"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

const historyPatients = 10

// historyLines returns what `generate --years 1` writes for a few patients.
func historyLines(t *testing.T) string {
	var text bytes.Buffer
	population := history.Population{
		Generator: history.New(people.New(1)), End: historyPatients, Span: history.Years(1, history.Today()),
	}
	if err := population.Write(t.Context(), &text); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestSandboxLoadsHistoryOnce(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	node, lines := startProcess(t, builtBinary(t), "dev", "--patients", "0"), historyLines(t)
	number := string(people.New(1).Number(0)) // has few enough accesses for one response
	w, file := &pageWalk{t: t, admin: node.admin}, cmdtest.WriteFile(t, lines)
	token := func(persona string) string {
		_, body := sandboxCall(t, node, "", http.MethodPost, "/sandbox/v1/token", `{"persona":"`+persona+`"}`)
		return gjson.Get(body, "access_token").Str
	}
	worker, owner := token("healthcare-worker"), token("patient-access:"+number)
	var shown []string
	for range 2 {
		if out := w.must("load", file, "--grpc", node.grpc); !strings.Contains(out, "loaded 10 people and ") ||
			strings.Contains(out, "invented") {
			t.Fatal(out)
		}
		head, patient := sandboxCall(t, node, worker, http.MethodGet, "/personal-demographics/FHIR/R4/Patient/"+number,
			"")
		shown = append(shown, head+patient)
	}
	if shown[0] != shown[1] || !strings.HasPrefix(shown[0], "200") {
		t.Fatalf("the second load changed the patient from %s to %s", shown[0], shown[1])
	}
	// Entries are shipped in order, so the invented ones of both loads are stored once the second read is.
	want := 0
	for line := range strings.Lines(lines) {
		want += len(gjson.Get(line, `accesses.#(nhsNumber=="`+number+`")#`).Array())
	}
	invented := 0
	awaitLong(t, "the second read is in the audit log", func() bool {
		_, found := sandboxCall(t, node, owner, http.MethodGet, "/access-record/FHIR/R4/AuditEvent?patient="+number, "")
		reads := 0
		invented = 0
		for _, event := range gjson.Get(found, "entry.#.resource").Array() {
			if application := event.Get("agent.0.who.identifier.value").Str; strings.Contains(application, " ") {
				invented++
			} else if event.Get("subtype.0.code").Str == "demographics/ReadPatient" {
				reads++
			}
		}
		return reads == 2
	})
	if invented != want || want == 0 {
		t.Errorf("a patient sees %d invented accesses, want %d", invented, want)
	}
}

func TestRealClusterLimitsHistory(t *testing.T) {
	t.Parallel()
	node, lines := startServe(t, builtBinary(t), filepath.Join(t.TempDir(), "n1")), historyLines(t)
	conn, err := grpc.NewClient(node.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(t.Context(),
		"nhsd-access-mode", "application-restricted", "nhsd-application-id", "loader", "nhsd-scopes", access.LoadScope)
	_, err = load.Run(ctx, vertebrav1.NewLocatorClient(conn), strings.NewReader(lines), load.Options{})
	if status.Code(err) != codes.PermissionDenied {
		t.Errorf("a load of prescriptions without their scope: %v", err)
	}
	w := &pageWalk{t: t, admin: node.admin}
	out := w.must("load", cmdtest.WriteFile(t, lines), "--grpc", node.grpc, "--application", "loader")
	if want := fmt.Sprintf("0 lines left out; %d invented accesses left out",
		strings.Count(lines, `"operation":`)); !strings.Contains(out, want) {
		t.Errorf("got %q, want %q", out, want)
	}
	if code, out := w.run("", "serve", "--node-id", "n1", "--dc", "dc1", "--data", t.TempDir(),
		"--lab-history"); code != cli.ExitUsage {
		t.Errorf("--lab-history with strict access: status %d: %s", code, out)
	}
}

func TestSpineDayRunsOnHistory(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	out, err := exec.Command(builtBinary(t), "bench", "run", "--workload", "spine-day", "--years", "1", "--import",
		"--nodes", "1",
		"--shards", "1", "--people", "64", "--clients", "1", "--warm-up", "0s", "--measure", "500ms", "--turns",
		"1").CombinedOutput()
	if err != nil { // the run checks every response
		t.Fatalf("%v: %s", err, out)
	}
}
