package system

import (
	"strings"
	"testing"
)

func TestTypingMistakesGetSuggestions(t *testing.T) {
	for line, want := range map[string]string{
		"serv":                     "\nDid you mean 'serve'?\n",
		"sevre --config node.yaml": "\nDid you mean 'serve'?\n",
		"clsuter status":           "\nDid you mean 'cluster'?\n",
		"cluster statsu --watch":   "\nDid you mean 'status'?\n",
		"xylophone":                "for \"vertebra\"\nSee",
		"cluster --loud":           "unknown flag: --loud",
		"load file --loud":         "unknown flag: --loud",
	} {
		p := newTestProgram()
		if status := p.Run(t.Context(), strings.Fields(line)); status != 2 || !strings.Contains(p.err.String(), want) {
			t.Errorf("%s: status %d: %s", line, status, p.err.String())
		}
	}
}

func TestVersionFlagIsTheCommand(t *testing.T) {
	flag, command := newTestProgram(), newTestProgram()
	command.Run(t.Context(), []string{"version"})
	if status := flag.Run(t.Context(), []string{"--version"}); status != 0 || flag.out.String() != command.out.String() {
		t.Errorf("status %d: %s%s", status, flag.out.String(), flag.err.String())
	}
}
