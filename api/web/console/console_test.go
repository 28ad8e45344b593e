package console

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
)

// statusOf is a cluster of three data centres with a node each, of which the first ones are lost.
func statusOf(t *testing.T, shards, lost int) placement.Status {
	now := time.Now()
	var nodes []placement.Node
	for i := range 3 {
		nodes = append(nodes, placement.Node{ID: fmt.Sprint("n", i+1), Incarnation: "a", DataCentre: fmt.Sprint("<dc", i+1, ">"), State: placement.Active})
	}
	all := []placement.Shard{{Low: 4096, High: 4096, Everywhere: true}}
	for i := range shards {
		all = append(all, placement.Shard{ID: placement.ShardID(i + 1), Low: uint16(i * 4096 / shards), High: uint16((i+1)*4096/shards - 1)})
	}
	p, err := placement.Initial(nodes, all, placement.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range lost {
		nodes[i], _ = nodes[i].WithLiveness(true, now.Add(-time.Minute))
	}
	var groups []placement.Group
	for _, shard := range all {
		groups = append(groups, placement.Group{Shard: shard.ID, Servers: p.ReplicasOf(shard.ID), Leader: nodes[2].Server()})
	}
	s := placement.Describe(p, nodes, groups, placement.Settings{}, now)
	s.From = "n3"
	return s
}

func consoleOf(s placement.Status) *Console {
	return New(Config{Node: "n3", Metrics: prometheus.NewRegistry(), Ready: func() error { return nil },
		Admin: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(s) })})
}

func pageOf(t *testing.T, c *Console, path string) string {
	t.Helper()
	w := httptest.NewRecorder()
	c.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	if w.Code != http.StatusOK || w.Body.Len() > 250_000 || strings.Contains(w.Body.String(), "<dc") {
		t.Fatalf("%s: %d, %d bytes: %.3000s", path, w.Code, w.Body.Len(), w.Body)
	}
	return html.UnescapeString(w.Body.String())
}

func TestVerdictAndAdvice(t *testing.T) {
	for _, c := range []struct {
		shards, lost      int
		want, ofNode, not string
	}{
		{2, 0, "any one node may fail", "Safe to stop now", "Start it again"},
		{2, 1, "Do not stop another node", "Do not stop it now", "Do not remove it"},
		{2, 2, "Outage: 3 of 3 shards have stopped", "Do not stop it now", "cluster remove"},
		{200, 1, "vertebra cluster remove n1", "201 shards would stop accepting writes", "Outage"},
	} {
		s := statusOf(t, c.shards, c.lost)
		console := consoleOf(s)
		page := pageOf(t, console, Path)
		if !strings.Contains(page, c.want) || strings.Contains(page, c.not) || !strings.Contains(pageOf(t, console, nodesPath+"n3"), c.ofNode) {
			t.Errorf("%+v: %.6000s", c, page)
		}
		for _, p := range s.Problems { // the same text as the status command
			if !strings.Contains(strings.ToLower(page), "<h2><bdi>"+strings.ToLower(p.Text)) {
				t.Errorf("%+v: no finding %q", c, p.Text)
			}
		}
		if columns := len(mapOf(s).Columns); columns > maxColumns+1 {
			t.Errorf("%d columns", columns)
		}
		pageOf(t, console, "/")
		forms := pageOf(t, console, changePath)
		if !strings.Contains(forms, `"0">C (control group)`) || strings.Contains(forms, `name="shard"><option value="0"`) {
			t.Errorf("%+v: the control group is unnamed or the default", c)
		}
	}
}

func TestOperationsCountUnderTheirKind(t *testing.T) {
	for operation, want := range map[string][len(kinds)]float64{
		"quality/SummariseIssues": {1, 0, 0}, "demographics/MatchPatient": {0, 1, 0}, "demographics/PatchPatient": {0, 0, 1},
		"edge/refused": {}, "mailboxes/unrouted": {},
	} {
		var m meter
		m.add(sample{at: time.Unix(1, 0)})
		m.add(sample{at: time.Unix(2, 0), totals: map[string]tally{operation: {calls: 1, within: map[float64]float64{0.01: 1}}}})
		if s := m.summary(); m.points[0].rate != want || s.ReadsWithin["0.01"] != want[0] || s.Rates[0] != 1 {
			t.Errorf("%s: %v, %+v", operation, m.points[0].rate, s)
		}
	}
}

func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		seconds := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "vertebra_api_request_seconds", Buckets: []float64{.001, .01, .1, 1}}, []string{"service", "operation"})
		responded := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_requests_total"}, []string{"service", "operation", "status"})
		registry.MustRegister(seconds, responded)
		call := func(operation, status string, took float64) {
			seconds.WithLabelValues("people", operation).Observe(took)
			responded.WithLabelValues("people", operation, status).Inc()
		}
		call("Patch", "503", 5) // before the first sample, so in no interval
		c := consoleOf(statusOf(t, 2, 1))
		defer c.Watch(registry, "")()
		pass := func(samples int) {
			for range samples {
				synctest.Wait()
				for range 10 {
					call("Read", "200", 0.005)
				}
				call("Search", "404", 0.0005)
				time.Sleep(sampleEvery)
			}
			synctest.Wait()
		}
		pass(20)
		call("Patch", "503", 0.5)
		pass(1)
		got := c.meter.traffic(time.Now(), 0)
		read, search, patch := got.Operations[0], got.Operations[1], got.Operations[2]
		if read.Rate != 2 || math.Abs(read.P50-0.0055) > 1e-9 || search.Refused != 12 || search.Class != "search" || patch.Failed != 1 || got.Failed != 1 || got.Calls != 21*11+1 {
			t.Errorf("%+v", got)
		}
		if page := pageOf(t, c, Path); !strings.Contains(page, "100 ms to 1 s") || !strings.Contains(page, `class="fault"`) || strings.Contains(page, "NaN") {
			t.Error(page)
		}
		pass(int(historyWindow/sampleEvery) + 1)
		if got = c.meter.traffic(time.Now(), 0); got.Failed != 0 || len(got.Slow) != 0 || len(c.meter.points) > 721 {
			t.Errorf("after an hour: %v failed, slow %v, %d points", got.Failed, got.Slow, len(c.meter.points))
		}
		pageOf(t, c, Path)
	})
}

func TestWaitsAndLeadersByDataCentre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		reads := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_reads_total"}, []string{"kind"})
		waited := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "vertebra_api_reads_waited_total"}, []string{"kind"})
		seconds := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "vertebra_api_request_seconds"})
		registry.MustRegister(reads, waited, seconds)
		reads.WithLabelValues("read").Add(50) // before the first sample
		waited.WithLabelValues("read").Add(50)
		c := consoleOf(statusOf(t, 2, 0))
		defer c.Watch(registry, "")()
		synctest.Wait()
		seconds.Observe(0.001) // without a request, the page shows no traffic
		reads.WithLabelValues("read").Add(1500)
		reads.WithLabelValues("search").Add(500)
		waited.WithLabelValues("search").Add(3)
		time.Sleep(sampleEvery)
		synctest.Wait()
		page := pageOf(t, c, Path)
		for _, want := range []string{
			"0.15 % of reads and searches waited for another data centre (3 of 2,000)", "<dc1>: 0 leaders", "<dc3>: 3 leaders",
		} {
			if !strings.Contains(page, want) {
				t.Errorf("the page lacks %q", want)
			}
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if strings.Contains(pageOf(t, c, Path), "waited for another") {
			t.Error("the page shows a share after a minute without reads")
		}
	})
}

func TestBackupsMovesAndSplits(t *testing.T) {
	s := statusOf(t, 2, 0)
	s.Backups = &placement.Backups{Last: s.At.Add(-372 * time.Minute), Restorable: s.At.Add(-4 * time.Second)}
	s.Moves = []placement.MoveStatus{{Step: placement.Step{Kind: placement.CatchUp},
		Move: placement.Move{Shard: 1, Add: s.Nodes[0].Server(), Remove: s.Nodes[1].Server(), Started: s.At.Add(-90 * time.Second)}}}
	s.Splits = []placement.SplitStatus{{Split: placement.Split{Shard: 2, New: 3}, Waits: "n1 is sorting"}}
	s.Merges = []placement.MergeStatus{{Merge: placement.Merge{Shard: 5, Into: 4}}}
	page := pageOf(t, consoleOf(s), Path)
	for _, want := range []string{"Shard 5 gives its slots to shard 4", "half of its slots to shard 3", "n1 is sorting", "6 h 12 min old", "<dd>4 s ago", "Shard 1: from <b>n2</b> to <b>n1</b>", "Now: catch up. Began 1 min 30 s ago", `<td class="m"`} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q", want)
		}
	}
}

func TestOnlyARealOutageIsCalledOne(t *testing.T) {
	s := statusOf(t, 2, 0)
	s.Shards[1].Leader = ""
	s.Problems = []placement.Problem{{Severity: placement.Outage, Text: "shard 1 has no leader", Shards: []placement.ShardID{1}}}
	if page := pageOf(t, consoleOf(s), Path); !strings.Contains(page, "Outage: 1 of 3") {
		t.Error("a shard without a leader is no outage")
	}
	s.Moves = []placement.MoveStatus{{Move: placement.Move{Shard: 1, Remove: s.Nodes[2].Server()}}}
	if page := pageOf(t, consoleOf(s), Path); !strings.Contains(page, "is electing a leader") || strings.Contains(page, "Outage") {
		t.Error("the election after a move is an outage")
	}
	page := pageOf(t, consoleOf(statusOf(t, 2, 2)), nodesPath+"n3")
	if !strings.Contains(page, "3 of its shards have stopped") || strings.Contains(page, "would stop accepting") {
		t.Error("the last node's page does not say that its shards have stopped")
	}
}

func TestResendingTwiceSendsOnce(t *testing.T) {
	resends := 0
	c := New(Config{Admin: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			return
		}
		if resends++; resends == 1 { // a colleague was quicker
			w.WriteHeader(http.StatusNotFound)
		}
	})})
	for range 2 {
		r := httptest.NewRequest("POST", lettersPath, strings.NewReader("request=11c46f5f-cdef-4865-94b2-0ee0edcc26da&id=1&id=2&id=3"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		c.ServeHTTP(w, r)
		page := pageOf(t, c, w.Header().Get("Location"))
		if !strings.Contains(page, "2 deliveries are on their way") || !strings.Contains(page, "1 letter had") || resends != 3 {
			t.Errorf("%d resends: %s", resends, page)
		}
	}
}

func TestAChangeHasAnEnd(t *testing.T) {
	s := statusOf(t, 2, 0)
	s.Settled = true
	move := placement.Intent{Verb: "move", Shard: 1, From: "n1"} // which still has its replica
	for _, c := range []struct {
		intent                     placement.Intent
		ago                        time.Duration
		seen, finished, superseded bool
	}{
		{move, time.Second, false, false, false},
		{move, time.Second, true, false, true},
		{move, time.Minute, false, false, true},
		{placement.Intent{Verb: "move", Shard: 1, To: "n1"}, time.Minute, false, true, false},
		{placement.Intent{Verb: "drain", Node: "n1"}, time.Second, false, false, false},
		{placement.Intent{Verb: "drain", Node: "n1"}, time.Minute, false, false, true},
	} {
		a := attempt{Intent: c.intent, At: s.At.Add(-c.ago), seenFinished: new(atomic.Bool)}
		a.seenFinished.Store(c.seen)
		if p := a.progressIn(httptest.NewRequest("GET", Path, nil), s); p.Finished != c.finished || p.Superseded != c.superseded {
			t.Errorf("%+v: %+v", c, p)
		}
	}
}

func TestChangeAppliesOnceAndOnlyToItsDryRun(t *testing.T) {
	s, changes := statusOf(t, 2, 0), 0
	var outlook placement.Forecast
	c := New(Config{
		Preview: func(placement.Intent) (placement.Forecast, error) { return outlook, nil },
		Admin: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost && r.Context().Err() == nil {
				changes++
			}
			_ = json.NewEncoder(w).Encode(s)
		}),
	})
	const path = changePath + "?verb=split&shard=1"
	form := func() string {
		fields := regexp.MustCompile(`name="request" value="(.*?)".*name="seen" value="(.*?)"`).FindStringSubmatch(pageOf(t, c, path))
		return "sure=1&request=" + fields[1] + "&seen=" + fields[2]
	}
	confirm := func(form string) int {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // as the second click of a double click does
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", path, strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		c.ServeHTTP(w, r)
		return w.Code
	}
	for name, change := range map[string]func(){
		"a new shard": func() { outlook.Split.New++ },
		"a warning":   func() { outlook.Warnings = []string{"dc1 would stop it"} },
		"a move":      func() { outlook.Moves = []placement.Move{{Shard: 1}} },
	} {
		changes = 0
		confirmed, outdated := form(), form()
		first := confirm(confirmed)
		change()
		got := []int{first, confirm(confirmed), confirm(outdated), changes}
		if want := []int{http.StatusSeeOther, http.StatusSeeOther, http.StatusConflict, 1}; !slices.Equal(got, want) {
			t.Errorf("%s: the statuses and the number of changes are %v, want %v", name, got, want)
		}
	}
}

func TestALetterThatFailsAgainIsReported(t *testing.T) {
	c := New(Config{Admin: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("from") == "second" {
			fmt.Fprint(w, `{"letters":[{"id":"1","reason":"delivering: cluster: none deliverable: no such mailbox"},{"id":"3"}]}`)
		}
	})})
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", lettersPath+"?from=second", strings.NewReader("id=1&id=2"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	c.ServeHTTP(w, r)
	page := pageOf(t, c, w.Header().Get("Location"))
	for _, want := range []string{"1 letter failed again.</b> <bdi>No such mailbox.", "The delivery is on its way", "data-every"} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in %s", want, page)
		}
	}
}

func TestOtherConsolesStayKnownWhenTheirNodesAreSilent(t *testing.T) {
	s := statusOf(t, 2, 0)
	for i := range s.Nodes {
		s.Nodes[i].Addresses.Peer = fmt.Sprintf("host%d:7000", i+1)
	}
	c, summaries := consoleOf(s), map[string]json.RawMessage{}
	for node, address := range map[string]string{"n1": "[::]:7071", "n2": "127.0.0.1:7072", "n3": "[::]:7073"} {
		summaries[node] = New(Config{Address: address}).Summary()
	}
	c.config.Summaries = func(context.Context) map[string]json.RawMessage { return summaries }
	for _, path := range []string{Path, Path, changePath} {
		const want = `consoles: <a href="http://host1:7071/console/">n1</a>, n2 (127.0.0.1:7072 on host2).<`
		if page := pageOf(t, c, path); !strings.Contains(page, want) {
			t.Errorf("%s: %s", path, page[strings.Index(page, "<footer"):])
		}
		clear(summaries)
	}
}
