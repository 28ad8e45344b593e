package faults

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// TestShortRun runs clients against three real nodes while the nodes are killed and paused, or their shards are split
// or merged, and checks the clients' histories.
func TestShortRun(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		mix            string
		shards, writes int
		duration       time.Duration
	}{
		{"process", testenv.Size(2, 4), 0, testenv.Size(4*time.Second, 10*time.Second)},
		{"split", 1, 0, 8 * time.Second},
		{"merge", 4, 20, 4 * time.Second},
	} {
		t.Run(test.mix, func(t *testing.T) {
			if test.mix != "process" {
				testenv.RequireLong(t)
			}
			t.Parallel()
			c := Default(binary.Path(t))
			c.Mix, c.Shards, c.Writes, c.Duration = test.mix, test.shards, test.writes, test.duration
			c.Clients, c.Dir, c.Out = testenv.Size(2, 4), t.TempDir(), t.TempDir()
			c.MinimumLoad, c.MinimumOperations = 0, 100 // a busy machine may be slow, but must check as much
			r, err := Run(t.Context(), c)
			if err != nil {
				t.Fatal(err)
			}
			var table bytes.Buffer
			if err := WriteRow(&table, r); err != nil {
				t.Fatal(err)
			}
			t.Logf("\n%s", table.String())
			if r.Verdict != Passed {
				t.Errorf("%s after %d faults: %v", r.Verdict, len(r.Faults), r.Findings)
			}
			if left, err := os.ReadDir(c.Dir); err != nil || len(left) > 0 {
				t.Errorf("left behind: %v %v", left, err)
			}
		})
	}
}

// A restarted node serves its available shards, even if another shard has lost its only voter.
func TestANodeStartsBesideADeadShard(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	c := Default(binary.Path(t))
	c.Shards, c.Replicas = 2, 1
	l, err := newLab(t.Context(), c, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := l.close(); err != nil {
			t.Error(err)
		}
	}()
	clients := NewWorkload(l, c)
	if err := clients.CreateSubjects(t.Context()); err != nil {
		t.Fatal(err)
	}
	status, err := l.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leads := func(shard int) int {
		return slices.IndexFunc(l.Nodes, func(n *Node) bool { return n.ID == status.Shards[shard].Leader })
	}
	control, dead, again := leads(0), leads(1), leads(2)
	if control == dead || control == again || dead == again {
		t.Fatalf("the three shards are led by nodes %d, %d and %d", control, dead, again)
	}
	// NHS numbers are random, so all of the first patients may be in the shard that dies.
	survives := func(s *Subject) bool {
		slot := uint16(record.Subject(s.Number).Slot())
		return status.Shards[2].Low <= slot && slot <= status.Shards[2].High
	}
	for !slices.ContainsFunc(clients.subjects.list(), survives) {
		if err := clients.CreateSubjects(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	l.Nodes[dead].Kill()
	l.Nodes[again].Kill()
	if err := l.Nodes[again].Start(); err != nil {
		t.Fatal(err)
	}
	w := clients.NewWorker(again)
	defer w.Close()
	testenv.Eventually(t, "the restarted node answers a read", func() bool {
		return slices.ContainsFunc(clients.subjects.list(), func(s *Subject) bool {
			_, ok := w.read(t.Context(), s)
			return ok
		})
	})
}

// A full disk makes healing fail. The processes must still stop, or they would disturb the next measurement.
func TestCloseEndsEveryProcess(t *testing.T) {
	n, err := newNode(t.TempDir(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	n.Binary, n.arguments = "sleep", []string{"600"}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	l := &Lab{Dir: filepath.Join(n.Dir, "not there"), Nodes: []*Node{n}}
	if err := l.close(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("healed nothing: %v", err)
	}
	if n.responsive() {
		t.Error("the process goes on")
		n.Kill()
	}
}

// The output directory of a run with findings includes the nodes' logs.
func TestEvidenceIncludesLogs(t *testing.T) {
	n, err := newNode(t.TempDir(), "n1")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Release() }() // the ports were never used
	if err := os.WriteFile(n.logPath(), []byte("last words"), 0o600); err != nil {
		t.Fatal(err)
	}
	out := t.TempDir()
	l := NewWorkload(&Lab{Nodes: []*Node{n}}, Config{Out: out})
	if err := l.saveEvidence(n.Dir, &Result{Mix: "all", Nodes: 1, Findings: []Finding{{Kind: nodeCrashed, Subject: -1}}}); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(out, "all-1-nodes-seed-0", "n1.log")); err != nil || string(text) != "last words" {
		t.Errorf("%q, %v", text, err)
	}
}

// The seed determines the schedule, which covers the whole run.
func TestSeedDeterminesPlan(t *testing.T) {
	mix, err := MixOf("all")
	if err != nil {
		t.Fatal(err)
	}
	first, again, other := told(Plan(mix, time.Minute, 1)), told(Plan(mix, time.Minute, 1)), told(Plan(mix, time.Minute, 2))
	if !slices.Equal(first, again) || slices.Equal(first, other) {
		t.Errorf("\n%v\n%v\n%v", first, again, other)
	}
	for _, lane := range Plan(mix, time.Minute, 3) {
		var covered time.Duration
		for _, p := range lane {
			covered += p.after + p.hold
		}
		if covered < time.Minute {
			t.Errorf("a lane ends after %v", covered)
		}
	}
}

func told(lanes [2][]PlannedFault) (lines []string) {
	for _, lane := range lanes {
		for _, p := range lane {
			lines = append(lines, p.after.String()+" "+p.fault.String()+" "+p.hold.String())
		}
	}
	return lines
}

// Every mix listed in the help text exists.
func TestMixes(t *testing.T) {
	for _, name := range Mixes() {
		if _, err := MixOf(name); err != nil {
			t.Error(err)
		}
	}
	if _, err := MixOf("kil"); err == nil || !strings.Contains(err.Error(), `"kil"`) {
		t.Errorf("an unknown mix: %v", err)
	}
}

// Generated names are unique, and long enough for a wildcard.
func TestNamesDiffer(t *testing.T) {
	c, seen := NewNameGenerator(1), map[string]bool{}
	for range 50_000 {
		name := c.Name()
		if seen[name] || !nameMatches(name, withWildcard(name)) {
			t.Fatalf("%s: seen %v", name, seen[name])
		}
		seen[name] = true
	}
}
