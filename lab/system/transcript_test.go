package system

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
)

// TestTranscripts runs the scripts in testdata/cases against a sandbox. Each line has one of these forms:
//
//	== 1.5 name            start a case; the store is reset and seeded with testdata/cases/seed.json
//	> GET /Patient/1       a request below the FHIR prefix; //x is the path /x, and //admin/x uses the admin port;
//	                       a full URL from an earlier response is used unchanged
//	> Name: value          a request header; X-Request-ID is added by default, and "Name: -" omits a header;
//	                       "Authorization: as PERSONA" sends a sandbox token for that persona;
//	                       "Authorization: mailbox M" signs as a sandbox mailbox, and "mailbox M 144h" signs
//	                       with a timestamp that far ahead
//	| {...}                the body; || adds a line ending after the text
//	@ eps/order.json       use this file in testdata/cases as the body
//	@ path = JSON          set or append a value in the body
//	@ path !               remove a value from the body
//	$ name path            store the response's value at a gjson path as {name} for later requests; a path that
//	                       begins with @ reads the request. {uuid} is new in each request, and {now} and
//	                       {today+330d} are relative to the start of the case
//	< 200                  the expected status; the lines up to the next > check this response
//	< Name: value          an expected header; - means absent, and ~RE is a pattern
//	path = JSON            the value at a gjson path
//	path ~ RE              the value matches a pattern
//	path !                 the value is absent
//	body ~ RE              the whole body matches, whether or not it is JSON
//	until CHECK            repeat the GET request until the check passes
//	< Name > name          store a header's value as {name}; {{name}} is also expanded in checks
//	? CODE issue severity  the only issue of an OperationOutcome, optionally followed by "; diagnostics" or "; ~RE"
//
// Every FHIR resource in a response must also be valid; see invalidFHIR.
func TestTranscripts(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(filepath.Join("testdata", "cases", "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	if extra := os.Getenv("VERTEBRA_TRANSCRIPTS"); extra != "" {
		files, _ = filepath.Glob(extra)
	}
	seed, err := os.ReadFile(filepath.Join("testdata", "cases", "seed.json"))
	if err != nil {
		t.Fatal(err)
	}
	player := &transcriptPlayer{base: startProcess(t, builtBinary(t), "dev", "--patients", "0").base(), seed: seed, validates: true}
	player.reuseSeed = !testenv.Long()
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range strings.Split("\n"+string(text), "\n== ")[1:] {
			name, steps, _ := strings.Cut(c, "\n")
			t.Run(name, func(t *testing.T) { player.play(t, steps) })
		}
	}
	t.Logf("%d checks", player.checks)
}

type transcriptPlayer struct {
	base   string
	admin  string
	seed   []byte
	checks int
	// If validates is set, a response with invalid FHIR fails the test.
	validates bool
	// If reuseSeed is set, the player is the sandbox's only client, and seeded is true while it holds exactly the seed.
	reuseSeed, seeded bool
	// If set, over sends requests instead of the HTTP client.
	over func(*http.Request) (status int, header http.Header, body []byte)

	request transcriptRequest
	sent    bool
	header  http.Header
	body    []byte
	status  int
	// names holds the case's variables.
	names map[string]string
	// now is the value of {now}. It is the same for a whole script, so that a repeated message has the same content.
	now time.Time
}

type transcriptRequest struct {
	method, path string
	header       http.Header
	body         bytes.Buffer
	// If set, mailbox is the mailbox that signs the request.
	mailbox string
	// If set, persona is the sandbox persona whose token the request has.
	persona string
	// tree is the parsed body while it is being edited, and nil otherwise.
	tree any
}

// play runs one case on a freshly seeded sandbox. Seeding costs more than most cases do, so with reuseSeed play skips it
// if no request since the last seed can have changed anything.
func (p *transcriptPlayer) play(t *testing.T, steps string) {
	p.names = map[string]string{}
	if !p.seeded {
		p.reseed(t)
	}
	p.runSteps(t, steps)
}

func (p *transcriptPlayer) reseed(t *testing.T) {
	p.begin("POST //sandbox/v1/seed")
	p.request.header.Set("Content-Type", "application/json")
	p.request.body.Write(p.seed)
	p.send(t)
	if p.status != http.StatusOK {
		t.Fatalf("seed: %d %s", p.status, p.body)
	}
	p.seeded = p.reuseSeed
}

// runSteps runs further steps of the current case.
func (p *transcriptPlayer) runSteps(t *testing.T, steps string) {
	t.Helper()
	p.now = time.Now()
	for line := range strings.Lines(steps) {
		for name, value := range p.names {
			line = strings.ReplaceAll(line, "{{"+name+"}}", value)
		}
		p.step(t, strings.TrimRight(line, "\n"))
	}
}

func (p *transcriptPlayer) step(t *testing.T, line string) {
	t.Helper()
	mark, rest, _ := strings.Cut(line, " ")
	switch {
	case line == "" || mark == "#":
	case mark == ">" && !strings.Contains(strings.SplitN(rest, " ", 2)[0], ":"):
		p.begin(rest)
	case mark == ">":
		p.setHeader(t, rest)
	case mark == "|":
		p.request.body.WriteString(rest)
	case mark == "||":
		p.request.body.WriteString(rest + "\n")
	case mark == "@":
		p.edit(t, rest)
	case mark == "until":
		path, want, _ := strings.Cut(rest, " ")
		defer func() {
			if t.Failed() {
				t.Logf("last response: %d %.1500s", p.status, p.body)
			}
		}()
		testenv.Eventually(t, line, func() bool {
			p.sent = false
			if p.request.mailbox != "" { // a mailbox accepts each signature once
				p.request.header.Set("Authorization", mailboxAuthorization(p.request.mailbox))
			}
			p.send(t)
			return p.check(path, want) == ""
		})
	case mark == "$":
		p.send(t)
		p.name(t, rest)
	default:
		p.send(t)
		p.checks++
		if fault := p.check(mark, rest); fault != "" {
			t.Errorf("%s %s: %s: %s\n%d %.1500s", p.request.method, p.request.path, line, fault, p.status, p.body)
		}
	}
}

func (p *transcriptPlayer) begin(line string) {
	method, path, _ := strings.Cut(line, " ")
	p.names["uuid"] = uuid.NewString()
	p.request = transcriptRequest{method: method, header: http.Header{"X-Request-Id": {uuid.NewString()}}}
	p.request.path = p.filled(path)
	p.sent = false
}

func (p *transcriptPlayer) setHeader(t *testing.T, line string) {
	t.Helper()
	name, value, _ := strings.Cut(line, ":")
	if value = strings.TrimSpace(value); value == "-" {
		p.request.header.Del(name)
		return
	}
	if persona, ok := strings.CutPrefix(value, "as "); ok {
		p.request.persona, value = persona, "Bearer "+p.token(t, persona)
	}
	if mailbox, ok := strings.CutPrefix(value, "mailbox "); ok {
		p.request.mailbox, value = mailbox, mailboxAuthorization(mailbox)
	}
	p.request.header.Set(name, p.filled(value))
}

// mailboxAuthorization returns an Authorization header for a sandbox mailbox.
func mailboxAuthorization(mailbox string) string {
	mailbox, ahead, _ := strings.Cut(mailbox, " ")
	later, _ := time.ParseDuration(ahead) // zero if absent
	signed := strings.Join([]string{mailbox, uuid.NewString(), "1", "password", time.Now().Add(later).UTC().Format("200601021504")}, ":")
	mac := hmac.New(sha256.New, []byte("TestKey"))
	mac.Write([]byte(signed))
	return "NHSMESH " + strings.Replace(signed, ":password:", ":", 1) + ":" + hex.EncodeToString(mac.Sum(nil))
}

// token asks the sandbox for a persona's token.
func (p *transcriptPlayer) token(t *testing.T, persona string) string {
	t.Helper()
	response, err := plainClient.Post(p.base+"/sandbox/v1/token", "application/json", strings.NewReader(fmt.Sprintf(`{"persona":%q}`, persona)))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	token := gjson.GetBytes(body, "access_token").String()
	if err != nil || token == "" {
		t.Fatalf("token for %s: %v %d %s", persona, err, response.StatusCode, body)
	}
	return token
}

// send sends the pending request, unless it has been sent already.
func (p *transcriptPlayer) send(t *testing.T) {
	t.Helper()
	if p.sent {
		return
	}
	p.sent = true
	defer func() {
		rejected := p.status/100 == 4
		readsPatients := p.request.method == http.MethodGet && !strings.HasPrefix(p.request.path, "//")
		p.seeded = p.seeded && (rejected || readsPatients)
	}()
	p.fill(t)
	target := p.base + servecmd.DemographicsPath + p.request.path
	if rest, ok := strings.CutPrefix(p.request.path, "//"); ok {
		target = p.base + "/" + rest
		if strings.HasPrefix(rest, "admin/") {
			target = p.admin + "/" + rest
		}
	}
	if strings.HasPrefix(p.request.path, "http://") {
		target = p.request.path
	}
	request, err := http.NewRequestWithContext(t.Context(), p.request.method, target, bytes.NewReader(p.request.body.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = p.request.header
	if p.over != nil {
		p.status, p.header, p.body = p.over(request)
		return
	}
	response, err := plainClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if p.body, err = io.ReadAll(io.LimitReader(response.Body, 4<<20)); err != nil {
		t.Fatal(err)
	}
	p.status, p.header = response.StatusCode, response.Header
	if p.validates {
		if err := resultOf(loadDescribedAPI()).must(t).checkResponse(response, p.body); err != nil {
			t.Errorf("%s %s: the OpenAPI description is wrong: %.1500v", p.request.method, p.request.path, err)
		}
		if err := invalidFHIR(request.URL.Path, p.header, p.body); err != nil {
			t.Errorf("%s %s: the response is not valid FHIR: %v\n%.1500s", p.request.method, p.request.path, err, p.body)
		}
	}
}

// check applies one check to the response and returns a failure message, or "".
func (p *transcriptPlayer) check(mark, rest string) string {
	switch {
	case mark == "<" && strings.Contains(rest, " > "):
		name, as, _ := strings.Cut(rest, " > ")
		p.names[as] = p.header.Get(name)
		return ""
	case mark == "<" && strings.Contains(rest, ":"):
		name, want, _ := strings.Cut(rest, ":")
		return differs(p.header.Get(name), strings.TrimSpace(want))
	case mark == "<":
		return differs(fmt.Sprint(p.status), rest)
	case mark == "?":
		return p.checkOutcome(rest)
	}
	operator, want, _ := strings.Cut(rest, " ")
	got := gjson.GetBytes(p.body, mark)
	if mark == "body" {
		got = gjson.Result{Type: gjson.String, Str: string(p.body), Raw: string(p.body)}
	}
	switch operator {
	case "!":
		return differs(got.Raw, "-")
	case "~":
		return differs(got.String(), "~"+want)
	case "=":
		return differs(got.Raw, want)
	}
	return "this line is no check"
}

func (p *transcriptPlayer) checkOutcome(want string) string {
	issue := gjson.GetBytes(p.body, "issue.0")
	coding := issue.Get("details.coding.0")
	got := fmt.Sprintf("%s %s %s", coding.Get("code"), issue.Get("code"), issue.Get("severity"))
	if d := issue.Get("diagnostics"); d.Exists() {
		got += "; " + d.String()
	}
	if start, pattern, ok := strings.Cut(want, "; ~"); ok {
		want = "~^" + regexp.QuoteMeta(start+"; ") + ".*" + pattern
	}
	if fault := differs(got, want); fault != "" {
		return fault
	}
	shape := fmt.Sprintf("%s %d %d %s %s", gjson.GetBytes(p.body, "resourceType"), gjson.GetBytes(p.body, "issue.#").Int(),
		issue.Get("details.coding.#").Int(), coding.Get("version").Raw, coding.Get("system"))
	return differs(shape, `OperationOutcome 1 1 "1" https://fhir.nhs.uk/R4/CodeSystem/Spine-ErrorOrWarningCode`)
}

// differs compares got with want, in which "-" means empty and ~RE is a pattern.
func differs(got, want string) string {
	if want == "-" {
		want = ""
	}
	if pattern, ok := strings.CutPrefix(want, "~"); ok {
		if matched, err := regexp.MatchString(pattern, got); err != nil || !matched {
			return fmt.Sprintf("got %q", got)
		}
		return ""
	}
	if got != want {
		return fmt.Sprintf("got %q", got)
	}
	return ""
}
