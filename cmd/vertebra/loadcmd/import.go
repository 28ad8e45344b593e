package loadcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"vertebra/api/framework/tabular"
	"vertebra/api/load"
	"vertebra/api/server/release"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/importer"
	"vertebra/cmd/vertebra/machine"
	"vertebra/cmd/vertebra/peoplefile"
)

// importSettings holds the settings of the import command.
type importSettings struct {
	To             string   `koanf:"to"`
	Work           string   `koanf:"work"`
	Shards         int      `koanf:"shards"`
	Replicas       int      `koanf:"replicas"`
	Memory         string   `koanf:"memory"`
	SkipSpaceCheck bool     `koanf:"skip-space-check"`
	KeyFile        string   `koanf:"encryption-key-file"`
	KeyCommand     string   `koanf:"encryption-key-command"`
	Dates          string   `koanf:"dates"`
	Encoding       string   `koanf:"encoding"`
	Columns        []string `koanf:"column"`
	TestNumbers    bool     `koanf:"test-numbers"`
}

// ImportCommand returns the import command.
func ImportCommand(p *cli.Program, services importer.Services) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import FILE|-... --to ARCHIVE",
		Short: "Build a new cluster's first backup from patient files, without a node",
		Long: `Build a backup that holds the patients in the files. This is faster than 'vertebra load'.
The formats and the rules are those of load, and possible duplicates are already flagged.

  vertebra import people.ndjson --to /mnt/first
  vertebra backup restore /mnt/first --data /var/lib/vertebra --node-id n1 --nodes n1=leeds,n2=london,n3=cardiff

To resume an interrupted import, run the same command again. An import from standard input or a
pipe cannot be resumed, and does not check the disk space first.

Exit status: 0 success, 1 error, 2 invalid usage, 3 the backup was written without some lines.`,
		Args: cobra.MinimumNArgs(1),
	}
	flags := cmd.Flags()
	flags.String("to", "", "archive for the backup: a directory or s3://BUCKET/PREFIX without other backups")
	flags.String("work", "", "directory for temporary files (default the archive; required for a bucket)")
	flags.Int("shards", 6, "number of data shards in the new cluster")
	flags.Int("replicas", 3, "number of voters per shard in the new cluster")
	flags.String("memory", "", "memory budget, such as 2GiB (default 90% of the cgroup limit or of the machine's memory)")
	flags.Bool("skip-space-check", false, "start even if the estimated disk space is not available")
	flags.String(cli.KeyFileFlag, "", cli.KeyFileUsage)
	flags.String(cli.KeyCommandFlag, "", cli.KeyCommandUsage)
	addFileFlags(cmd)
	cmd.RunE = cli.WithExitStatus(func(cmd *cobra.Command, paths []string) error {
		var s importSettings
		if _, err := cli.MergeSettings(flags, p.Environ, &s); err != nil {
			return cli.UsageError(err)
		}
		o, err := s.options(cmd.Context(), paths)
		if err != nil {
			return cli.UsageError(err)
		}
		o.Services = services
		return s.run(cmd.Context(), p, paths, o)
	})
	return cmd
}

func (s *importSettings) toBucket() bool { return strings.HasPrefix(s.To, "s3://") }

// options validates and completes the settings, and returns the options that do not depend on the files.
func (s *importSettings) options(ctx context.Context, paths []string) (o importer.Options, err error) {
	var f cli.SettingErrors
	s.To, err = objstore.Normalize(s.To)
	f.Check(err == nil, "to", "%v", err)
	f.Check(!s.toBucket() || s.Work != "", "work", "is required when the archive is a bucket")
	f.Check(s.Shards >= 1 && s.Shards <= 1023, "shards", "%d is not between 1 and 1023", s.Shards)
	f.Check(s.Replicas >= 1 && s.Replicas <= cli.MaxNodes, "replicas", "%d is not between 1 and %d", s.Replicas, cli.MaxNodes)
	f.Check(s.Dates == "" || slices.Contains(dateOrders, s.Dates), "dates", "%q is not %s", s.Dates, strings.Join(dateOrders, ", "))
	memory, err := machine.ParseMemory(s.Memory)
	f.Check(err == nil, "memory", "%v", err)
	if slices.Contains(paths[slices.Index(paths, "-")+1:], "-") {
		f = append(f, errors.New("standard input can be read only once"))
	}
	if err := errors.Join(f...); err != nil {
		return o, err
	}
	budget := machine.NewBudget(memory)
	if memory != 0 { // main has applied the default
		budget.LimitGarbage()
	}
	s.Work = cmp.Or(s.Work, s.To)
	o = importer.Options{Shards: s.Shards, Replicas: s.Replicas, Dir: s.Work, Memory: budget.Total}
	if o.Keys, err = (cli.KeySource{File: s.KeyFile, Command: s.KeyCommand}).Open(ctx); err == nil {
		o.Archive, err = archive.Open(s.To, o.Keys)
	}
	return o, err
}

func (s *importSettings) run(ctx context.Context, p *cli.Program, paths []string, o importer.Options) error {
	format := peoplefile.Options{
		Dates: tabular.DateOrder(s.Dates), Encoding: s.Encoding, Columns: s.Columns, TestNumbers: s.TestNumbers,
	}
	files, err := surveyFiles(ctx, paths, format)
	if err != nil {
		return err
	}
	if !files.hasStream {
		o.Identity, o.Patients = fmt.Sprintf("%q %q %d %#v", release.Current().Short(), s.To, len(paths), format), files.lines
	}
	var reports []*progress
	for _, path := range paths {
		input := fileInput(p, path, format)
		if files.isFile[path] {
			input.Path = path
		}
		o.Inputs = append(o.Inputs, input)
		if path == "-" {
			path = "standard input"
		}
		reports = append(reports, &progress{out: p.Stderr, name: path})
	}
	o.OnBad = func(input int, line load.BadLine) { reports[input].bad(line) }
	o.OnWarning = func(input int, line load.BadLine) { reports[input].warn(line) }
	o.OnNote = func(input int, note string) { fmt.Fprintf(p.Stderr, "%s: %s\n", reports[input].name, note) }
	o.OnProgress = ImportProgress(p.Stderr)
	o.Archive = o.Archive.WithRetryLog(func(err error) { fmt.Fprintf(p.Stderr, "%v; retrying\n", err) })
	o.OnStart = func(resumed bool) error {
		if resumed {
			fmt.Fprintln(p.Stderr, "resuming the unfinished import")
		}
		if resumed || files.hasStream || s.SkipSpaceCheck {
			return nil
		}
		return s.checkSpace(files)
	}
	started := time.Now()
	summary, err := importer.Run(ctx, o)
	if summary.Resumable && !errors.As(err, new(*cli.StatusError)) {
		return fmt.Errorf("the import stopped: %w; run the same command to resume", err)
	} else if err != nil {
		return err
	}
	fmt.Fprintf(p.Stdout, "imported %s from %d lines in %v, %d lines left out\nbackup %s has %d data shards and %s\n",
		countText(summary.People+summary.Others, 0, summary.Others), summary.Lines,
		time.Since(started).Round(time.Millisecond), summary.Bad,
		summary.Backup.ID, s.Shards, humanize.IBytes(uint64(summary.Backup.Bytes)))
	if summary.AccessesLeftOut > 0 {
		fmt.Fprintln(p.Stdout, accessesNote(summary.AccessesLeftOut))
	}
	if summary.Postponed > 0 {
		fmt.Fprintf(p.Stderr, "%d duplicate checks are left to the cluster, because too many people share a birth date\n",
			summary.Postponed)
	}
	if summary.Bad > 0 {
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d lines were left out", summary.Bad)}
	}
	return nil
}

// fileInput returns an input that opens a file, or standard input for "-", when its turn comes.
func fileInput(p *cli.Program, path string, format peoplefile.Options) importer.Input {
	var notes []string
	records := func(offset int64) iter.Seq2[load.Record, error] {
		return func(yield func(load.Record, error) bool) {
			file, err := OpenPeople(p, path, format)
			if err != nil {
				yield(load.Record{}, err)
				return
			}
			defer file.Close()
			for rec, err := range load.Scan(file.Reader, load.Options{Split: file.split, Prepare: file.prepare}, offset) {
				if !yield(rec, readError(file.Name, err)) {
					return
				}
			}
			notes = file.Notes()
		}
	}
	return importer.Input{Records: records, Notes: func() []string { return notes }}
}

// readError adds a file's name to an error from reading it. An unsuitable file is a usage error.
func readError(name string, err error) error {
	if kind, ok := errors.AsType[*peoplefile.KindError](err); ok {
		return cli.UsageError(fmt.Errorf("%s: %w", name, kind))
	} else if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// ImportProgress returns a function that prints a line at most every cli.ProgressEvery.
func ImportProgress(out io.Writer) func(importer.Progress) {
	var first importer.Progress // of the current step
	var began time.Time
	printed := time.Now()
	return func(p importer.Progress) {
		if p.Step != first.Step && p.File == "" {
			first, began = p, time.Now()
		}
		if time.Since(printed) < cli.ProgressEvery {
			return
		}
		printed = time.Now()
		if p.File != "" {
			fmt.Fprintf(out, "computing the checksum of %s, %d %%\n", p.File, 100*p.Done/p.Total)
			return
		}
		text := fmt.Sprintf("step %d of %d, %v", p.Step, importer.Verifying, p.Step)
		if p.Step == importer.Reading {
			text += fmt.Sprintf(", %d lines", p.Done)
		}
		if first.Done < p.Done && p.Done < p.Total {
			left := time.Duration(float64(time.Since(began)) * float64(p.Total-p.Done) / float64(p.Done-first.Done))
			text += fmt.Sprintf(", %d %%, %v left in this step", 100*p.Done/p.Total, left.Round(time.Second))
		}
		fmt.Fprintln(out, text)
	}
}
