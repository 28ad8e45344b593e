package loadcmd

import (
	"bytes"
	"compress/gzip"
	"io"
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
