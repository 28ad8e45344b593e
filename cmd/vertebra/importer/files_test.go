package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/load"
	"vertebra/cluster/backup/archive"
	"vertebra/cmd/vertebra/cmdtest"
)

// fileOptions returns the options for importing a text that is also in a file.
func fileOptions(t *testing.T, text []byte) (o Options, path string) {
	o, path = testOptions(t, nil, text), cmdtest.WriteFile(t, string(text))
	o.Inputs[0].Path = path
	return o, path
}

// interrupt runs an import until it reports progress in a step.
func interrupt(t *testing.T, o Options, step Step) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o.OnProgress = func(p Progress) {
		if p.Step == step {
			cancel()
		}
	}
	if _, err := Run(ctx, o); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want an interruption in step %d", err, step)
	}
}

// rewrite replaces a file's content, and moves its modification time by the given duration.
func rewrite(t *testing.T, path string, content []byte, later time.Duration) {
	info, err := os.Stat(path)
	check(t, err)
	check(t, os.WriteFile(path, content, 0o600))
	check(t, os.Chtimes(path, time.Time{}, info.ModTime().Add(later)))
}

func TestImportFailsIfFileChanges(t *testing.T) {
	text := randomLines(1, 20)
	longer, corrected := randomLines(1, 21), bytes.Replace(text, []byte("Ivo"), []byte("Ivy"), 1)
	for _, c := range []struct {
		step    Step
		content []byte
		advice  string
	}{
		{Reading, longer, "when the file is complete"},
		{Loading, longer, workDirName},
		{Loading, corrected, "of the archive"}, // only the last check reads a file whose size and time are the same
		{Verifying, longer, "of the archive"},
	} {
		o, path := fileOptions(t, text)
		o.OnProgress = func(p Progress) {
			if p.Step == c.step {
				rewrite(t, path, c.content, 0)
			}
		}
		summary, err := Run(t.Context(), o)
		if message := fmt.Sprint(err); !strings.Contains(message, path+" has changed") ||
			!strings.HasSuffix(message, c.advice) || summary.Resumable {
			t.Errorf("%v: got %+v, %v; want an error that ends with %q", c.step, summary, err, c.advice)
		}
		if _, err := o.Archive.Find(t.Context(), archive.Choice{}); err == nil {
			t.Errorf("%v: the import can be restored", c.step)
		}
	}
}

func TestResumeComparesContent(t *testing.T) {
	text := randomLines(1, 20)
	o, path := fileOptions(t, text)
	interrupt(t, o, Loading)
	rewrite(t, path, bytes.Replace(text, []byte("Ivo"), []byte("Ivy"), 1), 0)
	changed := o
	changed.OnProgress = func(Progress) { t.Error("the import of a changed file goes on") }
	if _, err := Run(t.Context(), changed); !errors.Is(err, errChanged) {
		t.Fatalf("got %v for a corrected file", err)
	}
	rewrite(t, path, text, time.Hour)
	o.Inputs[0].Records = nil // the lines must not be read again
	_, err := Run(t.Context(), o)
	check(t, err)
}

func TestResumeRepeatsReports(t *testing.T) {
	texts := [][]byte{randomLines(1, 150), randomLines(2, 30)}
	reports := func(interrupted Step) (all []string) {
		o := testOptions(t, nil, texts...)
		o.Inputs[1].Notes = func() []string { return []string{"ignored columns"} }
		o.OnNote = func(input int, note string) { all = append(all, fmt.Sprint("note ", input, note)) }
		o.OnBad = func(input int, line load.BadLine) { all = append(all, fmt.Sprint("bad ", input, line)) }
		o.OnWarning = func(input int, line load.BadLine) { all = append(all, fmt.Sprint("warning ", input, line)) }
		if interrupted != 0 {
			interrupt(t, o, interrupted)
			all = nil
		}
		_, err := Run(t.Context(), o)
		check(t, err)
		slices.Sort(all)
		return all
	}
	want := reports(0)
	if len(want) == 0 || !strings.HasPrefix(want[0], "bad") || !strings.HasPrefix(want[len(want)-1], "warning") {
		t.Fatalf("the input causes too few reports: %q", want)
	}
	for _, step := range []Step{Merging, Writing} {
		if got := reports(step); !slices.Equal(got, want) {
			t.Errorf("after an interruption in step %d, the last run reports %q, want %q", step, got, want)
		}
	}
}

func TestAbandonedImportIsExplained(t *testing.T) {
	o := testOptions(t, nil, randomLines(1, 20))
	interrupt(t, o, Verifying)
	clusters, err := o.Archive.Clusters(t.Context())
	check(t, err)
	folder := clusters[0].ID
	o.Shards++
	for _, remove := range []string{workDirName, folder} {
		if _, err := Run(t.Context(), o); !strings.Contains(fmt.Sprint(err), "the folder "+folder+" of the archive") {
			t.Fatalf("got %v, want the name of the folder to remove", err)
		}
		check(t, os.RemoveAll(filepath.Join(o.Dir, remove)))
	}
	_, err = Run(t.Context(), o)
	check(t, err)
}
