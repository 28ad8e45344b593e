package deploy

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// step is a command of the runbook, with the lines of output that the page shows for it.
type step struct {
	command string
	output  []string
}

var (
	codeBlock = regexp.MustCompile("(?s)```(sh|console)\n(.*?)```")
	// varying matches the words of a line that change from run to run: those with a digit.
	varying = regexp.MustCompile(`\S*[0-9]\S*`)
	// serveCommand matches a command that starts a node.
	serveCommand = regexp.MustCompile(`^vertebra serve --config (n[0-9])\.yaml &$`)
)

// runbookBlocks returns the code blocks of a section of the runbook that have commands. It fails unless there are as many
// as the test expects, so that no new block goes unrehearsed.
func runbookBlocks(t *testing.T, heading string, count int) (blocks [][]step) {
	page, err := os.ReadFile(repository + "/docs/deploy/RUNBOOK.md")
	check(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range codeBlock.FindAllStringSubmatch(section, -1) {
		var steps []step
		for line := range strings.Lines(strings.ReplaceAll(block[2], "\\\n", "")) {
			line = strings.TrimSpace(line)
			if command, ok := strings.CutPrefix(line, "$ "); ok || block[1] == "sh" {
				steps = append(steps, step{command: command})
			} else if len(steps) > 0 && line != "" {
				last := &steps[len(steps)-1]
				last.output = append(last.output, line)
			}
		}
		if len(steps) > 0 {
			blocks = append(blocks, steps)
		}
	}
	if len(blocks) != count {
		t.Fatalf("the section %q has %d blocks of commands, not %d", heading, len(blocks), count)
	}
	return blocks
}

// lacks returns an error if the output has no line like one that the page shows. The page shortens wide lines.
func (s step) lacks(output string) error {
	shape := func(line string) string { return strings.Join(strings.Fields(varying.ReplaceAllString(line, "")), " ") }
	var shapes []string
	for line := range strings.Lines(output) {
		shapes = append(shapes, shape(line))
	}
	for _, line := range s.output {
		if !slices.ContainsFunc(shapes, func(got string) bool { return strings.HasPrefix(got, shape(line)) }) {
			return fmt.Errorf("the runbook shows\n%s\nbut %s printed\n%s", line, s.command, output)
		}
	}
	return nil
}

// machines are the hosts of the nodes n1, n2 and n3, one in each data centre. They share a working directory, which
// has the files that the runbook's examples name.
type machines struct {
	t       *testing.T
	network *network
	dir     string
	ips     map[string]string
	nodes   map[string]*process
}

// newMachines creates the hosts, and writes each node's settings from node.yaml as the runbook says.
func newMachines(t *testing.T, program string) *machines {
	m := &machines{t: t, network: newNetwork(t), dir: t.TempDir(), ips: map[string]string{}, nodes: map[string]*process{}}
	useNetworkDNS(t)
	check(t, os.Symlink(program, m.dir+"/vertebra"))
	t.Setenv("PATH", m.dir+string(filepath.ListSeparator)+os.Getenv("PATH"))
	for _, variable := range os.Environ() { // commands would take these for settings
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "VERTEBRA_") {
			check(t, os.Unsetenv(name)) // the test has its own process
		}
	}
	example, err := os.ReadFile(repository + "/docs/deploy/node.yaml")
	check(t, err)
	own, shared, _ := strings.Cut(string(example), "\njoin:")
	for dc, centre := range dataCentres {
		id := fmt.Sprint("n", dc+1)
		m.ips[id] = m.network.addHost(dc)
		m.network.names.Store(id+".vertebra.example.", net.ParseIP(m.ips[id]))
		settings := strings.NewReplacer("n1", id, "leeds", centre).Replace(own) + "\njoin:" +
			strings.NewReplacer("/var/lib/vertebra", "data/"+id, "/etc/vertebra/certs", "certs").Replace(shared) +
			"memory: 512MiB\nelection-timeout: 2s\n" // the nodes share a busy machine
		check(t, os.WriteFile(m.dir+"/"+id+".yaml", []byte(settings), 0o600))
	}
	return m
}

// shell returns the arguments that run a command line on a node's host.
func (m *machines) shell(host, line string) []string {
	return []string{"ip", "netns", "exec", m.ips[host], "sh", "-c", "cd " + m.dir + " && " + line}
}

// try runs a command line on a node's host, and returns all of its output.
func (m *machines) try(ctx context.Context, host, line string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	args := m.shell(host, line)
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return string(out), err
}

// must runs a command line that must succeed, on the host of n1.
func (m *machines) must(line string) string {
	m.t.Helper()
	out, err := m.try(m.t.Context(), "n1", line)
	check(m.t, err)
	return out
}

// serve starts a node on its host.
func (m *machines) serve(id string) {
	m.nodes[id] = start(m.t, id, m.shell(id, "exec vertebra serve --config "+id+".yaml")...)
}

// follow runs a block of the runbook, and returns the output of its last command. Nodes start on their own hosts, and
// other commands run on that of n1. Only the status is repeated, until it shows what the page does.
func (m *machines) follow(block []step) (output string) {
	m.t.Helper()
	for _, s := range block {
		m.t.Log("$", s.command)
		if node := serveCommand.FindStringSubmatch(s.command); node != nil {
			m.serve(node[1])
		} else if s.command == "vertebra cluster status" {
			eventually(m.t, "the status is that of the runbook", func() error {
				output, _ = m.try(m.t.Context(), "n1", s.command) // it fails unless the cluster is healthy
				return s.lacks(output)
			})
		} else {
			output = m.must(s.command)
			check(m.t, s.lacks(output))
		}
	}
	return output
}
