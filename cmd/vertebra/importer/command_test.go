package importer_test

import (
	"os"
	"strings"
	"testing"

	"vertebra/api"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/loadcmd"
)

func TestImportCommand(t *testing.T) {
	const patient = `{"resourceType":"Patient","id":"9990000018"}` + "\n"
	valid, used := cmdtest.WriteFile(t, patient), t.TempDir()
	for _, c := range []struct {
		args   []string
		stdin  string
		status int
		want   string
	}{
		{[]string{valid, valid, "--to", used}, "", 0, "imported 1 people from 2 lines"},
		{[]string{valid, "--to", used}, "", cli.ExitFailed, "import into an empty directory"},
		{[]string{"-"}, patient + "{\n", cli.ExitFindings, "standard input:2: left out: not JSON"},
		{[]string{"-"}, patient + `{"resourceType":"Immunization"}`, cli.ExitFindings, "Immunization is not a patient"},
		{[]string{"-"}, `{"resourceType":"Bundle","type":"collection","entry":[{"resource":` + patient + `}]}`, 0, "1 people"},
		{[]string{"-"}, `{"resourceType":"Patient","id":"9990000018","gender":"x"}`, cli.ExitFailed, "no backup was written"},
		{[]string{"-", "--test-numbers"}, `{"resourceType":"Patient","id":"a"}`, 0, "imported 1 people"},
		{[]string{"-", "-"}, "", cli.ExitUsage, "only once"},
		{[]string{valid, used}, "", cli.ExitUsage, "is a directory"},
		{[]string{valid, valid + "x"}, "", cli.ExitFailed, "no such file"},
		{[]string{cmdtest.WriteFile(t, `<?xml version="1.0"?><Patient/>`)}, "", cli.ExitUsage, "XML"},
		{[]string{valid, "--to", ""}, "", cli.ExitUsage, "no folder or bucket"},
		{[]string{valid, "--shards", "0"}, "", cli.ExitUsage, "between 1 and 1023"},
	} {
		var out cmdtest.LockedBuffer
		p := &cli.Program{Stdout: &out, Stderr: &out, Stdin: strings.NewReader(c.stdin)}
		cmd := loadcmd.ImportCommand(p, api.Offline{})
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		status := p.Execute(t.Context(), cmd, append([]string{"--to", t.TempDir(), "--shards", "1"}, c.args...))
		if status != c.status || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: status %d, output %q; want %d and %q", c.args, status, out.String(), c.status, c.want)
		}
	}
	if entries, err := os.ReadDir(used); err != nil || len(entries) != 1 {
		t.Errorf("the archive has %v, %v; want one cluster and no work files", entries, err)
	}
}
