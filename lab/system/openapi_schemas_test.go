package system

import (
	"bytes"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/tidwall/gjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/openapi"
)

// describedAPI checks exchanges against the OpenAPI 3 description. It is safe for concurrent use.
type describedAPI struct {
	operations []describedOperation
	mu         sync.Mutex
	compiler   *jsonschema.Compiler
}

type describedOperation struct {
	method, path string
	// pattern is the path in the syntax of path.Match.
	pattern string
	gjson.Result
}

var loadDescribedAPI = sync.OnceValues(func() (*describedAPI, error) {
	documents, err := openapi.Describe(vertebrav1.OpenAPI())
	if err != nil {
		return nil, err
	}
	text := documents.OpenAPI3.On(time.Now())
	// JSON Schema has a type for what OpenAPI calls nullable.
	text = regexp.MustCompile(`("\w+"),\s*"nullable": true`).ReplaceAllString(text, `[$1, "null"]`)
	document, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	d := &describedAPI{compiler: jsonschema.NewCompiler()}
	d.compiler.DefaultDraft(jsonschema.Draft4)
	parameter := regexp.MustCompile(`\{.*?\}`)
	for at, methods := range gjson.Get(text, "paths").ForEach { // sorted, so literal segments come before parameters
		for method, o := range methods.ForEach {
			d.operations = append(d.operations, describedOperation{method.Str, at.Str, parameter.ReplaceAllString(at.Str, "*"), o})
		}
	}
	return d, d.compiler.AddResource("urn:openapi", document)
})

// operationOf returns the operation that serves a request.
func (d *describedAPI) operationOf(req *http.Request) (describedOperation, bool) {
	for _, o := range d.operations {
		if matches, _ := path.Match(o.pattern, req.URL.Path); matches && strings.EqualFold(o.method, req.Method) {
			return o, true
		}
	}
	return describedOperation{}, false
}

// checkResponse returns an error if a response does not fit its schema, or if the request succeeded without a query
// parameter that is described as required.
func (d *describedAPI) checkResponse(resp *http.Response, body []byte) error {
	o, ok := d.operationOf(resp.Request)
	if !ok {
		return nil
	}
	if resp.StatusCode/100 == 4 {
		return d.checkBody(o, "responses.4XX", resp.Header, body)
	}
	for _, p := range o.Get(`parameters.#(in=="query")#|#(required==true)#.name`).Array() {
		if resp.StatusCode/100 == 2 && !resp.Request.URL.Query().Has(p.Str) {
			return fmt.Errorf("the request succeeded without %s", p.Str)
		}
	}
	return d.checkBody(o, "responses."+strconv.Itoa(resp.StatusCode), resp.Header, body)
}

// checkBody validates a JSON body against the schema in one part of an operation, if it has one for the media type.
func (d *describedAPI) checkBody(o describedOperation, part string, header http.Header, body []byte) error {
	mediaType, _, _ := mime.ParseMediaType(header.Get("Content-Type"))
	described := o.Get(part + ".content").Map()[mediaType]
	if !strings.HasSuffix(mediaType, "json") || !strings.Contains(described.Get("schema").Raw, "$ref") {
		return nil
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(body))
	if err != nil {
		return err
	}
	escape := func(name string) string { return url.PathEscape(strings.ReplaceAll(name, "/", "~1")) }
	d.mu.Lock()
	defer d.mu.Unlock()
	schema, err := d.compiler.Compile(fmt.Sprintf("urn:openapi#/paths/%s/%s/%s/content/%s/schema",
		escape(o.path), o.method, strings.ReplaceAll(part, ".", "/"), escape(mediaType)))
	if err != nil {
		return err
	}
	return schema.Validate(value)
}

func TestResponsesThatBreakTheDescriptionAreDetected(t *testing.T) {
	t.Parallel()
	const patients, pointers = "/personal-demographics/FHIR/R4/Patient", "/record-locator/consumer/FHIR/R4/DocumentReference"
	for _, c := range []struct {
		path, body string
		valid      bool
	}{
		{patients + "/9990000018", `{"resourceType":"Patient","_birthDate":{}}`, true},
		{patients + "/9990000018", `{"resourceType":"Bundle"}`, false},
		{patients, `{"resourceType":"Bundle","entry":[{"resource":{"resourceType":"Invoice"}}]}`, true},
		{patients, `{"resourceType":"Bundle","entry":[{"resource":{"resourceType":"Patient","name":[{"given":"A"}]}}]}`, false},
		{pointers, `{"resourceType":"Bundle"}`, false},
	} {
		resp := &http.Response{
			StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/fhir+json"}},
			Request: &http.Request{Method: http.MethodGet, URL: &url.URL{Path: c.path}},
		}
		if err := resultOf(loadDescribedAPI()).must(t).checkResponse(resp, []byte(c.body)); (err == nil) != c.valid {
			t.Errorf("%s %s: %v", c.path, c.body, err)
		}
	}
}
