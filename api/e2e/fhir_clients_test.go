package e2e

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/quota"
	"vertebra/api/server/tokens"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// The patients of a formsRig, besides self and someone.
var (
	restrictedOne, veryRestrictedOne, invalidatedOne, unknownOne = nth(1), nth(2), nth(3), nth(4)
	mergedIntoSelf, mergedIntoRestricted, mergedIntoInvalidated  = nth(5), nth(6), nth(7)
)

// formsRig is a strict edge with an audit log, for comparing the forms of general FHIR clients with the national ones.
type formsRig struct {
	*strictRig
	audit *fakeAuditLog
	// headers holds each caller's Authorization header.
	headers map[string]string
}

func newFormsRig(t *testing.T) *formsRig {
	t.Helper()
	c := &apitest.Cluster{Time: testDate()}
	r := &formsRig{strictRig: &strictRig{cluster: c}, audit: &fakeAuditLog{}}
	r.edge = newEdge(t, api.Config{
		Cluster: c, Audit: r.audit,
		Access: access.Strict{Tokens: tokens.Store{Cluster: c, Cache: &tokens.Cache{}}},
		Quotas: quota.NewLedger(func() time.Time { return c.Time }),
	})
	plain := &rig{cluster: c, edge: r.edge}
	server := httptest.NewServer(plain.handler(t))
	t.Cleanup(server.Close)
	r.base = server.URL
	with := func(number, state string) string {
		return strings.TrimSuffix(patientWithLocation(number, "U", "Former"), "}") + `,"pds":{` + state + `}}`
	}
	plain.put(t, patientWithLocation(self, "U", "Quincey"), patientWithLocation(someone, "U", "Other"),
		patientWithLocation(restrictedOne, "R", "Rider"), patientWithLocation(veryRestrictedOne, "V", "Vane"),
		with(invalidatedOne, `"invalidated":true`), with(mergedIntoInvalidated, `"supersededBy":"`+invalidatedOne+`"`))
	for old, into := range map[string]string{mergedIntoSelf: self, mergedIntoRestricted: restrictedOne} {
		seed, err := demographics.ParseSeed([]byte(with(old, `"supersededBy":"`+into+`"`)))
		if err == nil {
			err = seed.Store(func(at record.Subject, fn txn.Func) error {
				_, err := c.Update(t.Context(), at, record.RequestID{}, txn.Rule(at, fn))
				return err
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	plain.grant(t, "app", "A83008", crisisPlan)
	r.signIn(t)
	return r
}

// signIn issues the tokens of all callers.
func (r *formsRig) signIn(t *testing.T) {
	r.headers = map[string]string{"anonymous": "", "unknown token": "Bearer unknown"}
	add := func(name string, mode access.Mode, change func(*access.Caller)) {
		c := callerOf(mode, apiScopes[mode]+"personal-demographics-service", apiScopes[mode]+"record-locator")
		change(&c)
		r.headers[name] = "Bearer " + r.tokenOf(t, c)
	}
	for name, mode := range map[string]access.Mode{
		"worker": access.HealthcareWorker, "application": access.Application,
		"privileged": access.PrivilegedApplication, "patient": access.Patient,
	} {
		add(name, mode, func(*access.Caller) {})
		add(name+" without the scope", mode, func(c *access.Caller) { c.Scopes = []string{"x"} })
	}
	add("worker without a role", access.HealthcareWorker, func(c *access.Caller) { c.RoleIDs, c.Roleless = nil, true })
	add("unverified patient", access.Patient, func(c *access.Caller) { c.IdentityProofing = "P5.Cp.Cd" })
	add("restricted patient", access.Patient, func(c *access.Caller) { c.Patient = restrictedOne })
	add("proxy", access.Patient, func(c *access.Caller) { c.Proxy = someone })
	add("proxy without a role", access.Patient, func(c *access.Caller) { c.Patient, c.Proxy = someone, self })
	add("granter", access.Application, func(c *access.Caller) {
		c.Scopes = []string{"proxies:grant", apiScopes[access.Application] + "validated-relationships"}
	})
}

// grantProxy gives the caller "proxy" a role for self.
func (r *formsRig) grantProxy(t *testing.T) {
	t.Helper()
	if got := r.send(t, "granter", "POST", proxyRoles, proxyRoleBody(self, someone)); got.status != http.StatusCreated {
		t.Fatal(got)
	}
}

// formResult is a response with the audit entries of its request.
type formResult struct {
	status         int
	location, body string
	audit          string
}

func (r *formsRig) send(t *testing.T, as, method, path, body string, headers ...string) formResult {
	t.Helper()
	r.audit.take()
	status, header, text := doURL(t, method, r.base+path, body, append([]string{
		"Authorization", r.headers[as], "X-Request-ID", uuid.NewString(), "Content-Type", "application/fhir+json",
		"NHSD-End-User-Organisation-ODS", "A83008",
	}, headers...)...)
	return formResult{status, header.Get("Location"), text, strings.Join(r.audit.take(), "\n")}
}

func (r *formsRig) postForm(t *testing.T, as, query, form string) formResult {
	t.Helper()
	return r.send(t, as, "POST", pds+"/Patient/_search"+query, form, "Content-Type", formType+"; charset=UTF-8")
}

func byNumber(number string) string { return "identifier=" + url.QueryEscape(identified+number) }

// For every caller and patient, a search by identifier gives what the read gives, and leaves the same audit entry.
func TestSearchByIdentifierIsARead(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	r.grantProxy(t)
	traced := r.send(t, "worker", "GET", pds+"/Patient?family=Quincey&birthdate=1984-03-02", "")
	links, _, _ := strings.Cut(gjson.Get(traced.body, "entry.0.fullUrl").Str, pds)
	reads := map[string]formResult{}
	for as := range r.headers {
		for _, number := range []string{self, someone, restrictedOne, veryRestrictedOne, invalidatedOne, unknownOne,
			mergedIntoSelf, mergedIntoRestricted, mergedIntoInvalidated, "9000000000"} {
			read := r.send(t, as, "GET", pds+"/Patient/"+number, "")
			reads[as+" "+number] = read
			want := read
			switch start := `{"resourceType":"Bundle","type":"searchset","timestamp":"2026-11-20T12:00:00+00:00",`; read.status {
			case http.StatusOK:
				want.body = fmt.Sprintf(start+`"total":1,"entry":[{"fullUrl":"%s","search":{"score":1},"resource":%s}]}`,
					links+pds+"/Patient/"+gjson.Get(read.body, "id").Str, read.body)
			case http.StatusNotFound:
				entry, _, _ := strings.Cut(read.audit, ": 404")
				want = formResult{status: http.StatusOK, body: start + `"total":0}`, audit: entry + ": 200"}
			}
			for form, got := range map[string]formResult{
				"GET":    r.send(t, as, "GET", pds+"/Patient?"+byNumber(number), ""),
				"format": r.send(t, as, "GET", pds+"/Patient?_format=json&"+byNumber(number), ""),
				"count":  r.send(t, as, "GET", pds+"/Patient?_count=99&"+byNumber(number), ""),
				"POST":   r.postForm(t, as, "", byNumber(number)),
			} {
				if got != want {
					t.Errorf("%s of %s as %s:\n got %v\nwant %v", form, number, as, got, want)
				}
			}
		}
	}
	// The comparison covers these outcomes, whatever else it does.
	for read, want := range map[string]string{
		"worker " + self:                        "200 with the address",
		"worker " + restrictedOne:               "200",
		"worker " + mergedIntoRestricted:        "200",
		"privileged " + restrictedOne:           "200 with the address",
		"privileged " + veryRestrictedOne:       "200",
		"worker " + invalidatedOne:              "404",
		"worker " + mergedIntoInvalidated:       "404",
		"patient " + mergedIntoSelf:             "200 with the address",
		"patient " + someone:                    "403",
		"patient " + unknownOne:                 "403",
		"proxy " + self:                         "200 with the address",
		"proxy without a role " + someone:       "403",
		"application without the scope " + self: "403",
		"anonymous " + self:                     "401",
	} {
		got := fmt.Sprint(reads[read].status)
		if strings.Contains(reads[read].body, "Secret Street") {
			got += " with the address"
		}
		if got != want || !strings.Contains(reads[read].audit, read[len(read)-10:]) {
			t.Errorf("%s: got %v, want %s", read, reads[read], want)
		}
	}
}

func TestSearchByFormIsTheGet(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	r.grantProxy(t)
	const born = "&birthdate=1984-03-02"
	writes := r.cluster.Writes()
	for query, want := range map[string]string{ // what a worker receives
		"family=Quincey" + born:                               `"total":1`,
		"family=Quincey&_format=application/fhir+json" + born: `"total":1`,
		"family=Quinsey&given=Jane&_fuzzy-match=true" + born:  `"total":1`,
		"family=Quincey&_max-results=2&=" + born:              `"total":1`,
		"family=Rider" + born:                                 `"total":1`,
		"family=Rider&address-postalcode=LS1+6AE" + born:      `"total":0`,
		"family=Vane" + born:                                  `"total":1`,
		"family=Former" + born:                                `"searchset"`,
		"family=Quincey&family=Other" + born:                  "TOO_MANY_VALUES",
		"family=Quincey&_format=xml" + born:                   "'_format' was unexpected",
		"family=Quincey&" + byNumber(self) + born:             "'identifier' was unexpected",
		"identifier=https://example.org/mrn|" + self:          "INVALID_VALUE",
		"identifier=" + self:                                  "INVALID_VALUE",
		"identifier=":                                         "INVALID_VALUE",
		byNumber(self) + "&" + byNumber(someone):              "INVALID_VALUE",
		"_format=json":                                        "UNSUPPORTED_SERVICE",
		"":                                                    "UNSUPPORTED_SERVICE",
		"family=%zz" + born:                                   "The query is malformed",
		"family=" + strings.Repeat("a", 9000) + born:          "too long",
	} {
		first, rest, _ := strings.Cut(query, "&")
		for as := range r.headers {
			get := r.send(t, as, "GET", pds+"/Patient?"+query, "")
			if as == "worker" && !strings.Contains(get.body, want) {
				t.Errorf("%.80s: got %v, want %s", query, get, want)
			}
			for _, got := range []formResult{
				r.postForm(t, as, "", query), r.postForm(t, as, "?"+first, rest), r.postForm(t, as, "?"+query, ""),
			} {
				if got != get {
					t.Errorf("%.80s as %s:\n got %v\nwant %v", query, as, got, get)
				}
			}
		}
	}
	if got := r.send(t, "worker", "POST", pds+"/Patient/_search", `{"family":"Quincey"}`); got.status != 400 {
		t.Errorf("a JSON body: %v", got)
	}
	if r.cluster.Writes() != writes {
		t.Error("a search wrote")
	}
}

// Each form uses up the quota of the operation that it stands for, and no other.
func TestFormsCountAgainstTheSameLimits(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	for _, operation := range []string{"ReadPatient", "SearchPatients"} {
		limit := map[string]any{"of": "operation", "name": "demographics/" + operation, "to": map[string]int{"spike": 2}}
		if status, body := r.operate(t, "POST", "/admin/v1/limits", limit); status != 200 {
			t.Fatal(status, body)
		}
	}
	const trace = "family=Quincey&birthdate=1984-03-02"
	got := []int{
		r.send(t, "worker", "GET", pds+"/Patient?"+byNumber(self), "").status,
		r.postForm(t, "worker", "", byNumber(self)).status,
		r.send(t, "worker", "GET", pds+"/Patient/"+self, "").status,
		r.postForm(t, "worker", "", trace).status,
		r.postForm(t, "worker", "", trace).status,
		r.send(t, "worker", "GET", pds+"/Patient?"+trace, "").status,
	}
	if want := []int{200, 200, 429, 200, 200, 429}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBarePatchIsTheEnvelope(t *testing.T) {
	t.Parallel()
	const patch = `[{"op":"test","path":"/telecom/0/id","value":"3"},{"op":"remove","path":"/telecom/0"}]`
	bare, enveloped := newFormsRig(t), newFormsRig(t)
	seen := map[int]bool{}
	for as := range bare.headers {
		for _, number := range []string{mergedIntoSelf, someone, restrictedOne, invalidatedOne} {
			send := func(r *formsRig, body string) formResult {
				return r.send(t, as, "PATCH", pds+"/Patient/"+number, body, "If-Match", `W/"1"`,
					"Content-Type", "application/json-patch+json")
			}
			got, want := send(bare, patch), send(enveloped, `{"patches":`+patch+`}`)
			if got != want {
				t.Errorf("%s as %s:\n got %v\nwant %v", number, as, got, want)
			}
			seen[got.status] = true
		}
	}
	if !seen[200] || !seen[403] || !seen[404] || !seen[409] {
		t.Errorf("the statuses were only %v", seen)
	}
}

func TestFormatChangesNoSearch(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	r.createPointer(t, self, "1")
	subject := "?subject:identifier=" + identified + self
	for path, as := range map[string]string{
		pds + "/Coverage?subscriber:identifier=" + self: "patient",
		pds + "/Patient/" + self + "/RelatedPerson?":    "worker",
		consumer + subject:             "worker",
		consumer + "/_count" + subject: "worker",
		producer + subject:             "worker",
	} {
		want := r.send(t, as, "GET", path, "")
		for _, format := range []string{"json", "application/json", "application/fhir+json", "application/fhir%2Bjson"} {
			if got := r.send(t, as, "GET", path+"&_format="+format, ""); got != want || got.status != 200 {
				t.Errorf("%s with %s:\n got %v\nwant %v", path, format, got, want)
			}
		}
	}
	for format, want := range map[string]int{"json": 200, "xml": 400} {
		body := fmt.Sprintf(`{"subject:identifier":%q,"_format":%q}`, identified+self, format)
		if got := r.send(t, "worker", "POST", consumer+"/_search", body); got.status != want {
			t.Errorf("%s: %v", body, got)
		}
	}
}

// For every caller and patient, the current version is the read, and no other version is served.
func TestReadOfAVersion(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	r.grantProxy(t)
	for as := range r.headers {
		for _, number := range []string{self, someone, restrictedOne, veryRestrictedOne, invalidatedOne, unknownOne,
			mergedIntoSelf, mergedIntoRestricted, mergedIntoInvalidated, "9000000000"} {
			path := pds + "/Patient/" + number
			read := r.send(t, as, "GET", path, "")
			current := cmp.Or(gjson.Get(read.body, "meta.versionId").Str, "1")
			for _, version := range []string{current, "0", "1", "99", "0" + current, "x"} {
				got := r.send(t, as, "GET", path+"/_history/"+version, "")
				ok := got == read
				if version != current && read.status == http.StatusOK {
					ok = got.status == http.StatusNotFound && strings.Contains(got.body, "past versions are not served")
				}
				if !ok {
					t.Errorf("version %s of %s as %s:\n got %v\nread %v", version, number, as, got, read)
				}
			}
		}
	}
}

func TestCountLimitsASearch(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	(&rig{cluster: r.cluster, edge: r.edge}).put(t, patientWithLocation(unknownOne, "U", "Other"))
	const twins, one = "family=Other&birthdate=1984-03-02&", "family=Quincey&birthdate=1984-03-02&"
	for _, c := range []struct {
		as, query string
		status    int
		want      string
	}{
		{"worker", twins + "_count=2", 200, `"total":2`},
		{"worker", twins + "_count=1000", 200, `"total":2`},
		{"worker", twins + "_max-results=1", 200, "TOO_MANY_MATCHES"},
		{"worker", twins + "_count=1", 422, "TOO_MANY_MATCHES"},
		{"worker", twins + "_count=1&_max-results=2", 422, "TOO_MANY_MATCHES"},
		{"worker", twins + "_count=2&_max-results=1", 422, "TOO_MANY_MATCHES"},
		{"application", twins + "_count=2", 422, "TOO_MANY_MATCHES"},
		{"application", one + "_count=20", 200, `"total":1`},
		{"worker", one + "_count=0", 400, "INVALID_VALUE"},
		{"worker", byNumber(self) + "&_count=x", 400, "INVALID_VALUE"},
		{"worker", byNumber(self) + "&_count=1&_count=2", 400, "INVALID_VALUE"},
	} {
		for method, got := range map[string]formResult{
			"GET":  r.send(t, c.as, "GET", pds+"/Patient?"+c.query, ""),
			"POST": r.postForm(t, c.as, "", c.query),
		} {
			if got.status != c.status || !strings.Contains(got.body, c.want) {
				t.Errorf("%s %+v: %v", method, c, got)
			}
		}
	}
}
