package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/clustercmd"
	"vertebra/cmd/vertebra/node"
)

// post sends a request directly to the cluster API.
func (s *clusterStage) post(t *testing.T, path, body string, header ...string) (*http.Response, string) {
	t.Helper()
	return s.postTo(t, "/cluster/v1/"+path, body, header...)
}

func (s *clusterStage) postTo(t *testing.T, path, body string, header ...string) (*http.Response, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.admin.Address()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if len(header) == 2 {
		request.Header.Set(header[0], header[1])
	}
	resp, err := plainClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(text)
}

// A rejected request gets a status and an error code, and has no effect.
func TestClusterRejectedRequests(t *testing.T) {
	for _, test := range []struct {
		path, body string
		event      string
		status     int
		code       string
	}{
		{"nodes/n9/drain", "{}", "", 404, adminapi.CodeNoNode},
		{"nodes/n1/remove", `{"lost":true}`, "", 409, adminapi.CodeRefused},
		{"shards/9/transfer", `{"to":"n1"}`, "", 404, adminapi.CodeNoShard},
		{"shards/1/move", `{"from":"n2","to":"n3"}`, "fails cluster: no leader", 503, adminapi.CodeUnavailable},
	} {
		stage := openStage(t, newFakeCluster(t, 3, "leeds", "london", "exeter", "leeds", "exeter"))
		if test.event != "" {
			stage.cluster.happen(t, test.event)
		}
		resp, text := stage.post(t, test.path, test.body)
		if got := gjson.Get(text, "code").String(); resp.StatusCode != test.status || got != test.code || gjson.Get(text, "error").String() == "" {
			t.Errorf("%s %s: %d %s", test.path, test.body, resp.StatusCode, text)
		}
		if len(stage.cluster.requests) != 1 {
			t.Errorf("%s: asked %q", test.path, stage.cluster.requests)
		}
	}
}

// A malformed request does not reach the cluster.
func TestClusterMalformedRequests(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 3, "leeds", "london", "exeter"))
	for _, test := range [][2]string{
		{"nodes/N1/drain", "{}"},
		{"nodes/n1/drain", `{"wait":true}`},
		{"nodes/n1/drain", `{} {}`},
		{"nodes/n1/drain", `[]`},
		{"nodes/n1/remove", `{"lost":"yes"}`},
		{"nodes/n1/remove", `{"Lost":true,"forced":true}`},
		{"shards/-1/move", `{"from":"n1"}`},
		{"shards/1/move", `{}`},
		{"shards/1/move", `{"from":"n1","to":"n1"}`},
		{"shards/99999/transfer", `{"to":"n1"}`},
		{"shards/1/transfer", `{}`},
		{"explain", `{"subject":"943 476 5918"}`},
		{"explain", `{"subject":""}`},
		{"explain", `{"subject":"control/` + strings.Repeat("x", 200) + `"}`},
		{"nodes/n1/drain", `{` + strings.Repeat(" ", adminapi.MaxClusterBytes) + `}`},
	} {
		resp, text := stage.post(t, test[0], test[1])
		if resp.StatusCode != http.StatusBadRequest || gjson.Get(text, "code").String() != adminapi.CodeBad {
			t.Errorf("%s %.50s: %d %s", test[0], test[1], resp.StatusCode, text)
		}
	}
	if len(stage.cluster.requests) > 0 {
		t.Errorf("asked %q", stage.cluster.requests)
	}
}

// The API itself, not only the command, rejects an unforced removal that would cost a shard its quorum.
func TestClusterRemoveRequiresForce(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	stage.cluster.happen(t, "down n2")
	stage.cluster.happen(t, "down n3")
	resp, text := stage.post(t, "nodes/n2/remove", `{"lost":true}`)
	if resp.StatusCode != http.StatusConflict || gjson.Get(text, "code").String() != adminapi.CodeStopsShards || len(stage.cluster.requests) > 0 {
		t.Errorf("%d %s, asked %q", resp.StatusCode, text, stage.cluster.requests)
	}
	resp, text = stage.post(t, "nodes/n2/remove", `{"lost":true,"force":true}`)
	if resp.StatusCode != http.StatusOK || !slices.Equal(stage.cluster.requests, []string{"remove n2 lost=true"}) {
		t.Errorf("%d %s, asked %q", resp.StatusCode, text, stage.cluster.requests)
	}
}

// A cross-origin request from an operator's browser must not move shards or register applications.
func TestClusterRejectsCrossOriginRequests(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	stage.admin.Mux.HandleFunc("/admin/v1/", func(http.ResponseWriter, *http.Request) { t.Error("a node's own call is made") })
	for _, header := range [][2]string{{"Origin", "https://example.org"}, {"Sec-Fetch-Site", "cross-site"}} {
		if resp, _ := stage.post(t, "nodes/n1/drain", "{}", header[0], header[1]); resp.StatusCode != http.StatusForbidden {
			t.Errorf("%v: %d", header, resp.StatusCode)
		}
		if resp, _ := stage.postTo(t, "/admin/v1/applications", "{}", header[0], header[1]); resp.StatusCode != http.StatusForbidden {
			t.Errorf("of the node's own, %v: %d", header, resp.StatusCode)
		}
	}
	if len(stage.cluster.requests) > 0 {
		t.Errorf("asked %q", stage.cluster.requests)
	}
}

// A web page must not be able to use the admin port through DNS rebinding.
func TestAdminRejectsDNSRebinding(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	for host, want := range map[string]int{
		"page.example:7070": http.StatusMisdirectedRequest, "page.example": http.StatusMisdirectedRequest, "localhost.page.example:7070": http.StatusMisdirectedRequest,
		"localhost:7070": http.StatusOK, "127.0.0.1:7070": http.StatusOK, "[::1]:7070": http.StatusOK, "": http.StatusOK,
	} {
		request := httptest.NewRequest(http.MethodGet, "/livez", nil)
		request.Host = host
		request.Header.Set("Origin", "http://"+host)
		request.Header.Set("Sec-Fetch-Site", "same-origin")
		resp := httptest.NewRecorder()
		stage.admin.Server.Handler.ServeHTTP(resp, request)
		if resp.Code != want {
			t.Errorf("%q: %d, want %d", host, resp.Code, want)
		}
	}
}

// The subject never appears in the response or the log, whether or not the request succeeds.
func TestClusterExplainOmitsSubject(t *testing.T) {
	var logged bytes.Buffer
	admin := openAdmin(t, slog.New(slog.NewTextHandler(&logged, nil)))
	stage := &clusterStage{newFakeCluster(t, 1, "leeds"), admin}
	var reported strings.Builder
	call := func(body string) {
		_, text := stage.post(t, "explain", body)
		reported.WriteString(text)
	}
	call(`{"subject":"9434765919"}`)
	admin.Cluster.Attach(stage.cluster)
	for _, body := range []string{`{"subject":"9434765919"}`, `{"subject":"943 476 5918"}`, `{"subject":9434765919}`, `{"9434765919":1}`, `9434765919`} {
		call(body)
	}
	stage.cluster.happen(t, "fails no leader")
	call(`{"subject":"9434765919"}`)
	if !strings.Contains(logged.String(), "/cluster/v1/explain") || !strings.Contains(reported.String(), `"slot":1462`) {
		t.Errorf("nothing was told: %s\n%s", logged.String(), reported.String())
	}
	for _, part := range []string{"94347659", "476 591"} {
		if strings.Contains(logged.String()+reported.String(), part) {
			t.Errorf("%s\n%s", logged.String(), reported.String())
		}
	}
}

// Error responses indicate whether to retry and whether the request may have taken effect.
func TestClusterErrorResponses(t *testing.T) {
	for _, test := range []struct {
		err    error
		status int
		code   string
	}{
		{fmt.Errorf("x: %w", base.ErrNoSuchNode), 404, adminapi.CodeNoNode},
		{base.ErrNoSuchShard, 404, adminapi.CodeNoShard},
		{fmt.Errorf("x: %w", &base.RefusedError{Reason: "no"}), 409, adminapi.CodeRefused},
		{&base.RetryError{Err: base.ErrUnavailable, After: time.Second}, 503, adminapi.CodeUnavailable},
		{base.ErrOutcomeUnknown, 503, adminapi.CodeUnknown},
		{context.DeadlineExceeded, 503, adminapi.CodeUnknown},
		{base.ErrClosed, 503, adminapi.CodeUnavailable},
		{errors.New("disk"), 503, adminapi.CodeUnavailable},
	} {
		if got := node.ToCallError(test.err); got.Status != test.status || got.Code != test.code {
			t.Errorf("%v: %+v", test.err, got)
		}
	}
	stage := openStage(t, newFakeCluster(t, 1, "leeds"))
	stage.cluster.fails = &base.RetryError{Err: base.ErrUnavailable, After: 1500 * time.Millisecond}
	if resp, _ := stage.post(t, "nodes/n1/drain", ""); resp.Header.Get("Retry-After") != "2" {
		t.Errorf("%v", resp.Header)
	}
}

// slowComparison is a comparison that runs until end is signalled or the client disconnects.
type slowComparison struct {
	node.ClusterOperator
	begun, end chan struct{}
	ended      chan error
}

func (s slowComparison) CompareReplicas(ctx context.Context, report func(cluster.Comparison)) error {
	close(s.begun)
	report(cluster.Comparison{Shard: 1, Differ: slices.Repeat([]string{"x"}, 3*adminapi.MaxDiffer)})
	select {
	case <-s.end:
	case <-ctx.Done():
	}
	s.ended <- ctx.Err()
	return ctx.Err()
}

// Only one comparison runs at a time, and it stops when its client disconnects.
func TestClusterCheckStopsOnDisconnect(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds"))
	slow := slowComparison{stage.cluster, make(chan struct{}), make(chan struct{}), make(chan error, 1)}
	stage.admin.Cluster.Attach(slow)
	ctx, cancel := context.WithCancel(t.Context())
	client := adminapi.NewClient([]string{stage.admin.Address()}, adminapi.ClusterPrefix, nil)
	defer client.Close()
	listened := make(chan error)
	go func() {
		listened <- client.Compare(ctx, func(line adminapi.ComparisonLine) {
			if len(line.Differ) != adminapi.MaxDiffer {
				t.Errorf("%d disagreements in a line", len(line.Differ))
			}
		})
	}()
	<-slow.begun
	if resp, text := stage.post(t, "check", ""); resp.StatusCode != http.StatusConflict {
		t.Errorf("a second check: %d %s", resp.StatusCode, text)
	}
	cancel()
	if err := <-slow.ended; err == nil {
		t.Error("it goes on for nobody")
	}
	if err := <-listened; err == nil {
		t.Error("a check that broke off is taken for one that came to the end")
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// --wait stops when interrupted, tolerates an unreachable node, and fails if the operation is blocked.
func TestClusterWait(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	onPrint := func() {}
	wait := func(ctx context.Context, goal clustercmd.Goal) (string, error) {
		p := newTestProgram()
		p.Stderr = writerFunc(func(b []byte) (int, error) { onPrint(); return p.err.Write(b) })
		c := &clustercmd.Session{Operator: adminapi.Operator{Program: &p.Program}, Every: time.Millisecond, Timeout: time.Minute, Client: adminapi.NewClient([]string{stage.admin.Address()}, adminapi.ClusterPrefix, nil)}
		defer c.Client.Close()
		err := c.WaitFor(ctx, goal)
		return p.err.String(), err
	}
	looks := 0
	text, err := wait(t.Context(), func(placement.Status) clustercmd.WaitProgress {
		looks++
		return clustercmd.WaitProgress{Text: "on its way", Stuck: map[bool]string{true: "a stone"}[looks%clustercmd.BlockedPolls != 0], Done: looks == 5*clustercmd.BlockedPolls}
	})
	if err != nil || text != "on its way\n" {
		t.Errorf("that it is stuck now and then ends it: %v, %q", err, text)
	}
	if _, err = wait(t.Context(), func(placement.Status) clustercmd.WaitProgress {
		return clustercmd.WaitProgress{Text: "on its way", Stuck: "a stone"}
	}); err == nil || err.Error() != "blocked: a stone" {
		t.Errorf("stuck: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	_, err = wait(ctx, func(placement.Status) clustercmd.WaitProgress { cancel(); return clustercmd.WaitProgress{Text: "half"} })
	if err == nil || !strings.Contains(err.Error(), "interrupted; the operation continues in the background. Last seen: half") {
		t.Errorf("interrupted: %v", err)
	}
	stage.cluster.happen(t, "fails restarting")
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	onPrint = cancel
	text, err = wait(ctx, func(placement.Status) clustercmd.WaitProgress { return clustercmd.WaitProgress{Done: true} })
	if err == nil || text != "no response: restarting\n" {
		t.Errorf("without an answer: %v, %q", err, text)
	}
}
