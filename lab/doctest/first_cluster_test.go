package doctest

import (
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The default ports of a node. The manual's second and third nodes use the next two after each.
const (
	defaultHTTPPort   = 8080
	defaultGRPCPort   = 9090
	defaultAdminPort  = 7070
	defaultPeerPort   = 7080
	defaultGossipPort = 7946
)

// movePorts reserves three consecutive ports in place of each default port and the two after it. It returns what
// replaces them in the manual's commands, and the new address of each default port.
func movePorts(t *testing.T, defaults ...int) (*strings.Replacer, map[int]string) {
	t.Helper()
	var pairs []string
	moved := map[int]string{}
	for _, first := range defaults {
		addresses := freeAddresses(t, 3)
		moved[first] = addresses[0]
		for k, address := range addresses {
			_, port, err := net.SplitHostPort(address)
			if err != nil {
				t.Fatal(err)
			}
			old := strconv.Itoa(first + k)
			pairs = append(pairs, ":"+old, ":"+port, "$(("+old, "$(("+port)
		}
	}
	return strings.NewReplacer(pairs...), moved
}

// followClusterTasks starts the tutorial's cluster with the command that it prints, and runs its tasks.
func followClusterTasks(t *testing.T, tasks string) {
	command := regexp.MustCompile(`\$ vertebra (dev .*)`).FindStringSubmatch(tasks)
	if command == nil {
		t.Fatal("the tutorial does not start its cluster")
	}
	addresses, moved := movePorts(t, defaultHTTPPort, defaultGRPCPort, defaultAdminPort)
	arguments := append(strings.Fields(command[1]), "--patients", "10")
	sandbox := startDev(t, moved[defaultHTTPPort], moved[defaultGRPCPort], moved[defaultAdminPort], arguments...)
	setup := sectionExamples(t, "tutorial.md", "Setting up")
	runInShell(t, addresses, sandbox.admin, slices.Concat(setup, shellExamples(tasks)))
}

// followTrial runs the runbook's trial on one machine, which starts and stops its own nodes.
func followTrial(t *testing.T) {
	addresses, moved := movePorts(t,
		defaultHTTPPort, defaultGRPCPort, defaultAdminPort, defaultPeerPort, defaultGossipPort)
	runInShell(t, addresses, moved[defaultAdminPort], sectionExamples(t, "deploy/RUNBOOK.md", "A trial on one machine"))
}
