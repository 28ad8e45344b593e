package loadcmd

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/importer"
	"vertebra/cmd/vertebra/peoplefile"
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
		cmd := ImportCommand(p)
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

func TestSurveyEstimatesLines(t *testing.T) {
	const patients = 4000
	var plain, compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, gzip.HuffmanOnly)
	if err := WritePeople(t.Context(), io.MultiWriter(&plain, w), cli.SyntheticPatients(1), patients); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	for _, content := range []string{plain.String(), compressed.String()} {
		s, err := surveyFiles(t.Context(), []string{cmdtest.WriteFile(t, content)}, peoplefile.Options{})
		if err != nil || s.lines < patients*0.85 || s.lines > patients*1.15 {
			t.Errorf("a file of %d bytes: %d lines, %v; want about %d", len(content), s.lines, err, patients)
		}
	}
}

func TestImportChecksSpace(t *testing.T) {
	s := importSettings{To: filepath.Join(t.TempDir(), "new"), Work: t.TempDir()}
	if err := s.checkSpace(survey{lines: 1}); err != nil {
		t.Error(err)
	}
	if err := s.checkSpace(survey{lines: 1 << 50}); err == nil || !strings.Contains(err.Error(), "needs about") {
		t.Errorf("got %v, want an error about disk space", err)
	}
}

func TestImportProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		show := ImportProgress(&out)
		for done := int64(30); done <= 60; done += 10 { // resumed at 30 %
			show(importer.Progress{Step: importer.Matching, Done: done, Total: 100})
			time.Sleep(cli.ProgressEvery / 2)
		}
		if want := "step 5 of 7, finding duplicates, 50 %, 25s left in this step\n"; out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	})
}
