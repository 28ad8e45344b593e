package system

import (
	"regexp"
	"strings"
	"testing"
)

func TestHelpGroupsCommandsWithTheCommonOnesFirst(t *testing.T) {
	for arguments, first := range map[string]string{"--help": `dev .*\n  serve `, "bench --help": `run `} {
		p := newTestProgram()
		if status := p.Run(t.Context(), strings.Fields(arguments)); status != 0 {
			t.Fatalf("%s: status %d", arguments, status)
		}
		help := p.out.String()
		if !regexp.MustCompile(`\[command\]\n\n.*:\n  ` + first).MatchString(help) {
			t.Errorf("%s does not begin with %s:\n%s", arguments, first, help)
		}
		if strings.Contains(help, "Available Commands") || strings.Contains(help, "Additional Commands") {
			t.Errorf("%s has a command outside its sections:\n%s", arguments, help)
		}
	}
}
