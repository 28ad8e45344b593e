package main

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

	"vertebra/lab/testenv"
)

// TestTranscripts plays testdata/cases/*.txt against a sandbox. The form, line by line:
//
//	== 1.5 name            a case; the store is reset and seeded with testdata/cases/seed.json
//	> GET /Patient/1       a request below the FHIR prefix, or //x for the path /x; //admin/x is an operator's;
//	                       a whole URL from an earlier response is used as it is
//	> Name: value          a header; a request has an X-Request-ID unless "Name: -" leaves it out;
//	                       "Authorization: as PERSONA" sends a token of the sandbox for that persona,
//	                       "Authorization: mailbox M" signs for a mailbox of the sandbox, "mailbox M 144h" at
//	                       that much later a time
//	| {...}                the body; || adds a line ending after the text
//	@ eps/order.json       the body is that file of testdata/cases
//	@ path = JSON          and has that at a path, in place of what was there or behind it
//	@ path !               and nothing there
//	$ name path            what the answer has at a gjson path is {name} in later requests; so is what
//	                       the request had, when the path begins with @. {uuid} is another in each
//	                       request, {now} and {today+330d} are times
//	< 200                  the status; the lines up to the next > are about this answer
//	< Name: value          a header; - for absent, ~RE for a pattern
//	path = JSON            a gjson path and its value
//	path ~ RE              its text matches
//	path !                 it is absent
//	body ~ RE              the whole body matches, whether or not it is JSON
//	until CHECK            the request, a GET, is repeated until the check holds
//	< Name > name          a header's value is {name}, as with $; {{name}} is it in checks too
//	? CODE issue severity  the one issue of an OperationOutcome; "; diagnostics" or "; ~RE" behind it, or none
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
	// over sends requests in another way than HTTP; nil for HTTP.
	over func(*http.Request) (status int, header http.Header, body []byte)

	request transcriptRequest
	sent    bool
	header  http.Header
	body    []byte
	status  int
	// names are what {{name}} stands for in the lines of this case, and {name} in what is sent.
	names map[string]string
}

type transcriptRequest struct {
	method, path string
	header       http.Header
	body         bytes.Buffer
	// If set, mailbox is the mailbox that signs the request.
	mailbox string
	// now is one time for all of the request.
	now time.Time
	// tree is the body while it is edited; nil when it is not.
	tree any
}

// play runs one case on a freshly seeded sandbox. Seeding costs more than most cases do, so with reuseSeed play skips it
// if no request since the last seed can have changed anything.
func (p *transcriptPlayer) play(t *testing.T, steps string) {
	p.names = map[string]string{}
	if !p.seeded {
		p.reseed(t)
	}
	p.goOn(t, steps)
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

// goOn plays the next steps of a case.
func (p *transcriptPlayer) goOn(t *testing.T, steps string) {
	t.Helper()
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
		testenv.Eventually(t, line, func() bool {
			if p.sent = false; p.request.mailbox != "" { // a mailbox accepts each signature once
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
	p.request = transcriptRequest{method: method, now: time.Now(), header: http.Header{"X-Request-Id": {uuid.NewString()}}}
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
		value = "Bearer " + p.token(t, persona)
	}
	if mailbox, ok := strings.CutPrefix(value, "mailbox "); ok {
		p.request.mailbox, value = mailbox, mailboxAuthorization(mailbox)
	}
	p.request.header.Set(name, p.filled(value))
}

// mailboxAuthorization is a request's authorization for one of the sandbox's mailboxes.
func mailboxAuthorization(mailbox string) string {
	mailbox, ahead, _ := strings.Cut(mailbox, " ")
	later, _ := time.ParseDuration(ahead) // none is none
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

// send sends the request that was begun, once.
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
	target := p.base + demographicsPath + p.request.path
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
		if err := invalidFHIR(request.URL.Path, p.header, p.body); err != nil {
			t.Errorf("%s %s: the response is not valid FHIR: %v\n%.1500s", p.request.method, p.request.path, err, p.body)
		}
	}
}

// check returns what is wrong with the answer, "" when nothing is.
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

// differs compares a text with what was wanted: "-" is nothing, ~RE a pattern.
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
