package system

import (
	"strings"
	"testing"

	"vertebra/cmd/vertebra/cli"
)

// Invalid flags are reported by name before any process starts.
func TestBenchFaultsUsageErrors(t *testing.T) {
	for _, test := range []struct{ arguments, flag string }{
		{"faults --nodes 0", "--nodes"},
		{"faults --for 1ms", "--for"},
		{"faults --runs 0", "--runs"},
		{"faults --clients 0", "--clients"},
		{"faults --replicas 0", "--replicas"},
		{"faults --min-load -1", "--min-load"},
		{"faults --binary no-such-file", "--binary"},
		{"faults --mix everything", "--mix"},
		{"failover --nodes 2", "--nodes"},
		{"failover --replicas 2", "--replicas"},
		{"failover --times 0", "--times"},
		{"failover --how politely", "--how"},
	} {
		p := newTestProgram()
		status := p.Run(t.Context(), append([]string{"bench"}, strings.Fields(test.arguments)...))
		if status != cli.ExitUsage || !strings.Contains(p.err.String(), test.flag+": ") {
			t.Errorf("%s: status %d: %s", test.arguments, status, p.err.String())
		}
	}
}
