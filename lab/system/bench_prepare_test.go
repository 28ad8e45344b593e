package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/client"
	"vertebra/bench"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/lab/testenv"
)

// benchNode is a node with TLS, and the command lines that prepare and measure it.
type benchNode struct {
	*secureNode
	dir, prepare, run string
}

func startBenchNode(t *testing.T, access string) *benchNode {
	n := &benchNode{secureNode: newSecureNode(t, "n1"), dir: t.TempDir()}
	n.command(t, 0, "", "certs dev --prescribers --nodes n1 --out DIR/certs")
	serveProcess(t, builtBinary(t), n.secureNode, "--certs", filepath.Join(n.dir, "certs"), "--access", access)
	n.awaitReady(t)
	target := " --profile DIR/profile.json --certs DIR/certs --http " + n.http
	n.prepare = "bench prepare --admin " + n.admin + target
	n.run = "bench run --clients 2 --warm-up 0s --turns 1 --measure 100ms" + target
	return n
}

// command runs a command line in which DIR is the test's directory, and checks its status and output.
func (n *benchNode) command(t *testing.T, status int, output, line string) {
	t.Helper()
	p := newTestProgram()
	got := p.Run(t.Context(), strings.Fields(strings.ReplaceAll(line, "DIR", n.dir)))
	if text := p.out.String() + p.err.String(); got != status || !strings.Contains(text, output) {
		t.Fatalf("%s: status %d, want %d with %q:\n%s", line, got, status, output, text)
	} else if strings.Contains(text, "trial prescription") && !strings.Contains(output, "--prescriber") {
		t.Errorf("%s:\n%s", line, text)
	}
}

// loadOthers stores unrelated patients under the NHS numbers of some of the benchmark's.
func (n *benchNode) loadOthers(t *testing.T, indexes ...int) {
	t.Helper()
	var lines []byte
	for _, i := range indexes {
		lines = append(people.New(9).Adult(people.New(1).Isolated().Number(i)).AppendLine(lines), '\n')
	}
	if err := os.WriteFile(filepath.Join(n.dir, "others.ndjson"), lines, 0o600); err != nil {
		t.Fatal(err)
	}
	n.command(t, 0, "", "load DIR/others.ndjson --force --application loader --certs DIR/certs --grpc "+n.grpc)
}

// recordsOf describes everything that a node behind a gateway holds under the NHS numbers of some patients.
func (n *benchNode) recordsOf(t *testing.T, indexes ...int) (records string) {
	t.Helper()
	secure, err := certs.Client(filepath.Join(n.dir, "certs"), certs.Gateway)
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.New(t.Context(), client.Config{
		Endpoints: []string{"https://" + n.http}, TLS: secure,
		Credentials: client.Credentials{Header: bench.Target{}.BehindGateway().Header},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, i := range indexes {
		path := fmt.Sprintf("/patient-record/FHIR/R4/Patient/%s/$everything", string(people.New(1).Isolated().Number(i)))
		resp, err := c.Do(t.Context(), client.Request{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		records += gjson.GetBytes(resp.Body, "entry.#.resource.[resourceType,meta.versionId]").Raw
	}
	return records
}

func TestBenchOnAStrictNode(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	n := startBenchNode(t, "strict")
	n.command(t, cli.ExitUsage, "no such file", n.prepare+" --remove")
	n.command(t, 0, "prepared 40 patients", n.prepare+" --people 40 --skip-vaccinations")
	n.command(t, cli.ExitUsage, "needs vaccinations", n.run+" --workload care")
	n.command(t, cli.ExitUsage, "prepared with 1", n.run+" --seed 2")
	n.command(t, cli.ExitUsage, "only 40", n.run+" --people 41")
	n.command(t, 0, "prepared 80 patients", n.prepare+" --people 80 --skip-vaccinations=false")
	for _, mix := range bench.Mixes() {
		n.command(t, 0, " 0 failed", n.run+" --generators 2 --generator 1 --workload "+mix.Name)
	}
	// A short mix may miss an operation, so these cover each caller and protocol.
	for _, workload := range []string{
		"booking-make", "death-register", "quality-list", "mailbox-look", "summary-upload", "pointer-search",
		"mailbox-list", "event-delay", "event-collect", "pointer-create", "prescription-nominated",
		"pointer-supersede", "pointer-inventory",
		"reads --client grpc", "compare-and-set --client unary", "bulk --client stream --batch 4",
	} {
		n.command(t, 0, " 0 failed", n.run+" --measure 1ns --workload "+workload)
	}
	for range 2 {
		n.command(t, 0, "removed", n.prepare+" --remove")
	}
	n.command(t, cli.ExitFailed, "has not been removed", n.run)
}

func TestBenchCoversImportedPatients(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	n := startBenchNode(t, "gateway")
	n.command(t, 0, "", "access permission bench A83008 --flag allow-all-pointer-types --force --admin "+n.admin)
	n.command(t, 0, "prepared 20 patients", n.prepare+" --people 20 --imported 600")
	n.command(t, cli.ExitFailed, bench.ErrPatientsNotLoaded.Error(), n.run)
	n.command(t, 0, "", "generate --benchmark --patients 600 --out DIR/people.ndjson")
	n.command(t, 0, "", "load DIR/people.ndjson --application loader --certs DIR/certs --grpc "+n.grpc)
	for _, workload := range []string{
		"demographics", "everything", "pointer-search", "summary-get", "vaccination-search", "prescription-track",
	} {
		n.command(t, 0, " 600 patients", n.run+" --uniform --workload "+workload)
	}
}

func TestBenchLeavesOtherRecordsAlone(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	n := startBenchNode(t, "gateway")
	n.command(t, 0, "", "access permission bench A83008 --flag allow-all-pointer-types --force --admin "+n.admin)
	// These patients would get a summary, a prescription and every kind of write.
	n.loadOthers(t, 0, 1, 2, 3)
	before := n.recordsOf(t, 0, 1, 2, 3)
	n.command(t, 0, "skipped 4 ", n.prepare+" --people 32")
	for _, workload := range []string{"events", "prescriptions", "summary-upload", "care"} {
		n.command(t, 0, " 0 failed", n.run+" --workload "+workload)
	}
	if after := n.recordsOf(t, 0, 1, 2, 3); after != before {
		t.Errorf("other patients had %s, and now have %s", before, after)
	}
	for _, kind := range []string{"DocumentReference", "Bundle", "Immunization", "MedicationRequest"} {
		if own := n.recordsOf(t, 20, 22); !strings.Contains(own, kind) {
			t.Errorf("the benchmark's patients have no %s: %s", kind, own)
		}
	}

	// After the preparation, an operator replaces the remaining patients that would get a summary upload.
	n.loadOthers(t, 11, 21)
	before = n.recordsOf(t, 11, 21)
	n.command(t, cli.ExitFindings, "not a benchmark patient", n.run+" --workload summary-upload")
	n.command(t, 0, "skipped 6 ", n.prepare)
	if after := n.recordsOf(t, 11, 21); after != before {
		t.Errorf("replaced patients had %s, and now have %s", before, after)
	}
}
