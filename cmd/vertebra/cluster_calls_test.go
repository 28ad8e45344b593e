package main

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
	"vertebra/cluster/placement"
)

// post sends a request directly to the cluster API.
func (s *clusterStage) post(t *testing.T, path, body string, header ...string) (*http.Response, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.admin.address()+"/cluster/v1/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if len(header) == 2 {
		request.Header.Set(header[0], header[1])
	}
	answer, err := plainClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer, string(text)
}

// A rejected request gets a status and an error code, and has no effect.
func TestClusterCallsThatAreRefused(t *testing.T) {
	for _, test := range []struct {
		path, body string
		event      string
		status     int
		code       string
	}{
		{"nodes/n9/drain", "{}", "", 404, codeNoNode},
		{"nodes/n1/remove", `{"lost":true}`, "", 409, codeRefused},
		{"shards/9/transfer", `{"to":"n1"}`, "", 404, codeNoShard},
		{"shards/1/move", `{"from":"n2","to":"n3"}`, "fails cluster: no leader", 503, codeUnavailable},
	} {
		stage := openStage(t, newFakeCluster(t, 3, "leeds", "london", "exeter", "leeds", "exeter"))
		if test.event != "" {
			stage.cluster.happen(t, test.event)
		}
		answer, text := stage.post(t, test.path, test.body)
		if got := gjson.Get(text, "code").String(); answer.StatusCode != test.status || got != test.code || gjson.Get(text, "error").String() == "" {
			t.Errorf("%s %s: %d %s", test.path, test.body, answer.StatusCode, text)
		}
		if len(stage.cluster.asked) != 1 {
			t.Errorf("%s: asked %q", test.path, stage.cluster.asked)
		}
	}
}

// A malformed request does not reach the cluster.
func TestClusterCallsThatAreNotUnderstood(t *testing.T) {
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
		{"nodes/n1/drain", `{` + strings.Repeat(" ", maxClusterBytes) + `}`},
	} {
		answer, text := stage.post(t, test[0], test[1])
		if answer.StatusCode != http.StatusBadRequest || gjson.Get(text, "code").String() != codeBad {
			t.Errorf("%s %.50s: %d %s", test[0], test[1], answer.StatusCode, text)
		}
	}
	if len(stage.cluster.asked) > 0 {
		t.Errorf("asked %q", stage.cluster.asked)
	}
}

// The API itself, not only the command, rejects an unforced removal that would cost a shard its quorum.
func TestClusterRemoveRequiresForce(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	stage.cluster.happen(t, "down n2")
	stage.cluster.happen(t, "down n3")
	answer, text := stage.post(t, "nodes/n2/remove", `{"lost":true}`)
	if answer.StatusCode != http.StatusConflict || gjson.Get(text, "code").String() != codeStopsShards || len(stage.cluster.asked) > 0 {
		t.Errorf("%d %s, asked %q", answer.StatusCode, text, stage.cluster.asked)
	}
	answer, text = stage.post(t, "nodes/n2/remove", `{"lost":true,"force":true}`)
	if answer.StatusCode != http.StatusOK || !slices.Equal(stage.cluster.asked, []string{"remove n2 lost=true"}) {
		t.Errorf("%d %s, asked %q", answer.StatusCode, text, stage.cluster.asked)
	}
}

// A cross-origin request from an operator's browser must not move shards or register applications.
func TestClusterCallsOfOtherOrigins(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	stage.admin.mux.HandleFunc("/admin/v1/", func(http.ResponseWriter, *http.Request) { t.Error("a node's own call is made") })
	for _, header := range [][2]string{{"Origin", "https://example.org"}, {"Sec-Fetch-Site", "cross-site"}} {
		if answer, _ := stage.post(t, "nodes/n1/drain", "{}", header[0], header[1]); answer.StatusCode != http.StatusForbidden {
			t.Errorf("%v: %d", header, answer.StatusCode)
		}
		request := httptest.NewRequest(http.MethodPost, "http://"+stage.admin.address()+"/admin/v1/applications", strings.NewReader("{}"))
		request.Header.Set(header[0], header[1])
		answer := httptest.NewRecorder()
		if stage.admin.server.Handler.ServeHTTP(answer, request); answer.Code != http.StatusForbidden {
			t.Errorf("of the node's own, %v: %d", header, answer.Code)
		}
	}
	if len(stage.cluster.asked) > 0 {
		t.Errorf("asked %q", stage.cluster.asked)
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
		answer := httptest.NewRecorder()
		if stage.admin.server.Handler.ServeHTTP(answer, request); answer.Code != want {
			t.Errorf("%q: %d, want %d", host, answer.Code, want)
		}
	}
}

// The subject never appears in the response or the log, whether or not the request succeeds.
func TestClusterExplainOmitsSubject(t *testing.T) {
	var logged bytes.Buffer
	admin := openAdmin(t, slog.New(slog.NewTextHandler(&logged, nil)))
	stage := &clusterStage{newFakeCluster(t, 1, "leeds"), admin}
	var told strings.Builder
	ask := func(body string) {
		_, text := stage.post(t, "explain", body)
		told.WriteString(text)
	}
	ask(`{"subject":"9434765919"}`)
	admin.cluster.attach(stage.cluster)
	for _, body := range []string{`{"subject":"9434765919"}`, `{"subject":"943 476 5918"}`, `{"subject":9434765919}`, `{"9434765919":1}`, `9434765919`} {
		ask(body)
	}
	stage.cluster.happen(t, "fails no leader")
	ask(`{"subject":"9434765919"}`)
	if !strings.Contains(logged.String(), "/cluster/v1/explain") || !strings.Contains(told.String(), `"slot":1462`) {
		t.Errorf("nothing was told: %s\n%s", logged.String(), told.String())
	}
	for _, part := range []string{"94347659", "476 591"} {
		if strings.Contains(logged.String()+told.String(), part) {
			t.Errorf("%s\n%s", logged.String(), told.String())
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
		{fmt.Errorf("x: %w", cluster.ErrNoSuchNode), 404, codeNoNode},
		{cluster.ErrNoSuchShard, 404, codeNoShard},
		{fmt.Errorf("x: %w", &cluster.RefusedError{Reason: "no"}), 409, codeRefused},
		{&cluster.RetryError{Err: cluster.ErrUnavailable, After: time.Second}, 503, codeUnavailable},
		{cluster.ErrOutcomeUnknown, 503, codeUnknown},
		{context.DeadlineExceeded, 503, codeUnknown},
		{cluster.ErrClosed, 503, codeUnavailable},
		{errors.New("disk"), 503, codeUnavailable},
	} {
		if got := toCallError(test.err); got.Status != test.status || got.Code != test.code {
			t.Errorf("%v: %+v", test.err, got)
		}
	}
	stage := openStage(t, newFakeCluster(t, 1, "leeds"))
	stage.cluster.fails = &cluster.RetryError{Err: cluster.ErrUnavailable, After: 1500 * time.Millisecond}
	if answer, _ := stage.post(t, "nodes/n1/drain", ""); answer.Header.Get("Retry-After") != "2" {
		t.Errorf("%v", answer.Header)
	}
}

// slowComparison is a comparison that runs until end is signalled or the client disconnects.
type slowComparison struct {
	clusterOperator
	begun, end chan struct{}
	ended      chan error
}

func (s slowComparison) CompareReplicas(ctx context.Context, report func(cluster.Comparison)) error {
	close(s.begun)
	report(cluster.Comparison{Shard: 1, Differ: slices.Repeat([]string{"x"}, 3*maxDiffer)})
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
	stage.admin.cluster.attach(slow)
	ctx, cancel := context.WithCancel(t.Context())
	client := newOperatorClient([]string{stage.admin.address()}, clusterPrefix, nil)
	defer client.close()
	listened := make(chan error)
	go func() {
		listened <- client.compare(ctx, func(line comparisonLine) {
			if len(line.Differ) != maxDiffer {
				t.Errorf("%d disagreements in a line", len(line.Differ))
			}
		})
	}()
	<-slow.begun
	if answer, text := stage.post(t, "check", ""); answer.StatusCode != http.StatusConflict {
		t.Errorf("a second check: %d %s", answer.StatusCode, text)
	}
	cancel()
	if err := <-slow.ended; err == nil {
		t.Error("it goes on for nobody")
	}
	if err := <-listened; err == nil {
		t.Error("a check that broke off is taken for one that came to the end")
	}
}

// A comparison response without its final line is an error.
func TestClusterCheckWithoutAnEnd(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"shard":1,"slots":7}`)
	}))
	defer server.Close()
	client := newOperatorClient([]string{server.Listener.Addr().String()}, clusterPrefix, nil)
	defer client.close()
	lines := 0
	if err := client.compare(t.Context(), func(comparisonLine) { lines++ }); err == nil || lines != 1 {
		t.Errorf("%d lines, %v", lines, err)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// --wait stops when interrupted, tolerates an unreachable node, and fails if the operation is blocked.
func TestClusterWait(t *testing.T) {
	stage := openStage(t, newFakeCluster(t, 1, "leeds", "london", "exeter"))
	onPrint := func() {}
	wait := func(ctx context.Context, goal goal) (string, error) {
		p := newTestProgram()
		p.stderr = writerFunc(func(b []byte) (int, error) { onPrint(); return p.err.Write(b) })
		c := &clusterCommand{operator: operator{program: &p.program}, every: time.Millisecond, timeout: time.Minute, client: newOperatorClient([]string{stage.admin.address()}, clusterPrefix, nil)}
		defer c.client.close()
		err := c.waitFor(ctx, goal)
		return p.err.String(), err
	}
	looks := 0
	text, err := wait(t.Context(), func(placement.Status) waitProgress {
		looks++
		return waitProgress{text: "on its way", stuck: map[bool]string{true: "a stone"}[looks%blockedPolls != 0], done: looks == 5*blockedPolls}
	})
	if err != nil || text != "on its way\n" {
		t.Errorf("that it is stuck now and then ends it: %v, %q", err, text)
	}
	if _, err = wait(t.Context(), func(placement.Status) waitProgress { return waitProgress{text: "on its way", stuck: "a stone"} }); err == nil || err.Error() != "blocked: a stone" {
		t.Errorf("stuck: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	_, err = wait(ctx, func(placement.Status) waitProgress { cancel(); return waitProgress{text: "half"} })
	if err == nil || !strings.Contains(err.Error(), "interrupted; the operation continues in the background. Last seen: half") {
		t.Errorf("interrupted: %v", err)
	}
	stage.cluster.happen(t, "fails restarting")
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	onPrint = cancel
	text, err = wait(ctx, func(placement.Status) waitProgress { return waitProgress{done: true} })
	if err == nil || text != "no response: restarting\n" {
		t.Errorf("without an answer: %v, %q", err, text)
	}
}

// --wait reports an obstacle that may clear by itself, and keeps waiting.
func TestClusterWaitToleratesTemporaryBlocks(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*placement.Status)
		stuck  bool
	}{
		"nothing can change":        {func(*placement.Status) {}, true},
		"the node itself is down":   {func(s *placement.Status) { s.Nodes[0].Up = false }, true},
		"another is restarted":      {func(s *placement.Status) { s.Nodes[1].Up = false }, false},
		"another is lost":           {func(s *placement.Status) { s.Nodes[1].State, s.Nodes[1].Up = placement.Lost, false }, false},
		"another was removed":       {func(s *placement.Status) { s.Nodes[1].State, s.Nodes[1].Up = placement.Removed, false }, true},
		"another has a full disk":   {func(s *placement.Status) { s.Nodes[1].Busy.ReadOnly = true }, false},
		"other shards are moved":    {func(s *placement.Status) { s.Settled = false }, false},
		"another waits to be added": {func(s *placement.Status) { s.Nodes[1].State = placement.Joining }, true},
	} {
		s := placement.Status{
			Settled:  true,
			Shards:   []placement.ShardStatus{{Shard: placement.Shard{ID: 1}, Replicas: []placement.ReplicaStatus{{Node: "n1", Role: placement.Voter, Up: true}}}},
			Problems: []placement.Problem{{Severity: placement.Risk, Node: "n1", Shards: []placement.ShardID{1}, Text: "a stone"}},
		}
		for _, id := range []string{"n1", "n2"} {
			s.Nodes = append(s.Nodes, placement.NodeStatus{Node: placement.Node{ID: id, State: placement.Active}, Up: true})
		}
		for state, reached := range map[placement.State]goal{placement.Draining: drainGoal("n1"), placement.Removed: removeGoal("n1")} {
			s.Nodes[0].State = state
			changed := s
			changed.Nodes = slices.Clone(s.Nodes)
			test.change(&changed)
			if now := reached(changed); now.done || (now.stuck != "") != test.stuck || !strings.Contains(now.text+now.stuck, "a stone") {
				t.Errorf("%s, %s: %+v", name, state, now)
			}
		}
	}
}

// A move that is abandoned, or ends without the requested change, is a failure.
func TestClusterMoveThatFails(t *testing.T) {
	m := placement.Move{ID: 7, Shard: 1, Add: placement.Server{Node: "n3", Incarnation: "a"}, As: placement.Voter, Remove: placement.Server{Node: "n1", Incarnation: "a"}}
	shard := func(nodes ...string) placement.Status {
		s := placement.ShardStatus{Shard: placement.Shard{ID: 1}}
		for _, node := range nodes {
			s.Replicas = append(s.Replicas, placement.ReplicaStatus{Node: node, Role: placement.Voter, Up: true})
		}
		return placement.Status{Shards: []placement.ShardStatus{s}}
	}
	for _, test := range []struct {
		status      placement.Status
		done, stuck bool
	}{
		{shard("n2", "n3"), true, false},
		{shard("n1", "n2", "n3"), false, true},
		{shard("n1", "n2"), false, true},
		{shard("n2"), false, true},
	} {
		if got := moveGoal(m)(test.status); got.done != test.done || (got.stuck != "") != test.stuck {
			t.Errorf("%+v: %+v", test.status.Shards[0].Replicas, got)
		}
	}
	underway := shard("n1", "n2")
	m.Abandoned = true
	underway.Moves = []placement.MoveStatus{{Move: m}}
	if got := moveGoal(m)(underway); got.done || got.stuck == "" {
		t.Errorf("given up: %+v", got)
	}
}
