package retrieval

import (
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
)

const (
	jsonParameter = `{"name":"patientNHSNumber","valueIdentifier":{"value":"9990000018"}}`
	jsonBody      = `{"parameter":[` + jsonParameter + `]}`
	xmlBody       = `<Parameters xmlns="http://hl7.org/fhir"><parameter><name value="patientNHSNumber"/>` +
		`<valueIdentifier><value value="9990000018"/></valueIdentifier></parameter></Parameters>`
)

func TestOperationNumber(t *testing.T) {
	const wrongInteraction = "MISSING_OR_INVALID_HEADER_Ssp-InteractionID"
	for _, test := range []struct{ interaction, uri, body, want string }{
		{getRecord, "/", jsonBody, "9990000018"},
		{migrateRecord, "/", "\ufeff<?xml version=\"1.0\"?>\n" + xmlBody + "\n", "9990000018"},
		{getRecord, "/", "", invalidNumber},
		{getRecord, "/", strings.Replace(jsonBody, "18", "19", 1), invalidNumber},
		{getRecord, "/", `{"parameter":[` + jsonParameter + "," + jsonParameter + `]}`, invalidNumber},
		{getRecord, "/", strings.Replace(jsonBody, `"value":`, `"value":"9990000026","value":`, 1), invalidNumber},
		{getRecord, "/", strings.Replace(xmlBody, `<value `, `<value value="9990000026"/><value `, 1), invalidNumber},
		{getRecord, "/", strings.Replace(xmlBody, `<value `, `<value value="9990000026" `, 1), invalidNumber},
		{getRecord, "/", xmlBody + xmlBody, invalidNumber},
		{getRecord, "/", "<!DOCTYPE Parameters>" + xmlBody, invalidNumber},
		{getRecord, "/?identifier=9990000026", jsonBody, invalidNumber},
		{getRecord, "/$gpc.migratestructuredrecord", jsonBody, wrongInteraction},
		{"other", "/$GPC%2Egetstructuredrecord", jsonBody, wrongInteraction},
		{"other", "/?identifier=9990000018", jsonBody, ""},
	} {
		path, query, _ := strings.Cut(test.uri, "?")
		n, err := operationNumber(&request{interaction: test.interaction, url: &url.URL{Opaque: path, RawQuery: query}, body: []byte(test.body)})
		got := string(n)
		if err != nil {
			got = err.(*fhir.Issue).Diagnostics
		}
		if got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestNamedNumbers(t *testing.T) {
	const one, both, none = "9990000018", "9990000018 9990000026", ""
	compress := func(text string) string {
		var packed strings.Builder
		w := gzip.NewWriter(&packed)
		_, _ = w.Write([]byte(text))
		_ = w.Close()
		return packed.String()
	}
	var crowd []string
	for i := 0; len(crowd) <= maxNumbers; i++ {
		if n, ok := fhir.NumberFor(fmt.Sprint(999_000_000 + i)); ok {
			crowd = append(crowd, string(n))
		}
	}
	for _, test := range []struct{ uri, body, encoding, want string }{
		{uri: "/?identifier=https://fhir.nhs.uk/Id/nhs-number%7C999+000+0018", want: one},
		{uri: "/?a=%;patient.%69dentifier=9990000026,|9990000018", want: both},
		{uri: "/Patient/9990000018/$everything?subject=Patient%2F9990000026", want: both},
		{uri: "/of9990000018.pdf", want: one},
		{uri: "/%2539990000018", want: one},
		{body: `{"subject":{"reference":"Patient/9990000018"},"text":"ward 123 999-000-0026"}`, want: both},
		{body: `{"value":"\u0039990000018"}`, want: one},
		{body: `<value value="&#57;99000001&#x38;"/>`, want: one},
		{body: "a=b&nhs=999+000+0018", want: one},
		{body: strings.Join(strings.Split("<9990000018>", ""), "\x00"), want: one},
		{body: compress(jsonBody), encoding: "gzip", want: one},
		{uri: "/9990000019/19990000018/99900000181?at=2026-11-20", want: none},
		{uri: "/0f0e0d0c-0b0a-4908-8706-a9990000018b", want: none},
		{body: strings.Join(crowd, ","), want: invalidNumber},
		{body: jsonBody, encoding: "br", want: "MISSING_OR_INVALID_HEADER_Content-Encoding"},
		{body: compress(strings.Repeat(" ", maxPlainBytes+1)), encoding: "gzip", want: "REQUEST_TOO_LARGE"},
	} {
		path, query, _ := strings.Cut(test.uri, "?")
		numbers, err := namedNumbers(&request{
			url: &url.URL{Opaque: path, RawQuery: query}, body: []byte(test.body), header: http.Header{"Content-Encoding": {test.encoding}},
		})
		var got string
		for _, n := range numbers {
			got = strings.TrimSpace(got + " " + string(n))
		}
		if err != nil {
			got = err.(*fhir.Issue).Diagnostics
		}
		if got != test.want {
			t.Errorf("%s %.80q: got %s, want %s", test.uri, test.body, got, test.want)
		}
	}
}

func TestDocumentsNeedTheirOwnInteraction(t *testing.T) {
	const address = "https://records.example/fhir"
	for _, test := range []struct {
		documents, interaction, method, path string
		rejected                             bool
	}{
		{address + "/docs", "other", "GET", "/docs/1", true},
		{address + "/docs/", "other", "GET", "/docs?id=1", true},
		{address + "/docs", "other", "GET", "//%2544ocs;a/1", true},
		{address + "/docs", getRecord, "POST", "/docs/1", true},
		{address + "/docs", "other", "GET", "/docs2/1", false},
		{"https://other.example/fhir/docs", "other", "GET", "/docs/1", false},
		{"", "other", "GET", "/docs/1", false},
		{address, getRecord, "GET", "/docs/1", true},
		{address, getRecord, "POST", "/Patient/$" + getOperation, false},
		{address, "other", "GET", "/Slot", false},
	} {
		q := &request{interaction: test.interaction, method: test.method, target: address + test.path, body: []byte(jsonBody)}
		q.url, _ = directory.ResolveTarget(address, q.target)
		q.receiver.Interactions = []directory.Interaction{
			{ID: directory.DocumentInteraction, Address: test.documents}, {ID: test.interaction, Address: address},
		}
		if _, err := operationNumber(q); (err != nil) != test.rejected {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

func bearer(payload string) string {
	return "Bearer e30." + base64.RawURLEncoding.EncodeToString([]byte(payload)) + "."
}

func TestParseClaims(t *testing.T) {
	random := strings.NewReader(strings.Repeat("{}", 100))
	token, _ := access.NewToken(random)
	smart, _ := access.NewSMARTToken(random)
	for authorization, want := range map[string]bool{
		bearer(`{}`): true, bearer(`{"exp":1001}`) + "c2ln": true,
		bearer(`{"exp":999}`): false, bearer(`{"exp":"soon"}`): false, bearer(`[]`): false, "Basic e30.e30.": false,
		"Bearer " + token: false, "Bearer " + smart: false, bearer(`{}`) + ", Bearer " + token: false,
	} {
		if _, got := parseClaims(authorization, time.Unix(1000, 0)); got != want {
			t.Errorf("%s: got %t", authorization, got)
		}
	}
}

func FuzzRequest(f *testing.F) {
	for _, seed := range []string{jsonBody, xmlBody, bearer(`{"exp":1}`), "a%20b?identifier=9990000018", ":"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		target := "https://records.example/" + text
		if u, err := url.ParseRequestURI(prefix + "/" + url.PathEscape(target)); err != nil || targetOf(u) != target {
			t.Errorf("the encoded target is not decoded exactly once: %v", err)
		}
		if _, ok := parseClaims(text, time.Unix(0, 0)); ok && strings.Count(text, ".") != 2 {
			t.Error("a token that is not a JWT is accepted")
		}
		q := &request{interaction: getRecord, url: &url.URL{RawQuery: text}, body: []byte(text)}
		if n, err := operationNumber(q); (err == nil) != (n != "") {
			t.Errorf("got the patient %q and %v", n, err)
		}
		q.body = []byte(text + " /9990000018/")
		if numbers, err := namedNumbers(q); err == nil && !slices.Contains(numbers, "9990000018") {
			t.Error("the text hides a number that follows it")
		}
	})
}
