package system

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/lab/testenv"
)

// The guide's program follows two patients through a new pointer, a merge, a restriction, an unmerge, lost signals and
// an invalidation. One of them then gains pointers under a number that the program does not follow.
func TestGuideKeepsALocalCopyInStep(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "10", "--nodes", "1")
	post := func(token, path, body string) string {
		t.Helper()
		req := resultOf(http.NewRequestWithContext(t.Context(), "POST", node.base()+path, strings.NewReader(body))).must(t)
		req.Header = http.Header{
			"Content-Type": {"application/json"}, "X-Request-Id": {uuid.NewString()}, "Authorization": {"Bearer " + token},
			"Nhsd-End-User-Organisation-Ods": {"A83008"},
		}
		resp := resultOf(plainClient.Do(req)).must(t)
		defer resp.Body.Close()
		text := string(resultOf(io.ReadAll(resp.Body)).must(t))
		if resp.StatusCode >= 300 {
			t.Fatalf("%s: %d %s", path, resp.StatusCode, text)
		}
		return text
	}
	as := func(persona string) string {
		return gjson.Get(post("", "/sandbox/v1/token", `{"persona":"`+persona+`"}`), "access_token").Str
	}
	const megan, stephen, duplicate = "9993997404", "9994395831", "9993598976"
	number := func(name, n string) string {
		return fmt.Sprintf(`{"name":"%s-identifier","valueIdentifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}}`, name, n)
	}
	office := func(operation string, parameters ...string) {
		t.Helper()
		post(as("user:backoffice"), "/identity/FHIR/R4/Patient/$"+operation, `{"resourceType":"Parameters","parameter":[`+
			strings.Join(parameters, ",")+`,{"name":"reason","valueString":"Case 7"}]}`)
	}

	cmd := exec.CommandContext(t.Context(), buildGuideProgram(t, guideBlocks(t, "keeping-in-step.md", "go")[0]), node.base())
	cmd.Stderr = os.Stderr
	in, out := resultOf(cmd.StdinPipe()).must(t), bufio.NewScanner(resultOf(cmd.StdoutPipe()).must(t))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	run := func(command string) string {
		t.Helper()
		if _, err := fmt.Fprintln(in, command); err != nil || !out.Scan() {
			t.Fatalf("the program has ended at %q: %v", command, err)
		}
		return out.Text()
	}
	shown := func(survivor string, restricted bool, pointers int) string {
		return fmt.Sprintf("%s restricted=%t pointers=%d", survivor, restricted, pointers)
	}
	await := func(command, first, second string) {
		t.Helper()
		want := megan + ": " + first + "; " + stephen + ": " + second
		testenv.Eventually(t, want, func() bool { return run(command) == want })
	}
	run("subscribe")
	run("follow " + megan)
	run("follow " + stephen)
	run("reconcile")
	await("recover", shown(megan, false, 0), shown(stephen, false, 0))

	spec := resultOf(plainClient.Get(node.base() + "/openapi3.json")).must(t)
	defer spec.Body.Close()
	pointer := gjson.GetBytes(resultOf(io.ReadAll(spec.Body)).must(t), "components.examples.create-pointer.value").Raw
	post(as("app"), "/record-locator/producer/FHIR/R4/DocumentReference", pointer)
	await("collect", shown(megan, false, 1), shown(stephen, false, 0))
	office("merge", number("source-patient", megan), number("target-patient", stephen))
	await("collect", shown(stephen, false, 1), shown(stephen, false, 1))
	office("restrict", number("patient", stephen), `{"name":"confidentiality","valueCode":"R"}`)
	await("collect", shown(stephen, true, 1), shown(stephen, true, 1))
	office("unmerge", number("patient", megan))
	await("collect", shown(megan, true, 1), shown(stephen, true, 0))
	run("reconcile") // no signal is sent about a restricted patient's pointer
	await("recover", shown(megan, true, 0), shown(stephen, true, 0))
	office("invalidate", number("patient", megan))
	await("collect", "invalid", shown(stephen, true, 0))

	office("restrict", number("patient", stephen), `{"name":"confidentiality","valueCode":"U"}`)
	await("collect", "invalid", shown(stephen, false, 0))
	publish := func() {
		post(as("app"), "/record-locator/producer/FHIR/R4/DocumentReference", strings.ReplaceAll(pointer, megan, duplicate))
	}
	publish()
	office("merge", number("source-patient", duplicate), number("target-patient", stephen))
	await("collect", "invalid", shown(stephen, false, 1))
	publish()
	await("collect", "invalid", shown(stephen, false, 2))
}
