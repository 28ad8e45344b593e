package system

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"vertebra/bench/matches"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/cli"
	"vertebra/lab/testenv"
)

// On a node loaded as documented, the care workload gets correct responses before and after deaths are registered.
// Batch traces and death registrations match nearly all patients, and never a wrong one.
func TestBenchOfCareAndMatching(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	dir := t.TempDir()
	node := startProcess(t, builtBinary(t), "serve", "--node-id", "n1", "--dc", "leeds", "--access", "gateway", "--shards", "2",
		"--data", filepath.Join(dir, "data"), "--bootstrap-expect", "1", "--peer", "127.0.0.1:0", "--gossip", "127.0.0.1:0")
	run := func(args ...string) string {
		t.Helper()
		p := newTestProgram()
		p.People = cli.SyntheticPatients
		if status := p.Run(t.Context(), args); status != 0 {
			t.Fatalf("%v: status %d: %s%s", args, status, p.out.String(), p.err.String())
		}
		return p.out.String()
	}
	file := filepath.Join(dir, "people.ndjson")
	run("generate", "--patients", "500", "--vaccinations", "10", "--out", file)
	run("load", file, "--grpc", node.grpc, "--application", "loader")
	recall := []string{"bench", "recall", "--http", node.http, "--patients", "500", "--recalls", "20"}
	if report := run(append(recall, "--writes", "50", "--seconds", "1")...); strings.Count(report, " 0 differ from the scan") != 3 {
		t.Error(report)
	}
	if p := newTestProgram(); p.Run(t.Context(), append(recall, "--writes", "0", "--vaccinations", "100")) != cli.ExitFindings { // the node lacks most of them
		t.Error(p.out.String(), p.err.String())
	}
	care := []string{"bench", "run", "--workload", "care", "--http", node.http, "--grpc", node.grpc, "--admin", node.admin,
		"--people", "500", "--clients", "2", "--warm-up", "0s", "--turns", "1", "--measure", "2s"}
	run(care...)

	report := run("bench", "matching", "--http", node.http, "--grpc", node.grpc, "--admin", node.admin, "--patients", "500", "--registrations", "100", "--rows", "500")
	traces := regexp.MustCompile(`500 rows, (\d+) found, 0 wrongly`).FindAllStringSubmatch(report, -1)
	for _, trace := range traces {
		if found, _ := strconv.Atoi(trace[1]); found < 400 {
			t.Error(trace[0])
		}
	}
	numbered := regexp.MustCompile(`(?m)^(no mistake|day and month swapped|an old address|.*(name|spouse), own number) .* back office +0 .* 1 cancelled`)
	swapped := regexp.MustCompile(`(?m)swapped number .* 0 matched, 0 wrongly, 0 identical, back office +[12] \(100`)
	if len(traces) != 2 || len(numbered.FindAllString(report, -1)) != 6 || len(swapped.FindAllString(report, -1)) != 6 ||
		!strings.Contains(report, "marked dead: 0 of 100 ") || !strings.Contains(report, "all details equal a living person's: 1\n") {
		t.Error(report)
	}
	run(care...)
	run(append(care, "--workload", "patient-create", "--measure", "100ms")...)
	run(append(care, "--workload", "trace-unseen", "--measure", "100ms")...)
}

// At national density, few people without a record receive another person's NHS number.
func TestAbsentPeopleAreRarelyMatched(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	node := startProcess(t, builtBinary(t), "serve", "--node-id", "n1", "--dc", "leeds", "--access", "gateway", "--shards", "2",
		"--data", t.TempDir(), "--bootstrap-expect", "1", "--peer", "127.0.0.1:0", "--gossip", "127.0.0.1:0")
	const rows = 2000
	target := matches.Node{HTTP: node.http, GRPC: node.grpc, Admin: node.admin, Generator: people.New(1)}
	err := matches.Accuracy(t.Context(), target, rows, func(r matches.AccuracyResult) {
		maxWrong, minRight := rows/100, 0
		switch r.Group {
		case "absent, general":
			maxWrong = rows / 500
		case "present, as recorded":
			maxWrong, minRight = 0, rows*97/100
		}
		if r.Wrong > maxWrong || r.Right < minRight {
			t.Error(r)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}
