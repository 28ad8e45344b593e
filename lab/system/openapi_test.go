package system

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/services/mailboxes"
)

// describedExample is one example of /openapi3.json, at one path of its operation.
type describedExample struct {
	method, path    string
	operation, step gjson.Result
	// If set, before is called just before the example is sent. It may send other bodies with the example's headers.
	before func(body string, send func(body string) (status int, response string))
	// If set, signIn returns the access token that replaces that of a sandbox persona.
	signIn func(persona string) string
	// If set, api checks the bodies of the request and the response against their schemas.
	api *describedAPI
}

// TestDescribedExamplesWork sends each example in /openapi3.json to a new sandbox. Each response must have the
// documented status, media type and schema, and each operation must accept every media type that it lists.
func TestDescribedExamplesWork(t *testing.T) {
	t.Parallel()
	s := exampleSandbox{process: startProcess(t, builtBinary(t), "dev", "--patients", "10")}
	_, text := s.call(t, "GET", "/openapi3.json", "")
	document := gjson.Parse(text)
	for i, round := range describedRounds(t, document) {
		if i > 0 {
			s.call(t, "POST", "/sandbox/v1/seed", `{"reset":true,"seed":{"patients":["9993997404"]}}`)
		}
		chosen := map[string]string{}
		for _, e := range round {
			e.api = resultOf(loadDescribedAPI()).must(t)
			s.sendDescribed(t, document, e, chosen)
		}
	}
}

// describedRounds returns the examples of the OpenAPI document in the order in which they must be sent.
func describedRounds(t *testing.T, document gjson.Result) [][]describedExample {
	// An operation with several paths repeats its examples, so each path gets its own round.
	var rounds [][]describedExample
	paths := map[string]int{}
	for at, methods := range document.Get("paths").ForEach {
		for method, operation := range methods.ForEach {
			for _, step := range operation.Get("x-sandbox").Array() {
				round := paths[step.Get("example").Str]
				paths[step.Get("example").Str]++
				if round == len(rounds) {
					rounds = append(rounds, nil)
				}
				rounds[round] = append(rounds[round], describedExample{method: strings.ToUpper(method.Str), path: at.Str, operation: operation, step: step})
			}
		}
	}
	if len(paths) < 70 {
		t.Fatalf("only %d examples", len(paths))
	}
	place := func(e describedExample) int64 {
		if e.step.Get("example").Str == "unlink-patient" { // it needs the baby of another service's example
			return math.MaxInt64
		}
		return e.step.Get("step").Int()
	}
	for _, round := range rounds {
		slices.SortStableFunc(round, func(a, b describedExample) int { return cmp.Compare(place(a), place(b)) })
	}
	return rounds
}

// sendDescribed sends an example. chosen maps values in the examples to those that the server assigned.
func (s exampleSandbox) sendDescribed(t *testing.T, document gjson.Result, e describedExample, chosen map[string]string) {
	name, at, query, header := e.step.Get("example").Str, e.path, url.Values{}, http.Header{}
	tag := e.operation.Get("tags.0").Str
	var mailbox string
	for _, p := range e.operation.Get("parameters").Array() {
		parameter, values := p.Get("name").Str, p.Get("examples."+name+".value").Array()
		if len(values) == 0 {
			if p.Get("required").Bool() {
				t.Errorf("%s has no %s, which is required", name, parameter)
			}
			continue
		}
		value := cmp.Or(chosen[tag+values[0].Str], values[0].Str)
		switch p.Get("in").Str {
		case "path":
			at = strings.Replace(at, "{"+parameter+"}", url.PathEscape(value), 1)
		case "query":
			query.Set(parameter, value)
		case "header":
			header.Set(parameter, value)
		}
		if parameter == "mailbox_id" {
			mailbox = value
		}
	}
	body, types := document.Get("components.examples."+name+".value").String(), e.operation.Get("requestBody.content.@keys").Array()
	for sample, value := range chosen {
		if sample, own := strings.CutPrefix(sample, tag); own {
			body = strings.ReplaceAll(body, `"`+sample+`"`, `"`+value+`"`)
			if strings.HasPrefix(sample, "THE-") { // a placeholder may also be a segment of a reference
				body = strings.NewReplacer("/"+sample+`"`, "/"+value+`"`, "/"+sample+"/", "/"+value+"/").Replace(body)
			}
		}
	}
	for sample, value := range chosen { // a placeholder that remains comes from another service's example
		if _, name, isPlaceholder := strings.Cut(sample, "THE-"); isPlaceholder {
			body = strings.ReplaceAll(body, `"THE-`+name+`"`, `"`+value+`"`)
		}
	}
	form := url.Values{}
	if len(types) > 0 && types[0].Str == "application/x-www-form-urlencoded" {
		for field, value := range gjson.Parse(body).ForEach {
			form.Set(field.Str, value.Str)
		}
		body = form.Encode()
	}
	switch persona := e.step.Get("persona").Str; persona {
	case "", "mailbox":
	case "assertion":
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			t.Fatal(err)
		}
		jwk, kid := access.PublicJWK(&key.PublicKey)
		s.call(t, "POST", "/sandbox/v1/applications", fmt.Sprintf(`{"apiKey":"a","keys":[%s]}`, jwk))
		signed, err := access.SignTokenRequest(key, kid, "a", s.base()+at, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		form.Set("client_assertion", signed.Get("client_assertion"))
		body = form.Encode()
	default:
		if e.signIn != nil {
			header.Set("Authorization", "Bearer "+e.signIn(persona))
			break
		}
		_, resp := s.call(t, "POST", "/sandbox/v1/token", fmt.Sprintf(`{"persona":%q}`, persona))
		header.Set("Authorization", "Bearer "+gjson.Get(resp, "access_token").Str)
	}
	if (e.step.Get("persona").Str == "" || e.step.Get("persona").Str == "assertion") != (e.operation.Get("security.#").Int() == 0) {
		t.Errorf("%s: its persona does not fit the operation's security", name)
	}

	send := func(body, contentType string) (*http.Response, string) {
		request, err := http.NewRequestWithContext(t.Context(), e.method, strings.TrimSuffix(s.base()+at+"?"+query.Encode(), "?"), strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header = header.Clone()
		if contentType != "" {
			request.Header.Set("Content-Type", contentType)
		}
		if mailbox != "" {
			request.Header.Set("Authorization", mailboxes.Sign(mailboxes.Mailbox{ID: mailbox, Password: "password", SharedKey: "TestKey"}, rand.Text(), "0", time.Now()))
		}
		resp, err := plainClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		output, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		described := e.operation.Get(fmt.Sprintf("responses.%d.content", resp.StatusCode)).Map()
		if resp.StatusCode/100 == 4 {
			described = e.operation.Get("responses.4XX.content").Map()
		}
		got, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
		if len(output) == 0 && len(described) > 0 || len(output) > 0 && !described[got].Exists() && !described["*/*"].Exists() {
			t.Errorf("%s: %d with %d bytes of %q, and described is %v", name, resp.StatusCode, len(output), got, described)
		}
		return resp, string(output)
	}
	for deadline := time.Now().Add(time.Minute); name == "read-job" && time.Now().Before(deadline); { // a job takes a moment
		if status, _ := s.call(t, "GET", at, "", "Authorization", header.Get("Authorization")); status != http.StatusAccepted {
			break
		}
	}
	for _, other := range types[min(1, len(types)):] {
		if resp, output := send("{}", other.Str); resp.StatusCode == http.StatusUnsupportedMediaType {
			t.Errorf("%s does not take %s: %s", name, other.Str, output)
		}
	}
	if e.before != nil {
		e.before(body, func(body string) (int, string) {
			defer header.Set("X-Request-ID", cmp.Or(header.Get("X-Request-ID"), uuid.NewString()))
			header.Set("X-Request-ID", uuid.NewString())
			response, text := send(body, types[0].Str)
			return response.StatusCode, text
		})
	}
	resp, output := send(body, e.operation.Get("requestBody.content.@keys.0").Str)
	if resp.StatusCode != int(e.step.Get("status").Int()) {
		t.Errorf("%s at %s: %d %.600s", name, at, resp.StatusCode, output)
		return
	}
	if e.api != nil {
		o, _ := e.api.operationOf(resp.Request)
		err := errors.Join(e.api.checkBody(o, "requestBody", resp.Request.Header, []byte(body)), e.api.checkResponse(resp, []byte(output)))
		if err != nil {
			t.Errorf("%s: %.1500v", name, err)
		}
	}
	for described := range e.operation.Get(fmt.Sprintf("responses.%d.headers", resp.StatusCode)).ForEach {
		if resp.Header.Get(described.Str) == "" {
			t.Errorf("%s: the answer has no %s", name, described.Str)
		}
	}
	for sample, place := range e.step.Get("gives").ForEach {
		value := gjson.Get(output, place.Str).Str
		if from, isHeader := strings.CutPrefix(place.Str, "header:"); isHeader {
			value = resp.Header.Get(from)
			if strings.HasSuffix(from, "Location") {
				value = path.Base(value)
			}
		}
		chosen[tag+sample.Str] = value
		if value == "" {
			t.Errorf("%s: the answer has no %s", name, place.Str)
		}
	}
}
