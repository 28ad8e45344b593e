package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"vertebra/api/framework/access"
	"vertebra/api/server/edge"
)

// These tests cover the hostile input rows of docs/operations/threat-model.md, over real listeners. No input may cause a 500
// response, a hang, or memory use beyond the limits.

// hangTimeout is how long a test waits for a response before it reports a hang.
const hangTimeout = time.Minute

// sendRaw sends raw bytes to address and returns the response. The status is 0 if the server closes the connection without
// one.
func sendRaw(t *testing.T, address, text string) (status int, body string) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(hangTimeout))
	go func() { _, _ = io.WriteString(conn, text) }() // the server may close the connection early
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("no answer and no end: %.80q", text)
	}
	if err != nil {
		return 0, ""
	}
	data, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(data)
}

const patientPath = "/personal-demographics/FHIR/R4/Patient"

// request returns the wire form of an HTTP/1.1 request.
func request(line, headers, body string) string {
	return line + " HTTP/1.1\r\nHost: x\r\n" + headers + "\r\n" + body
}

// Malformed HTTP requests are rejected.
func TestHostileRequests(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	address := r.serve(t).Listener.Addr().String()
	read := "GET " + patientPath + "/9000000009"
	id := "X-Request-ID: 60E0B220-8136-4CA5-AE46-1D97EF59D068\r\n"
	for name, test := range map[string]struct {
		text string
		want []int // 0 means that the connection is closed
	}{
		"two lengths that differ":       {request("POST "+patientPath, "Content-Length: 5\r\nContent-Length: 6\r\n", "aaaaaa"), []int{400}},
		"a length that is none":         {request("POST "+patientPath, "Content-Length: +5\r\n", "aaaaa"), []int{400}},
		"a negative length":             {request("POST "+patientPath, "Content-Length: -1\r\n", ""), []int{400}},
		"an encoding that is none":      {request("POST "+patientPath, "Transfer-Encoding: xchunked\r\n", "0\r\n\r\n"), []int{501, 400}},
		"two encodings":                 {request("POST "+patientPath, "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n", "0\r\n\r\n"), []int{400, 501}},
		"a chunk that never ends":       {request("POST "+patientPath, "Transfer-Encoding: chunked\r\n", "fffffffffffffffff\r\n"), []int{400}},
		"a blank before the colon":      {request(read, "X-Request-ID : a\r\n", ""), []int{400}},
		"a folded first header":         {read + " HTTP/1.1\r\n folded: x\r\nHost: x\r\n\r\n", []int{400}},
		"NUL in a header":               {request(read, "X-Request-ID: a\x00b\r\n", ""), []int{400}},
		"CR alone in a header":          {request(read, "X-Request-ID: a\rX-Evil: b\r\n", ""), []int{400}},
		"no host":                       {read + " HTTP/1.1\r\n\r\n", []int{400}},
		"two hosts":                     {request(read, "Host: y\r\n", ""), []int{400}},
		"a method that is none":         {request("G\x00T "+patientPath, "", ""), []int{400}},
		"a method of its own":           {request("PWN "+patientPath+"/9000000009", id, ""), []int{400, 405}},
		"HTTP/0.9":                      {"GET /\r\n\r\n", []int{400}},
		"HTTP/9.9":                      {read + " HTTP/9.9\r\nHost: x\r\n\r\n", []int{505, 400}},
		"TLS at a plain port":           {"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + strings.Repeat("a", 512), []int{400, 0}},
		"HTTP/2 at a plain port":        {http2.ClientPreface + strings.Repeat("\x00", 64), []int{404, 400, 405, 505, 0}},
		"a header of a megabyte":        {request(read, "X-A: "+strings.Repeat("a", 1<<20)+"\r\n", ""), []int{431, 0}},
		"ten thousand headers":          {request(read, strings.Repeat("A: b\r\n", 10_000), ""), []int{431, 0}},
		"a path of a megabyte":          {request("GET /"+strings.Repeat("a", 1<<20), "", ""), []int{431, 414, 0}},
		"a query over the limit":        {request("GET "+patientPath+"?a="+strings.Repeat("a", 9000), id, ""), []int{414}},
		"four thousand parameters":      {request("GET "+patientPath+"?"+strings.Repeat("a&", 4000), id, ""), []int{400}},
		"two thousand of one parameter": {request("GET "+patientPath+"?"+strings.Repeat("a=1&", 2000), id, ""), []int{400}},
		"birthdates by the hundred":     {request("GET "+patientPath+"?family=A&"+strings.Repeat("birthdate=eq2000-01-01&", 300), id, ""), []int{400}},
		"a bomb of wildcards":           {request("GET "+patientPath+"?family="+strings.Repeat("*a", 2000)+"&birthdate=eq2000-01-01&gender=male", id, ""), []int{200, 400}},
		"nothing but wildcards":         {request("GET "+patientPath+"?family="+strings.Repeat("*", 4000), id, ""), []int{400, 200}},
		"an expression":                 {request("GET "+patientPath+"?family=%28a%2B%29%2B%24&birthdate=eq2000-01-01&gender=male", id, ""), []int{200, 400}},
		"a query with NUL":              {request("GET "+patientPath+"?family=%00&birthdate=eq2000-01-01", id, ""), []int{400, 200}},
		"a query that is not UTF-8":     {request("GET "+patientPath+"?family=%ff%fe&birthdate=eq2000-01-01", id, ""), []int{400, 200}},
		"an escape that is none":        {request("GET "+patientPath+"?family=%zz", id, ""), []int{400}},
		"a method in a header":          {request("GET "+patientPath+"/9000000009", id+"X-HTTP-Method-Override: DELETE\r\nX-Method-Override: DELETE\r\n", ""), []int{404, 400}},
		"a method in the query":         {request("GET "+patientPath+"/9000000009?_method=DELETE", id, ""), []int{404, 400}},
		"a packed body":                 {request("POST "+patientPath, id+"Content-Encoding: gzip\r\nContent-Length: 2\r\n", "\x1f\x8b"), []int{415}},
		"a body over the limit":         {request("POST "+patientPath, id+"Content-Length: 99999999\r\n", strings.Repeat("a", 2<<20)), []int{413, 0}},
		"a body over the limit, in chunks": {request("POST "+patientPath, id+"Transfer-Encoding: chunked\r\n",
			strings.Repeat("10000\r\n"+strings.Repeat("a", 1<<16)+"\r\n", 20)), []int{413, 0}},
		"a wait that is none":     {request(read, id+"X-Sync-Wait: NaN\r\n", ""), []int{404, 400}},
		"a position that is none": {request(read, id+"Vertebra-Position: "+strings.Repeat("A", 5000)+"\r\n", ""), []int{400}},
		"a token of 30,000 bytes": {request(read, id+"Authorization: Bearer "+strings.Repeat("a", 30_000)+"\r\n", ""), []int{401}},
	} {
		status, body := sendRaw(t, address, test.text)
		if !contains(test.want, status) {
			t.Errorf("%s: %d, not %v: %.200s", name, status, test.want, body)
		}
		checkSafeResponse(t, name, status, body)
	}
	if status, _ := sendRaw(t, address, request("GET "+patientPath+"/9000000009", id+"Connection: close\r\n", "")); status != 404 {
		t.Errorf("afterwards: %d", status)
	}
	if log := r.log.String(); strings.Contains(log, "panic") || strings.Contains(log, "request failed") {
		t.Error(log)
	}
}

func contains(all []int, one int) bool {
	for _, v := range all {
		if v == one {
			return true
		}
	}
	return false
}

// checkSafeResponse checks that a response is not a server error and leaks no internal details.
func checkSafeResponse(t *testing.T, name string, status int, body string) {
	t.Helper()
	if status == 500 || status == 502 {
		t.Errorf("%s: %d", name, status)
	}
	for _, inside := range []string{"goroutine ", ".go:", "runtime error", "panic", "vertebra/api"} {
		if strings.Contains(body, inside) {
			t.Errorf("%s: the answer says %s: %.300s", name, inside, body)
		}
	}
}

// If a request has both Content-Length and chunked encoding, the chunks win. Any following bytes are a separate request
// that needs its own credentials. RFC 9112, section 6.1 also requires closing the connection, but net/http keeps it
// open and removes Content-Length before the handler can see it.
func TestNothingIsSmuggled(t *testing.T) {
	t.Parallel()
	address := newRig(t, edge.Limits{}).serve(t).Listener.Addr().String()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(hangTimeout))
	behind := "GET /record-locator/consumer/FHIR/R4/DocumentReference?a=b HTTP/1.1\r\nHost: x\r\nX-Request-ID: 11111111-1111-1111-1111-111111111111\r\nConnection: close\r\n\r\n"
	_, err = io.WriteString(conn, request("POST "+patientPath, fmt.Sprintf("Authorization: Bearer application-restricted\r\nContent-Length: %d\r\nTransfer-Encoding: chunked\r\n", 5+len(behind)), "0\r\n\r\n"+behind))
	if err != nil {
		t.Fatal(err)
	}
	reader := bufio.NewReader(conn)
	for i, id := range []string{"", "11111111-1111-1111-1111-111111111111"} {
		resp, err := http.ReadResponse(reader, nil)
		if err != nil {
			t.Fatal(i, err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode/100 != 4 || resp.Header.Get("X-Request-Id") != id {
			t.Errorf("answer %d: %d %v", i, resp.StatusCode, resp.Header)
		}
	}
}

// No alternative spelling of a path reaches more than the canonical path does.
func TestPathTraversal(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	address := r.serve(t).Listener.Addr().String()
	for _, prefix := range []string{
		"", patientPath, "/messageexchange", "/messageexchange/X26ABC1/inbox", "/messageexchange/X26ABC1/outbox", "/nems/STU3/Subscription",
		"/multicast-notification-service/subscriptions", "/record-locator/consumer/FHIR/R4/DocumentReference",
		"/record-locator/producer/FHIR/R4/DocumentReference", "/summary-care-record/FHIR/R4/Bundle", "/oauth2",
	} {
		for _, way := range []string{
			"/../../../../etc/passwd", "/%2e%2e/%2e%2e/%2e%2e/etc/passwd", "/..%2f..%2f..%2fetc%2fpasswd", "/%252e%252e%252f%252e%252e%252fetc/passwd",
			"/..%5c..%5cwindows", "/%c0%ae%c0%ae/%c0%ae%c0%ae/etc/passwd", "/....//....//etc/passwd", "/%00", "/a%00.json", "/%ff%fe", "/%0d%0aX-Evil:%20a",
			"/;/../admin/v1/history", "/../admin/v1/applications", "/../debug/pprof/", "/../sandbox/v1/clock", "//admin/v1/history", "/./././.", "/" + strings.Repeat("a/", 3000),
		} {
			status, body := sendRaw(t, address, request("GET "+prefix+way, "Authorization: Bearer application-restricted\r\nConnection: close\r\n", ""))
			if status < 300 || status >= 500 {
				t.Errorf("%s%.40s: %d: %.200s", prefix, way, status, body)
			}
			if strings.Contains(body, "root:") || strings.Contains(body, "X-Evil: a") {
				t.Errorf("%s%s: %s", prefix, way, body)
			}
			checkSafeResponse(t, prefix+way, status, body)
		}
	}
	if log := r.log.String(); strings.Contains(log, "panic") || strings.Contains(log, "request failed") {
		t.Error(log)
	}
}

// hostileBodies returns bodies designed to exhaust or crash a parser.
func hostileBodies() map[string]string {
	deep := strings.Repeat("[", 200_000)
	objects := strings.Repeat(`{"a":`, 100_000) + "1" + strings.Repeat("}", 100_000)
	digits := strings.Repeat("9", 300_000)
	many := strings.TrimSuffix(strings.Repeat(`{"op":"test","path":"/name/0/family","value":"a"},`, 15_000), ",")
	copies := strings.TrimSuffix(strings.Repeat(`{"op":"copy","from":"/name","path":"/name/0/extension"},`, 5_000), ",")
	patient := func(member string) string {
		return `{"resourceType":"Patient","id":"9000000009","name":[{"use":"usual","family":"A","given":["B"],"period":{"start":"2000-01-01"}}],"gender":"male","birthDate":"2000-01-01","address":[{"use":"home","line":["","1 A Road","","B"],"postalCode":"LS1 6AE","period":{"start":"2000-01-01"}}],` + member + `}`
	}
	return map[string]string{
		"nothing": "", "a blank": " ", "null": "null", "a word": `"a"`, "an array": "[]", "an object": "{}", "half": `{"resourceType":"Patient"`,
		"two": "{}{}", "deep": deep, "deep objects": objects, "a long number": `{"a":` + digits + `}`, "a huge number": patient(`"multipleBirthInteger":1e999999`),
		"a tiny number": patient(`"multipleBirthInteger":1e-999999`), "a negative zero": patient(`"multipleBirthInteger":-0`),
		"twice": `{"resourceType":"Patient","resourceType":"Bundle"}`, "twice inside": patient(`"birthDate":"1999-01-01"`),
		"__proto__": patient(`"__proto__":{"admin":true}`), "constructor": patient(`"constructor":{"prototype":{"admin":true}}`),
		"NUL": patient(`"language":"a\u0000b"`), "a raw NUL": "{\"a\":\"\x00\"}", "not UTF-8": "{\"a\":\"\xff\xfe\"}", "half a pair": patient(`"language":"\ud800"`),
		"a byte order mark": "\xef\xbb\xbf{}", "UTF-16": "{\x00}\x00", "a comment": "/* */{}", "NaN": `{"a":NaN}`,
		"an empty name": patient(`"":1`), "a long name": `{"` + strings.Repeat("a", 500_000) + `":1}`, "many members": "{" + strings.TrimSuffix(strings.Repeat(`"a":1,`, 100_000), ",") + "}",
		"many patches": `{"patches":[` + many + `]}`, "patches that copy": `{"patches":[` + copies + `]}`, "a patch of everything": `{"patches":[{"op":"replace","path":"","value":{}}]}`,
		"a patch of a prototype": `{"patches":[{"op":"add","path":"/__proto__/admin","value":true}]}`, "a patch far away": `{"patches":[{"op":"add","path":"/name/99999999999999999999","value":{}}]}`,
		"a path of tildes":    `{"patches":[{"op":"test","path":"/` + strings.Repeat("~1", 100_000) + `","value":1}]}`,
		"XML":                 `<?xml version="1.0"?><!DOCTYPE a [<!ENTITY b SYSTEM "file:///etc/passwd">]><a>&b;</a>`,
		"a bundle in bundles": strings.Repeat(`{"resourceType":"Bundle","type":"message","entry":[{"resource":`, 5000) + "{}" + strings.Repeat("}]}", 5000),
		"many entries":        `{"resourceType":"Bundle","type":"message","entry":[` + strings.TrimSuffix(strings.Repeat(`{"resource":{}},`, 50_000), ",") + `]}`,
	}
}

// Every operation that accepts a body promptly rejects a malformed one with an error message, for every caller.
func TestHostileBodies(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	r.load(t, "testdata/people.ndjson")
	r.tokens[access.TokenID("everything")] = access.Caller{
		Mode: access.HealthcareWorker, Application: "everything", User: "1", Organisation: "A83008", Roles: []string{"R8000"}, RoleIDs: []string{"1"},
		Scopes: []string{
			access.LoadScope, "mns:subscribe", "cpis:local-authority", "urn:nhsd:apim:user-nhs-id:aal3:electronic-prescriptions",
			"urn:nhsd:apim:user-nhs-id:aal3:personal-demographics", "urn:nhsd:apim:user-nhs-id:aal3:summary-care-record",
		},
	}
	server, client, bodies := r.serve(t), &http.Client{Timeout: hangTimeout}, hostileBodies()
	for _, operation := range []struct{ method, path, kind string }{
		{"POST", patientPath, "application/fhir+json"},
		{"PATCH", patientPath + "/9000000009", "application/json-patch+json"},
		{"POST", patientPath + "/$match", "application/fhir+json"},
		{"POST", patientPath + "/$process-birth-details", "application/fhir+json"},
		{"POST", "/record-locator/producer/FHIR/R4/DocumentReference", "application/fhir+json"},
		{"PUT", "/record-locator/producer/FHIR/R4/DocumentReference/A83008-1", "application/fhir+json"},
		{"POST", "/record-locator/consumer/FHIR/R4/DocumentReference/_search", "application/x-www-form-urlencoded"},
		{"POST", "/summary-care-record/FHIR/R4/Bundle", "application/fhir+json"},
		{"POST", "/summary-care-record/FHIR/R4/$setPermission", "application/fhir+json"},
		{"POST", "/summary-care-record/FHIR/R4/AuditEvent", "application/fhir+json"},
		{"POST", "/electronic-prescriptions/FHIR/R4/$process-message", "application/fhir+json"},
		{"POST", "/electronic-prescriptions/FHIR/R4/Task/$release", "application/fhir+json"},
		{"POST", "/electronic-prescriptions/FHIR/R4/Claim", "application/fhir+json"},
		{"POST", "/nems/STU3/Subscription", "application/fhir+json"},
		{"POST", "/nems/STU3/Events/1/$process-message", "application/fhir+json"},
		{"POST", "/multicast-notification-service/subscriptions", "application/fhir+json"},
		{"POST", "/multicast-notification-service/events", "application/cloudevents+json"},
		{"POST", "/de-id/v1/pseudonymise", "application/json"},
		{"PUT", "/child-protection/plans/9000000009/LAC", "application/json"},
		{"POST", "/messageexchange/X26ABC1/outbox", "application/octet-stream"},
		{"POST", "/oauth2/token", "application/x-www-form-urlencoded"},
	} {
		for name, body := range bodies {
			q, err := http.NewRequestWithContext(t.Context(), operation.method, server.URL+operation.path, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			q.Header.Set("Content-Type", operation.kind)
			q.Header.Set("Authorization", "Bearer everything")
			q.Header.Set("X-Request-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
			q.Header.Set("X-Correlation-ID", "60E0B220-8136-4CA5-AE46-1D97EF59D068")
			q.Header.Set("NHSD-Session-URID", "1")
			q.Header.Set("If-Match", `W/"1"`)
			resp, err := client.Do(q)
			if err != nil {
				t.Errorf("%s %s, %s: %v", operation.method, operation.path, name, err)
				continue
			}
			text, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			what := operation.method + " " + operation.path + ", " + name
			if resp.StatusCode >= 500 || len(text) > 64<<10 {
				t.Errorf("%s: %d and %d bytes: %.300s", what, resp.StatusCode, len(text), text)
			}
			kind := resp.Header.Get("Content-Type")
			if len(text) > 0 && !json.Valid(text) {
				t.Errorf("%s: %s that is no JSON: %.200s", what, kind, text)
			}
			checkSafeResponse(t, what, resp.StatusCode, string(text))
		}
	}
	if log := r.log.String(); strings.Contains(log, "panic") || strings.Contains(log, "request failed") {
		t.Errorf("%.2000s", log)
	}
}

// Incomplete headers and bodies time out, and a client that does not read its response does no harm.
func TestSlowClientsAreCutOff(t *testing.T) {
	t.Parallel()
	address := newRig(t, edge.Limits{HeaderTime: 100 * time.Millisecond, RequestTime: 200 * time.Millisecond}).serve(t).Listener.Addr().String()
	for name, test := range map[string]struct {
		text string
		want []int
	}{
		"nothing at all":         {"", []int{0}},
		"half a line":            {"GET /", []int{0, 400, 408}},
		"half a header":          {"GET / HTTP/1.1\r\nHost: x\r\nX-A: ", []int{0, 400, 408}},
		"half a body":            {request("POST "+patientPath, "Content-Length: 100\r\n", "{"), []int{400, 0}},
		"half a chunk":           {request("POST "+patientPath, "Transfer-Encoding: chunked\r\n", "64\r\n{"), []int{400, 0}},
		"half of a token's form": {request("POST /oauth2/token", "Content-Type: application/x-www-form-urlencoded\r\nContent-Length: 100\r\n", "a"), []int{400, 404, 0}},
	} {
		if status, body := sendRaw(t, address, test.text); !contains(test.want, status) {
			t.Errorf("%s: %d: %.200s", name, status, body)
		}
	}
}

// Slow uploads stay within the body memory limit, and further requests are asked to retry. Bytes that are declared but
// not sent use no memory.
func TestBodiesAreBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{BodyBytes: 1000, BodiesBytes: 10_000})
	address := r.serve(t).Listener.Addr().String()
	var slow []net.Conn
	sendSlowly := func(sent string) {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = io.WriteString(conn, request("POST "+patientPath, "Content-Length: 1000\r\n", sent))
		slow = append(slow, conn)
	}
	for range 20 {
		sendSlowly("{")
	}
	ask := func() int { // as large as a slow body, because a smaller one might still fit
		status, _ := sendRaw(t, address, request("POST "+patientPath, "Content-Length: 1000\r\nConnection: close\r\n", "{}"+strings.Repeat(" ", 998)))
		return status
	}
	if ask() == http.StatusTooManyRequests {
		t.Error("bodies that nobody has sent keep others out")
	}
	until := time.Now().Add(hangTimeout)
	for ask() != http.StatusTooManyRequests {
		if time.Now().After(until) {
			t.Fatal("an eleventh body is taken")
		}
		sendSlowly(strings.Repeat(" ", 999))
	}
	for _, conn := range slow {
		_ = conn.Close()
	}
	for ask() == http.StatusTooManyRequests {
		runtime.Gosched()
		if time.Now().After(until) {
			t.Fatal("what slow ones held is not given back")
		}
	}
}

// Slow uploads from unauthenticated clients leave memory for known clients.
func TestUnauthenticatedUploadsDoNotStarveClients(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{BodyBytes: 1000, BodiesBytes: 10_000})
	r.tokens[access.TokenID("known1")] = access.Caller{Mode: access.HealthcareWorker, Application: "known", User: "1", RoleIDs: []string{"1"}}
	base := r.serve(t).URL
	address := strings.TrimPrefix(base, "http://")
	if resp, body := doAs(t, base, "known1", "GET", patientPath+"/9000000009", ""); resp.StatusCode != http.StatusNotFound {
		t.Fatal(resp.StatusCode, body)
	}
	large := "{}" + strings.Repeat(" ", 998)
	for status := 0; status != http.StatusTooManyRequests; {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, request("POST "+patientPath, "Content-Length: 1000\r\n", large[:999]))
		status, _ = sendRaw(t, address, request("POST "+patientPath, "Content-Length: 1000\r\nConnection: close\r\n", large))
	}
	r.tokens[access.TokenID("renewed1")] = r.tokens[access.TokenID("known1")]
	for _, token := range []string{"known1", "renewed1"} { // a write-only client first uses each new token with a body
		if resp, body := doAs(t, base, token, "POST", patientPath, large); resp.StatusCode == http.StatusTooManyRequests {
			t.Errorf("%s: %s", token, body)
		}
	}
	if resp, _ := doAs(t, base, "nobodys", "POST", patientPath, large); resp.StatusCode != http.StatusTooManyRequests {
		t.Errorf("a token that is nobody's: %d", resp.StatusCode)
	}
}

// An incomplete token request does not hold an admission slot.
func TestSlowFormsHoldNoSlot(t *testing.T) {
	t.Parallel()
	address := newTokenRig(t, edge.Limits{Concurrent: 1}).serve(t).Listener.Addr().String()
	const form = "Content-Type: application/x-www-form-urlencoded\r\nConnection: close\r\n"
	for range 20 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		_, _ = io.WriteString(conn, request("POST /oauth2/token", form+"Content-Length: 100\r\n", "a"))
		if status, body := sendRaw(t, address, request("POST /oauth2/token", form+"Content-Length: 1\r\n", "a")); status != http.StatusBadRequest {
			t.Fatalf("%d: %s", status, body)
		}
	}
}

// TestManyConnectionsAtOnce checks that silent connections do not keep other clients from being served, and that the
// server closes them when their time is over.
func TestManyConnectionsAtOnce(t *testing.T) {
	t.Parallel()
	serve := func(headerTime time.Duration) (address string, silent []net.Conn) {
		address = newRig(t, edge.Limits{HeaderTime: headerTime}).serve(t).Listener.Addr().String()
		for range 200 {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			silent = append(silent, conn)
		}
		return address, silent
	}
	address, _ := serve(time.Hour)
	if status, _ := sendRaw(t, address, request("GET "+patientPath+"/9000000009", "Connection: close\r\n", "")); status >= 500 || status == 0 {
		t.Errorf("status %d while silent connections are open", status)
	}
	_, silent := serve(100 * time.Millisecond)
	for _, conn := range silent {
		_ = conn.SetDeadline(time.Now().Add(hangTimeout))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("a silent connection stays open")
		}
	}
}
