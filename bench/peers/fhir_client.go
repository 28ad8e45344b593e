package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
)

// patientPath is the path of searches, and the parent of each patient's path.
const patientPath = call.Demographics + "/Patient"

func readURI(key string) string         { return patientPath + "/" + key }
func searchURI(query url.Values) string { return patientPath + "?" + query.Encode() }

// maxResponseBytes is enough for fifty patients.
const maxResponseBytes = 4 << 20

// fhirClient reads and searches over HTTP as a healthcare worker. Every system with a FHIR API gets the same requests.
type fhirClient struct {
	http     *http.Client
	security security
	address  string
	// If bounded is set, the client accepts results that are up to five seconds stale.
	bounded bool
}

// fhirClients spreads n clients over the addresses. T is an interface that *fhirClient implements.
func fhirClients[T any](sec security, addresses []string, n int, bounded bool) (clients []T, closeAll func(), _ error) {
	shared := sec.httpClient(n)
	for k := range n {
		c := &fhirClient{shared, sec, addresses[k%len(addresses)], bounded}
		clients = append(clients, any(c).(T))
	}
	return clients, shared.CloseIdleConnections, nil
}

// get returns the body of a successful response.
func (c *fhirClient) get(ctx context.Context, uri string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.security.url(c.address)+uri, nil)
	if err != nil {
		return nil, err
	}
	for name, value := range map[string]string{
		"NHSD-Access-Mode": "user-restricted", "NHSD-Application-ID": "peers", "NHSD-Identity-UUID": "555254239107",
		"NHSD-User-Role-IDs": "555254240100", "NHSD-User-Roles": "R8000", "NHSD-Session-URID": "555254240100",
		"X-Request-ID": "60E0B220-8136-4CA5-AE46-1D97EF59D068",
	} {
		request.Header.Set(name, value)
	}
	if sessions := c.security.sessions; sessions != nil {
		token, err := sessions.Token(ctx, call.Worker)
		if err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	if c.bounded {
		request.Header.Set("Cache-Control", "max-age=5")
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err == nil && response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return body, err
}

func (c *fhirClient) read(ctx context.Context, key string) ([]byte, error) {
	return c.get(ctx, readURI(key))
}

func (c *fhirClient) write(context.Context, string, []byte) error { return errors.ErrUnsupported }

func (c *fhirClient) trace(ctx context.Context, query url.Values) ([]string, error) {
	body, err := c.get(ctx, searchURI(query))
	if err != nil {
		return nil, err
	}
	if strings.Contains(string(body[:min(len(body), 300)]), "OperationOutcome") {
		if gjson.GetBytes(body, "issue.0.details.coding.0.code").Str == "TOO_MANY_MATCHES" {
			return nil, errTooMany
		}
		return nil, errors.New(gjson.GetBytes(body, "issue.0.details.coding.0.code").Str)
	}
	var numbers []string
	gjson.GetBytes(body, "entry.#.resource.id").ForEach(func(_, id gjson.Result) bool {
		numbers = append(numbers, id.Str)
		return true
	})
	return numbers, nil
}
