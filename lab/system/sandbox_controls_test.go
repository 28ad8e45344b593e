package system

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
)

const sandboxPatients = servecmd.DemographicsPath + "/Patient/"

// expect sends a POST, or a GET if there is no body. It checks the response's status, and returns its body.
func (s exampleSandbox) expect(t *testing.T, want int, path, body string, header ...string) string {
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	status, resp := s.call(t, method, path, body, header...)
	if status != want {
		t.Fatalf("%s %.100s: got %d, want %d: %.500s", path, body, status, want, resp)
	}
	return resp
}

// bearer requests a token, and returns the value of its Authorization header.
func (s exampleSandbox) bearer(t *testing.T, request string) string {
	t.Helper()
	return "Bearer " + gjson.Get(s.expect(t, 200, "/sandbox/v1/token", request), "access_token").Str
}

func TestSandboxRestartsAfterAResetAndRestores(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "own.ndjson")
	cmdtest.ReplaceFile(t, file, `{"resourceType":"Patient","id":"9000000025","birthDate":"1980-02-03","name":[{"use":"usual","family":"Lumb"}]}`)
	args := []string{"dev", "--patients", "10", "--load", file, "--data", t.TempDir()}
	s := exampleSandbox{process: startProcess(t, builtBinary(t), args...)}
	before := s.expect(t, 200, sandboxPatients+examplePatient, "")
	s.expect(t, 200, "/sandbox/v1/seed", `{"reset":true,"seed":{"patients":["9000000033"]}}`)
	resultOf(s.stop()).must(t)

	s.process = startProcess(t, builtBinary(t), args...)
	s.expect(t, 200, "/sandbox/v1/seed", `{"seed":{"patients":["9990000026"]}}`) // also the first synthetic patient
	s.expect(t, 200, "/sandbox/v1/seed", `{"seed":{"patients":["9990000026"]}}`)
	if got := gjson.Get(s.expect(t, 200, "/sandbox/v1/patients", ""), "patients.#.nhsNumber").Raw; got != `["9000000033","9990000026"]` {
		t.Errorf("the sandbox lists %s", got)
	}
	token := s.bearer(t, `{"persona":"user:clinician"}`)
	future := gjson.Get(s.expect(t, 200, "/sandbox/v1/clock", `{"advance":"P36500D"}`), "now").Str
	isDatedAhead := func() bool { return strings.Contains(s.expect(t, 200, "/openapi3.json", ""), `"`+future[:4]+"-") }
	if !isDatedAhead() {
		t.Error("the examples ignore the clock")
	}

	guideSeed := strings.Split(guideBlocks(t, "sandbox.md", "sh")[1], "'")[1]
	s.expect(t, 200, "/sandbox/v1/seed", guideSeed)
	if after := s.expect(t, 200, sandboxPatients+examplePatient, "", "Authorization", token); after != before || isDatedAhead() {
		t.Errorf("the patient or the clock is not restored: %s", after)
	}
	s.expect(t, 404, sandboxPatients+"9000000033", "")
	s.expect(t, 200, sandboxPatients+"9000000025", "")
	s.expect(t, 200, "/ORD/2-0-0/organisations/RR8", "")
	if id := gjson.Get(s.expect(t, 200, sandboxPatients+"9000000017", ""), "id").Str; id != "9000000009" {
		t.Errorf("the merged number leads to %s", id)
	}
}

func TestSandboxProvokesErrors(t *testing.T) {
	t.Parallel()
	const patient = sandboxPatients + examplePatient
	s := exampleSandbox{process: startProcess(t, builtBinary(t), "dev", "--patients", "10")}
	var tokens []string
	for range 30 {
		tokens = append(tokens, s.bearer(t, `{"persona":"user:clinician","expires_in":3600}`))
	}
	s.expect(t, 200, patient, "", "Authorization", tokens[0])
	s.expect(t, 200, "/sandbox/v1/clock", `{"advance":"PT1H"}`)
	for _, token := range tokens {
		s.expect(t, 401, patient, "", "Authorization", token)
	}

	s.expect(t, 200, "/sandbox/v1/fault", `{"kind":"unavailable","count":4}`)
	for _, exempt := range []string{"/readyz", "/sandbox/v1/patients", servecmd.DemographicsPath + "/_ping"} {
		s.expect(t, 200, exempt, "")
	}
	for _, path := range []string{patient, "/messageexchange/X26ABC1/inbox", "/oauth2/userinfo", "/ORD/2-0-0/organisations/RR8"} {
		s.expect(t, 503, path, "")
	}
	before := s.expect(t, 200, patient, "")

	s.expect(t, 200, "/sandbox/v1/fault", `{"kind":"lose-response"}`)
	const patch = `{"patches":[{"op":"replace","path":"/gender","value":"unknown"}]}`
	req := resultOf(http.NewRequestWithContext(t.Context(), http.MethodPatch, s.base()+patient, strings.NewReader(patch))).must(t)
	req.Header = http.Header{
		"X-Request-Id": {"60e0b220-8136-4ca5-ae46-1d97ef59d069"}, "If-Match": {`W/"3"`}, "Content-Type": {"application/json-patch+json"},
	}
	if resp, err := plainClient.Do(req); err == nil {
		resp.Body.Close()
		t.Errorf("the response arrived: %s", resp.Status)
	}
	if s.expect(t, 200, patient, "") == before {
		t.Error("the request whose response was lost had no effect")
	}
}

// The second node is ready only with all patients. A restore through it lifts a quota, and forgets its usage.
func TestSandboxOfThreeNodesWithLimits(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	web, admin := freeAddresses(t, 3), freeAddresses(t, 3)
	s := exampleSandbox{process: &process{t: t, http: web[1], admin: admin[1]}}
	s.launch(exec.Command(builtBinary(t), "dev", "--nodes", "3", "--limits", "--data", t.TempDir(),
		"--http", web[0], "--admin", admin[0], "--grpc", "127.0.0.1:0"))
	s.waitReady()
	if n := gjson.Get(s.expect(t, 200, "/sandbox/v1/patients?n=900", ""), "patients.#").Int(); n != 900 {
		t.Errorf("a ready node has %d patients", n)
	}
	for range 2 {
		runIn(t, ".", builtBinary(t), "access", "limit", "each", "--quota", "3/24h", "--admin", s.admin)
		counted := 0
		testenv.Eventually(t, "the quota is exhausted", func() bool {
			req := resultOf(http.NewRequestWithContext(t.Context(), http.MethodGet, s.base()+sandboxPatients+examplePatient, nil)).must(t)
			req.Header.Set("X-Request-ID", "60e0b220-8136-4ca5-ae46-1d97ef59d069")
			resp := resultOf(plainClient.Do(req)).must(t)
			resp.Body.Close()
			if resp.Header.Get("Ratelimit-Limit") != "" {
				counted++
			}
			return resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Ratelimit-Remaining") == "0"
		})
		if counted < 3 {
			t.Errorf("the quota was exhausted after %d requests", counted)
		}
		s.expect(t, 200, "/sandbox/v1/seed", `{"restore":true}`)
		s.expect(t, 200, sandboxPatients+examplePatient, "")
	}
}
