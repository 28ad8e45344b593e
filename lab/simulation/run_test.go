package simulation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/lab/testenv"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; 0 is 1, and in a campaign one that follows from the time")
	seeds     = flag.Int("seeds", 2, "how many seeds TestFaults simulates")
	lasting   = flag.Duration("for", 0, "simulated time of a run's faults (default 1m, 2m with long tests, 20m in a campaign)")
	storms    = flag.Bool("storms", false, "faults follow each other without quiet times")
	quiet     = flag.Duration("calm", 0, "the longest time between two storms of faults; by default a seed draws 4, 10 or 15 minutes")
	splits    = flag.Bool("splits", false, "shards are split right before every third fault, and merged before as many")
	backsUp   = flag.Bool("backups", false, "the cluster takes backups, and others go on from moments of its archive and from single disks")
	planFile  = flag.String("plan", "", "a file with the plan to run, or to shrink, in place of a seed")
	out       = flag.String("out", "", "a folder for the plan, the log, the history and the result of a run; in a campaign of each that fails")
	traced    = flag.Bool("trace", false, "the log has every event of the bus, and the nodes' debug lines")
	judged    = flag.String("history", "", "a file with the history of a run, for TestJudgeHistory")

	pauses        = flag.Bool("pauses", false, "the machines are virtual, and are paused; a campaign has that in one seed of four")
	reverts       = flag.Bool("reverts", false, "machines are reverted and cloned; a campaign has that in one seed of four")
	archivesAudit = flag.Bool("audit", false, "audit entries move to a failing archive; a campaign has that in one seed of four")
)

// The files in a run's output directory.
const (
	planName    = "plan.json"
	logName     = "log"
	historyName = "history.json"
	resultName  = "result.json"
)

// result is the outcome of a run.
type result struct {
	// Simulated is the simulated time until the clients finished.
	Simulated time.Duration
	// Faults counts faults by kind, and Checked counts checked operations by workload.
	Faults, Checked map[string]int
	// Points counts how often each fault point was reached.
	Points   map[string]int
	Findings []finding
	// Starved means that the run had too little CPU time to finish, and so shows nothing.
	Starved bool
}

// Clients use every node while machines, disks, links and clocks fail. The responses must satisfy the services'
// guarantees. After the last fault all data must be available, and the replicas identical.
func TestFaults(t *testing.T) {
	var plans []plan
	if *planFile != "" {
		plans = append(plans, readJSON[plan](t, *planFile))
	}
	for i := 0; i < *seeds && *planFile == ""; i++ {
		lasts := cmp.Or(*lasting, testenv.Size(30*time.Second, 2*time.Minute))
		plans = append(plans, drawPlan(max(*firstSeed, 1)+uint64(i), lasts, *storms))
	}
	if *out != "" && len(plans) > 1 {
		t.Fatal("-out is for one run: add -seeds 1")
	}
	for _, p := range plans {
		t.Run(fmt.Sprint(p.Seed), func(t *testing.T) {
			var log io.Writer = io.Discard
			if *out != "" {
				writeJSON(t, filepath.Join(*out, planName), p)
				file, err := os.Create(filepath.Join(*out, logName))
				if err != nil {
					t.Fatal(err)
				}
				defer file.Close() // unbuffered, so it is complete after a panic
				log = file
			}
			r, history := simulate(t, p, log)
			if *out != "" {
				writeJSON(t, filepath.Join(*out, historyName), history)
				writeJSON(t, filepath.Join(*out, resultName), r)
			}
			t.Logf("%+v\n%v simulated; faults %v; checked %v; points %v", p.Shape, r.Simulated.Round(time.Second), r.Faults, r.Checked, r.Points)
			for _, f := range r.Findings {
				t.Error(f)
			}
		})
	}
}

// simulate runs a plan and checks the clients' histories.
func simulate(t *testing.T, p plan, log io.Writer) (r result, history map[string]workload) {
	history = newWorkloads()
	var ran *world
	inWorld(t, p, log, func(w *world) {
		ran = w
		var ready, working sync.WaitGroup
		for _, clients := range history {
			ready.Add(1)
			isReady := sync.OnceFunc(ready.Done)
			working.Go(func() {
				defer isReady()
				clients.work(w, isReady)
			})
		}
		stuck := time.AfterFunc(healedWithin, func() { w.fatalf("clients cannot begin in a cluster without faults") })
		ready.Wait()
		stuck.Stop()
		working.Go(w.inspect)
		working.Go(w.switchLeases)
		w.injectFaults()
		close(w.healed)
		working.Wait()
		r.Simulated = w.bus.Now()
		w.checkStores()
		if p.Shape.Backups {
			history["backups"].(*backups).runSuccessors(w)
		}
	})
	r.Faults, r.Points, r.Findings = ran.faultCounts, ran.points, ran.findings
	checked, found := checkHistories(history)
	r.Checked, r.Findings = checked, append(r.Findings, found...)
	if checked["records"] == 0 {
		r.Findings = append(r.Findings, finding{"void", "no operation was checked"})
	}
	if p.Shape.Backups && checked["backups"] == 0 {
		r.Findings = append(r.Findings, finding{"void", "no restore was checked"})
	}
	if p.Shape.AuditSpeedup != 0 && checked["archived accesses"] == 0 {
		r.Findings = append(r.Findings, finding{"void", "no archived access was checked"})
	}
	return r, history
}

// checkStores compares the replicas of all shards, and has each node compare its records, postings and search index.
func (w *world) checkStores() {
	w.sleep(15 * time.Second) // let the audit log drain, since a check needs an idle node
	ctx, cancel := context.WithTimeout(w.ctx, servedWithin)
	defer cancel()
	for i, m := range w.machines {
		m.mu.RLock()
		node, err := m.running(), errDown
		if node != nil {
			_, err = node.Check(ctx, cluster.CheckOptions{RecordChecks: api.Checks(), OnFinding: func(line string) { w.report("check", "%s: %s", m.name, line) }})
		}
		if i == 0 && err == nil {
			// Gossip may declare a node lost for a moment, long after the fault that made it suspect.
			for err = w.compareReplicas(ctx, node); err != nil && w.sleepUnless(10*time.Second, ctx.Done()); {
				err = w.compareReplicas(ctx, node)
			}
		}
		m.mu.RUnlock()
		if err != nil && !(errors.Is(err, base.ErrDamaged) && m.damaged.Load()) {
			w.report("not compared", "%s: %v", m.name, err)
		}
	}
}

// compareReplicas records a finding for each difference between replicas. It returns an error if it could not compare
// them all.
func (w *world) compareReplicas(ctx context.Context, node *cluster.Node) (missed error) {
	var last cluster.Comparison
	err := node.CompareReplicas(ctx, func(c cluster.Comparison) {
		if c.Shard != last.Shard {
			last.Differ = nil
		}
		for _, line := range c.Differ[min(len(last.Differ), len(c.Differ)):] {
			w.report("replicas differ", "%s", line)
		}
		last = c
		if c.Err != nil {
			missed = fmt.Errorf("shard %d: %w", c.Shard, c.Err)
		}
	})
	return errors.Join(err, missed)
}

// checkHistories checks the history of every workload.
func checkHistories(history map[string]workload) (checked map[string]int, found []finding) {
	checked = map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(history)) {
		var v verdict
		history[name].check(&v)
		checked[name], found = v.checked, append(found, v.findings...)
	}
	return checked, found
}

// readHistory reads a saved history.
func readHistory(t *testing.T, path string) map[string]workload {
	history, kept := newWorkloads(), readJSON[map[string]json.RawMessage](t, path)
	for name, clients := range history {
		if kept[name] == nil {
			delete(history, name)
		} else if err := json.Unmarshal(kept[name], clients); err != nil {
			t.Fatalf("%s: %s: %v", path, name, err)
		}
	}
	return history
}

// TestJudgeHistory applies the current checks to a saved history.
func TestJudgeHistory(t *testing.T) {
	if *judged == "" {
		t.Skip("name a file with -history")
	}
	checked, found := checkHistories(readHistory(t, *judged))
	t.Logf("checked %v", checked)
	for _, f := range found {
		t.Error(f)
	}
}

func readJSON[T any](t *testing.T, path string) (value T) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		err = decoder.Decode(&value)
	}
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return value
}

// listed matches the start of an object in an array. Inside a string the quote would be escaped.
var listed = regexp.MustCompile(`([,[])(\{"[A-Za-z]+":)`)

// writeJSON writes a file with one array element per line, creating its directory if necessary.
func writeJSON(t *testing.T, path string, value any) {
	t.Helper()
	text, err := json.Marshal(value)
	text = listed.ReplaceAll(text, []byte("$1\n$2"))
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, append(text, '\n'), 0o600)); err != nil {
		t.Fatal(err)
	}
}
