package directorycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"vertebra/api/framework/directory"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// Command returns the directory command.
func Command(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	cmd := cli.Group("directory", "Load organisations and register their systems", loadCommand(o), systemCommand(o))
	o.Flags(cmd.PersistentFlags())
	return cmd
}

const loadHelp = `Load the CSV files of the Organisation Data Service (ODS), in any order.

A file's name says what it holds: epraccur, etr, ets, edispensary, eccg, succ or succarc. Use --as for
another name, or for - (standard input). Each row creates or replaces one organisation, and organisations
that the file does not list are kept. Bad rows are reported and left out, and the exit status is then 3.
It is safe to load a file again.

A file named postcodes gives the positions from which the Directory of Services searches. Each row has a
postcode district or sector, a latitude and a longitude, such as LS1 6,53.80,-1.55. A header such as
postcode,longitude,latitude sets another order; a file whose header is not understood is rejected.`

// loader is the command "directory load".
type loader struct {
	*adminapi.Operator
	as, encoding string
	// leftOut counts the bad rows of all files.
	leftOut int
}

func loadCommand(o *adminapi.Operator) *cobra.Command {
	l := &loader{Operator: o}
	cmd := cli.Command("load FILE...", "Load the public ODS files of organisations", cobra.MinimumNArgs(1), l.run)
	cmd.Long = loadHelp
	cmd.Flags().StringVar(&l.as, "as", "", "kind of file, such as epraccur (default from each file's name)")
	cmd.Flags().StringVar(&l.encoding, "encoding", "", "windows-1252, for files that are not in UTF-8 or UTF-16")
	return cmd
}

func (l *loader) run(ctx context.Context, paths []string) (err error) {
	if l.encoding != "" && !strings.EqualFold(l.encoding, "windows-1252") {
		return cli.UsageError(errors.New("--encoding must be windows-1252; UTF-8 and UTF-16 are detected"))
	}
	formats := make([]directory.Format, len(paths))
	for i, path := range paths {
		name := cmp.Or(l.as, filepath.Base(path))
		if formats[i], err = directory.FormatOf(name); err != nil {
			return cli.UsageError(fmt.Errorf("%s: %w; set it with --as", name, err))
		}
	}
	client, err := l.Dial(adminapi.ServicesPrefix)
	if err != nil {
		return err
	}
	defer client.Close()
	for i, path := range paths {
		if err := l.load(ctx, client, path, formats[i]); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if l.leftOut > 0 {
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d rows were left out", l.leftOut)}
	}
	return nil
}

// load checks a whole file, and then sends it in batches.
func (l *loader) load(ctx context.Context, client *adminapi.Client, path string, format directory.Format) error {
	in, err := open(path, l.Stdin)
	if err != nil {
		return err
	}
	defer in.close()
	skipped := 0
	file, err := checkFile(in, format, l.encoding != "", func(line int64, reason string) {
		skipped++
		l.leftOut++
		fmt.Fprintf(l.Stderr, "%s:%d: left out: %s\n", path, line, reason)
	})
	if err != nil {
		return err
	}
	bar := newBar(l.Stderr, path, len(file.kept))
	changed, unchanged := 0, 0
	err = file.batches(func(batch []directory.Row) error {
		var result directory.LoadResult
		if err := client.Call(ctx, http.MethodPost, "directory/organisations", batch, &result); err != nil {
			return err
		}
		changed, unchanged = changed+result.Changed, unchanged+result.Unchanged
		_ = bar.Add(len(batch)) // errors of the display do not matter
		return nil
	})
	if err != nil {
		_ = bar.Clear()
		return fmt.Errorf("stopped after %d of %d rows; it is safe to load the file again: %w",
			changed+unchanged, len(file.kept), err)
	}
	_, err = fmt.Fprintf(l.Stdout, "%s: %d changed, %d unchanged, %d left out\n", path, changed, unchanged, skipped)
	return err
}

// newBar returns a progress bar, which is drawn only on a terminal.
func newBar(out io.Writer, name string, total int) *progressbar.ProgressBar {
	if file, ok := out.(*os.File); !ok || !term.IsTerminal(int(file.Fd())) {
		out = io.Discard
	}
	return progressbar.NewOptions(total, progressbar.OptionSetWriter(out), progressbar.OptionSetDescription(name),
		progressbar.OptionShowCount(), progressbar.OptionSetWidth(24), progressbar.OptionThrottle(200*time.Millisecond),
		progressbar.OptionClearOnFinish())
}
