package e2e

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit"
	"vertebra/api/server/edge"
	"vertebra/lab/memconn"
)

const (
	// providerAddress has the host of httptest's certificate. The rig's dialer reaches only its in-memory provider.
	providerAddress = "https://example.com/RR8"
	senderASID      = "200000000001"
	receiverASID    = "200000000002"
	getRecord       = "urn:nhs:names:services:gpconnect:fhir:operation:gpc.getstructuredrecord-1"
	migrateRecord   = "urn:nhs:names:services:gpconnect:fhir:operation:gpc.migratestructuredrecord-1"
	systemsPath     = "/admin/v1/directory/systems"
	loadRowsPath    = "/admin/v1/directory/organisations"
)

// proxyRig is a strict node and a provider, connected in memory and running in simulated time. The request header
// Test-Certificate stands for the name in a verified client certificate.
type proxyRig struct {
	*personaRig
	client *http.Client

	// These fields are guarded by mu.
	entries    []audit.Entry
	auditError error
	received   []*http.Request
}

// withProxy runs a test with a provider that responds through provide. If set, configure changes the node.
func withProxy(t *testing.T, provide http.HandlerFunc, configure func(*api.Config), test func(*proxyRig)) {
	t.Parallel()
	runProxy(t, provide, configure, test)
}

// runProxy is withProxy for a test that needs several nodes, one after another.
func runProxy(t *testing.T, provide http.HandlerFunc, configure func(*api.Config), test func(*proxyRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &proxyRig{personaRig: &personaRig{T: t, rig: &rig{
			cluster: &apitest.Cluster{Time: testDate()}, tokens: personas{}, log: &lines{},
		}}}
		config := api.Config{
			Cluster: r.cluster, Access: access.Strict{Tokens: r.tokens}, Random: rand.Reader, Numbers: api.Numbers(rand.Reader, true),
			Audit: r, Log: r.log.logger(), Limits: edge.Limits{Concurrent: 8}, CoreWait: func() time.Duration { return 0 },
			Providers: r.startProvider(provide),
		}
		if configure != nil {
			configure(&config)
		}
		r.start(config)
		r.register(senderASID, "A83008", "", `"application":"app","fqdn":"gp.example"`)
		r.register(receiverASID, "RR8", providerAddress, `"timeout":200`)
		for _, ods := range []string{"A83008", "RR8", "RR7"} {
			r.permit(ods, crisisPlan)
		}
		for token, mode := range map[string]access.Mode{"app": access.Application, "worker": access.HealthcareWorker} {
			r.tokens[access.TokenID(token)] = access.Caller{Mode: mode, Application: "app", User: "555", Organisation: "A83008",
				Scopes: []string{apiScopes[mode] + "record-locator"}}
		}
		test(r)
		synctest.Wait()
		for line := range strings.Lines(r.log.String()) {
			if !strings.Contains(line, "a request to a provider failed") || strings.Contains(line, "/RR8") {
				t.Errorf("the node logged: %s", line)
			}
		}
	})
}

func (r *proxyRig) startProvider(provide http.HandlerFunc) api.Providers {
	listener := memconn.Listen(1 << 16)
	provider := &httptest.Server{Listener: listener, Config: &http.Server{ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			r.mu.Lock()
			r.received = append(r.received, request.Clone(context.Background()))
			r.mu.Unlock()
			provide(w, request)
		})}}
	provider.StartTLS()
	r.Cleanup(func() { _ = provider.Config.Close() })
	roots := x509.NewCertPool()
	roots.AddCert(provider.Certificate())
	return api.Providers{TLS: &tls.Config{RootCAs: roots}, Dial: listener.Dial}
}

func (r *proxyRig) start(config api.Config) {
	r.edge = newEdge(r.T, config)
	handler := r.handler(r.T)
	r.served = http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if names := request.Header.Values("Test-Certificate"); names != nil {
			request.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{DNSNames: names}}}}
		}
		handler.ServeHTTP(w, request)
	})
	server, listener := r.edge.Server(r.served), memconn.Listen(1<<16)
	go func() { _ = server.Serve(listener) }()
	r.Cleanup(func() { _ = server.Close() })
	r.client = &http.Client{Transport: &http.Transport{DialContext: listener.Dial, DisableKeepAlives: true}}
}

func (r *proxyRig) Ready() error { return nil }

func (r *proxyRig) Append(entries ...audit.Entry) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range entries {
		e.Subjects = slices.Clone(e.Subjects)
		r.entries = append(r.entries, e)
	}
	return r.auditError
}

// observed returns the newest audit entry, and the requests that the provider has received.
func (r *proxyRig) observed() (audit.Entry, []*http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.entries[len(r.entries)-1], r.received
}

func (r *proxyRig) register(asid, ods, address, fields string) {
	r.Helper()
	var interactions []string
	for _, id := range []string{directory.DocumentInteraction, getRecord, migrateRecord, "other"} {
		interactions = append(interactions, fmt.Sprintf(`{"id":%q,"address":%q}`, id, address))
	}
	r.call("", "POST", systemsPath, fmt.Sprintf(`{"asid":%q,"ods":%q,%s,"interactions":[%s]}`,
		asid, ods, fields, strings.Join(interactions, ","))).is(200)
}

func (r *proxyRig) permit(ods, pointerType string) {
	r.call("", "POST", "/admin/v1/permissions", fmt.Sprintf(`{"appId":"app","odsCode":%q,"pointerTypes":[%q]}`, ods, pointerType)).is(200)
}

// documentPointer returns a pointer with the ID CUSTODIAN-NUMBER.
func documentPointer(custodian, number, url string) string {
	organisation := `{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"` + custodian + `"}}`
	return `{"resourceType":"DocumentReference","id":"` + custodian + "-" + number + `","status":"current",
		"type":{"coding":[{"system":"http://snomed.info/sct","code":"736253002"}]},
		"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],
		"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"` + number + `"}},
		"context":{"related":[{"identifier":{"system":"https://fhir.nhs.uk/Id/nhsSpineASID","value":"` + receiverASID + `"}}]},
		"author":[` + organisation + `],"custodian":` + organisation + `,
		"content":[{"attachment":{"contentType":"text/plain","url":"` + url + `"}}]}`
}

func (r *proxyRig) point(custodian, number, url string) {
	r.Helper()
	r.call("app", "PUT", producer, documentPointer(custodian, number, url), "NHSD-End-User-Organisation-ODS", custodian).is(201)
}

func unsignedJWT(claims string) string {
	return "Bearer e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + "."
}

func proxyHeaders(more ...string) []string {
	return append([]string{"Ssp-From", senderASID, "Ssp-To", receiverASID, "Ssp-InteractionID", directory.DocumentInteraction,
		"Ssp-TraceID", "trace-1", "Authorization", unsignedJWT(`{"sub":"777"}`), "Test-Certificate", "GP.example"}, more...)
}

// call also waits until the provider is idle.
func (r *proxyRig) call(token, method, path, body string, headers ...string) personaResponse {
	defer synctest.Wait()
	return r.personaRig.call(token, method, path, body, headers...)
}

// fetch requests a document below providerAddress.
func (r *proxyRig) fetch(name string, headers ...string) personaResponse {
	return r.call("", "GET", "/ssp/"+providerAddress+"/"+name, "", proxyHeaders(headers...)...)
}

// stream sends a request that concerns no patient over a connection, and returns once the headers have arrived.
func (r *proxyRig) stream(name string) *http.Response {
	r.Helper()
	request, _ := http.NewRequestWithContext(r.Context(), "GET", "http://node.test/ssp/"+providerAddress+"/"+name, nil)
	for pair := range slices.Chunk(proxyHeaders("Ssp-InteractionID", "other"), 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := r.client.Do(request)
	if err != nil {
		r.Fatal(err)
	}
	return response
}
