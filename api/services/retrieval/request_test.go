package retrieval

import (
	"encoding/base64"
	"net/url"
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

func TestNamedNumbers(t *testing.T) {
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
		{"other", "/?identifier=https://fhir.nhs.uk/Id/nhs-number%7C999+000+0018", "", "9990000018"},
		{"other", "/?a=%;patient.%69dentifier=9990000026,|9990000018", "", "9990000018 9990000026"},
		{"other", "/?identifier=urn:local|9990000018&phone=9990000026", "", ""},
	} {
		path, query, _ := strings.Cut(test.uri, "?")
		numbers, err := namedNumbers(&request{interaction: test.interaction, url: &url.URL{Opaque: path, RawQuery: query}, body: []byte(test.body)})
		var got []string
		for _, n := range numbers {
			got = append(got, string(n))
		}
		if err != nil {
			got = append(got, err.(*fhir.Issue).Diagnostics)
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%+v: got %q", test, got)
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
		if _, err := namedNumbers(q); (err != nil) != test.rejected {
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
	for _, seed := range []string{jsonBody, xmlBody, bearer(`{"exp":1}`), "a%20b?identifier=9990000018"} {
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
		numbers, err := namedNumbers(&request{interaction: getRecord, url: &url.URL{RawQuery: text}, body: []byte(text)})
		if (err == nil) != (len(numbers) == 1) {
			t.Errorf("got %d patients and %v", len(numbers), err)
		}
	})
}
