package system

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api/framework/directory"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
)

// BenchmarkRetrieval compares the median latency of a 4 KiB document, fetched directly and through the proxy, and that
// of a read by NHS number, with and without 64 requests stuck at a provider. Every round measures all four, so that
// background load affects them alike. The node writes its audit log, and no connection uses TLS.
func BenchmarkRetrieval(b *testing.B) {
	const number, stuckRequests = "9990000018", 64
	var arrived, ended sync.WaitGroup
	document := make([]byte, 4<<10)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stuck" {
			arrived.Done()
			<-r.Context().Done()
		}
		_, _ = w.Write(document)
	}))
	defer provider.Close()
	base := startRetrievalNode(b, provider.URL, number)
	headers := []string{"Ssp-From", "200000000001", "Ssp-To", "200000000002", "Ssp-TraceID", "1",
		"Ssp-InteractionID", directory.DocumentInteraction, "Authorization", "Bearer e30.e30."}
	samples := map[string][]time.Duration{}
	measure := func(name, url string, headers ...string) {
		for range 100 {
			began := time.Now()
			if err := benchRequest(b.Context(), "GET", url, "", headers...); err != nil {
				b.Fatal(err)
			}
			samples[name] = append(samples[name], time.Since(began))
		}
	}
	for b.Loop() {
		measure("direct", provider.URL+"/plan", headers...)
		measure("proxied", base+"/ssp/"+provider.URL+"/plan", headers...)
		measure("read", base+servecmd.DemographicsPath+"/Patient/"+number)
		ctx, cancel := context.WithCancel(b.Context())
		arrived.Add(stuckRequests)
		for range stuckRequests {
			ended.Go(func() {
				err := benchRequest(ctx, "GET", base+"/ssp/"+provider.URL+"/stuck", "", headers...)
				if ctx.Err() == nil {
					b.Error("a request did not reach the provider:", err)
					arrived.Done()
				}
			})
		}
		arrived.Wait()
		measure("read-while-stuck", base+servecmd.DemographicsPath+"/Patient/"+number)
		cancel()
		ended.Wait()
	}
	for name, all := range samples {
		slices.Sort(all)
		b.ReportMetric(float64(all[len(all)/2])/1e3, name+"-µs")
	}
}

// startRetrievalNode starts a sandbox with a pointer to the provider's /plan and /stuck, and returns its URL.
func startRetrievalNode(b *testing.B, provider, number string) string {
	running, err := node.Start(b.Context(), node.Settings{
		NodeID: "n1", DataCentre: "dc1", Data: b.TempDir(), HTTP: "127.0.0.1:0", GRPC: "127.0.0.1:0", Shards: servecmd.DevShards,
		Replicas: 1, BootstrapExpect: 1, ElectionTimeout: 600 * time.Millisecond, Sandbox: true, Access: node.AccessSandbox,
		Audit: true, AuditRetention: time.Hour, AuditLocal: time.Hour,
	}, node.Deps{Log: slog.New(slog.DiscardHandler), Registry: node.NewRegistry(), Ready: func() error { return nil },
		Attach: func(node.ClusterOperator) {}, SetWaitReason: func(string) {}})
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	check(err)
	b.Cleanup(func() { check(running.Stop(context.Background())) })
	check(running.Shards(b.Context()))
	base := "http://" + running.HTTPAddress
	check(benchRequest(b.Context(), "POST", base+"/sandbox/v1/seed", fmt.Sprintf(`{"seed":{"patients":[%q],"systems":[
		{"asid":"200000000001","ods":"A83008","interactions":[{"id":%[2]q}]},
		{"asid":"200000000002","ods":"A83008","concurrency":256,"interactions":[{"id":%[2]q,"address":%q}]}]}}`,
		number, directory.DocumentInteraction, provider)))
	pointer := fmt.Sprintf(`{"resourceType":"DocumentReference","status":"current",
		"type":{"coding":[{"system":"http://snomed.info/sct","code":"736253002"}]},
		"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],
		"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}},"author":[%[2]s],"custodian":%[2]s,
		"content":[{"attachment":{"contentType":"text/plain","url":"%[3]s/plan"}},
			{"attachment":{"contentType":"text/plain","url":"%[3]s/stuck"}}]}`,
		number, `{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"A83008"}}`, provider)
	check(benchRequest(b.Context(), "POST", base+"/record-locator/producer/FHIR/R4/DocumentReference", pointer,
		"Content-Type", "application/fhir+json", "NHSD-Correlation-Id", "1",
		"NHSD-Client-RP-Details", `{"developer.app.name":"a","developer.app.id":"a"}`,
		"NHSD-Connection-Metadata", `{"nrl.ods-code":"A83008","nrl.app-id":"sandbox"}`))
	return base
}

// benchRequest sends a request with headers given as names and values, and reads its response.
func benchRequest(ctx context.Context, method, url, body string, headers ...string) error {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("X-Request-ID", uuid.NewString())
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return err
}
