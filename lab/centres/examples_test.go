package centres

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/tidwall/gjson"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/server/sandbox"
	"vertebra/api/server/tokens"
	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
)

// exampleCluster is a sandbox in three data centres, which the examples of the OpenAPI description are sent to. At first
// dc1 leads every group.
type exampleCluster struct {
	*failingCluster
	sandbox  http.Handler
	document gjson.Result
	// tokens holds the token of each persona that has been used.
	tokens map[string]string
	// chosen maps the values in the examples to those that the server has assigned.
	chosen map[string]string
}

// example is one example of an operation in the OpenAPI description.
type example struct {
	name, method, path string
	operation, step    gjson.Result
}

// seedTarget implements the parts of sandbox.Store and sandbox.Clock that a seed needs.
type seedTarget struct {
	sandbox.Clock
	node *cluster.Node
}

func (s seedTarget) Now() time.Time { return s.node.Now() }

func (s seedTarget) WaitVisible(ctx context.Context) error { return s.node.Settle(ctx) }

func startExamples(t *testing.T) *exampleCluster {
	clustertest.Pause(t, time.Until(afterBirths()))
	var services []*api.Node
	network := clustertest.NewCentres(t, centres)
	started := clustertest.StartCluster(t, centres, network.Configure, func(c *cluster.Config) {
		c.Shards, c.Profiles, c.Queries, c.Logger, c.SpreadLeaders = shards, nil, nil, nil, false
		services = append(services, api.NewNode())
		*c = services[len(services)-1].Configure(*c)
	})
	e := &exampleCluster{
		failingCluster: &failingCluster{clients: &clients{t: t}}, tokens: map[string]string{}, chosen: map[string]string{},
	}
	for i, n := range started {
		services[i].Started(n)
	}
	for i, n := range started {
		e.open(&node{Node: n, centre: i, metrics: prometheus.NewRegistry()}, services[i])
	}
	e.leadFrom(0)
	e.callSandbox("seed", `{"seed":{"mailboxes":"fixtures","directory":"fixtures","systems":"fixtures"}}`)
	e.callSandbox("seed", `{"seed":{"patients":["9993997404"]}}`)

	resp := httptest.NewRecorder()
	api.Pages(nil, nil, time.Now).ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/openapi3.json", nil))
	e.document = gjson.Parse(resp.Body.String())
	return e
}

// open adds a node with its services. The first also serves the sandbox API.
func (e *exampleCluster) open(n *node, services *api.Node) {
	over := adapter.Node{Node: n.Node}
	store := tokens.Store{Cluster: over, Cache: &tokens.Cache{}}
	edge, err := services.Open(api.Config{
		Cluster: over, Random: rand.Reader, Numbers: api.Numbers(rand.Reader, true), Access: access.Sandbox{Tokens: store},
		Metrics: n.metrics, CoreWait: func() time.Duration { return 0 },
	})
	clustertest.NoError(e.t, err)
	n.web, err = edge.Handler()
	clustertest.NoError(e.t, err)
	e.nodes = append(e.nodes, n)
	if e.sandbox != nil {
		return
	}
	target := seedTarget{node: n.Node}
	e.sandbox = sandbox.Handler(sandbox.Config{
		Cluster: over, NewRule: edge.Rule, Seeders: api.Seeders(over), Store: target, Clock: target, Tokens: store,
		Random:   rand.Reader,
		Remember: func(context.Context, []fhir.Number) error { return nil },
		Adult:    func(number fhir.Number) []byte { return people.New(1).Adult(number).AppendLine(nil) },
	})
}

func (e *exampleCluster) callSandbox(name, body string) gjson.Result {
	req, resp := httptest.NewRequest(http.MethodPost, "/sandbox/v1/"+name, strings.NewReader(body)), httptest.NewRecorder()
	e.sandbox.ServeHTTP(resp, req)
	if resp.Code >= http.StatusBadRequest {
		e.t.Fatalf("%s %s: status %d: %s", name, body, resp.Code, resp.Body)
	}
	return gjson.Parse(resp.Body.String())
}

// examples returns the examples that are selected by name, in the order in which they work.
func (e *exampleCluster) examples(selected func(name string) bool) []example {
	byName := map[string]example{}
	for at, methods := range e.document.Get("paths").ForEach {
		for method, operation := range methods.ForEach {
			for _, step := range operation.Get("x-sandbox").Array() {
				name := step.Get("example").Str
				if _, repeated := byName[name]; selected(name) && !repeated { // an operation may have several paths
					byName[name] = example{name, strings.ToUpper(method.Str), at.Str, operation, step}
				}
			}
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b example) int {
		return cmp.Compare(a.step.Get("step").Int(), b.step.Get("step").Int())
	})
}

// request builds an example's request. A request to a mailbox has the token of that mailbox.
func (e *exampleCluster) request(x example) *http.Request {
	at, query, header := x.path, url.Values{}, http.Header{}
	persona := x.step.Get("persona").Str
	for _, p := range x.operation.Get("parameters").Array() {
		values := p.Get("examples." + x.name + ".value").Array()
		if len(values) == 0 {
			continue
		}
		name, value := p.Get("name").Str, cmp.Or(e.chosen[values[0].Str], values[0].Str)
		switch p.Get("in").Str {
		case "path":
			at = strings.Replace(at, "{"+name+"}", url.PathEscape(value), 1)
		case "query":
			query.Set(name, value)
		case "header":
			header.Set(name, value)
		}
		if name == "mailbox_id" {
			persona = "app:mailbox:" + value
		}
	}
	if header.Get("X-Request-ID") != "" {
		header.Set("X-Request-ID", uuid.NewString())
	}
	if persona != "" {
		header.Set("Authorization", "Bearer "+e.token(persona))
	}
	contentType := x.operation.Get("requestBody.content.@keys.0").Str
	if contentType != "" {
		header.Set("Content-Type", contentType)
	}
	req := httptest.NewRequest(x.method, baseURL+at+"?"+query.Encode(), strings.NewReader(e.body(x, contentType)))
	req.Header = header
	return req
}

func (e *exampleCluster) body(x example, contentType string) string {
	body := e.document.Get("components.examples." + x.name + ".value").String()
	for sample, value := range e.chosen {
		body = strings.ReplaceAll(body, `"`+sample+`"`, `"`+value+`"`)
	}
	if contentType != "application/x-www-form-urlencoded" {
		return body
	}
	form := url.Values{}
	for field, value := range gjson.Parse(body).ForEach {
		form.Set(field.Str, value.Str)
	}
	return form.Encode()
}

func (e *exampleCluster) token(persona string) string {
	if e.tokens[persona] == "" {
		e.tokens[persona] = e.callSandbox("token", fmt.Sprintf(`{"persona":%q}`, persona)).Get("access_token").Str
	}
	return e.tokens[persona]
}

// sendExample sends an example's request to a node, and returns the response and the time that it took.
func (e *exampleCluster) sendExample(n *node, x example, req *http.Request) (*httptest.ResponseRecorder, time.Duration) {
	resp, began := httptest.NewRecorder(), time.Now()
	n.web.ServeHTTP(resp, req)
	if resp.Code != int(x.step.Get("status").Int()) {
		e.t.Errorf("%s: status %d: %.400s", x.name, resp.Code, resp.Body)
	}
	return resp, time.Since(began)
}

// remember notes the values in a response that later examples use.
func (e *exampleCluster) remember(x example, resp *httptest.ResponseRecorder) {
	for sample, place := range x.step.Get("gives").ForEach {
		value := gjson.Get(resp.Body.String(), place.Str).Str
		if name, isHeader := strings.CutPrefix(place.Str, "header:"); isHeader {
			value = resp.Header().Get(name)
		}
		if strings.HasSuffix(place.Str, "Location") {
			value = path.Base(value)
		}
		e.chosen[sample.Str] = value
	}
}
