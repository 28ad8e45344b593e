package loadcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/tabular"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/demographics"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/peoplefile"
)

// Settings holds the settings of the load command.
type Settings struct {
	GRPC     string `koanf:"grpc"`
	Resume   string `koanf:"resume"`
	Token    string `koanf:"token"`
	Batch    int    `koanf:"batch"`
	InFlight int    `koanf:"in-flight"`
	// If set, Certs is the certificate directory for connecting over TLS.
	Certs string `koanf:"certs"`
	// Application identifies the caller. Without Key, it is sent with the load scope in gateway headers, which only a
	// node with --access gateway trusts.
	Application string `koanf:"application"`
	// If set, Key is the private key file with which Application signs in at URL. KeyID is its kid.
	Key   string `koanf:"key"`
	KeyID string `koanf:"kid"`
	URL   string `koanf:"url"`
	// Dates, Encoding and Columns resolve ambiguities in the file; see peoplefile.Options.
	Dates    string   `koanf:"dates"`
	Encoding string   `koanf:"encoding"`
	Columns  []string `koanf:"column"`
	// TestNumbers assigns a test NHS number to each patient without one.
	TestNumbers bool `koanf:"test-numbers"`
	// DryRun reads the file without loading it.
	DryRun bool `koanf:"dry-run"`
	// Force is load.Options.Force.
	Force bool `koanf:"force"`
}

const defaultGRPC = "127.0.0.1:9090"

// LoadCommand returns the load command.
func LoadCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "load FILE|-",
		Short: "Load patients from a FHIR or CSV file into a running cluster",
		Long: `Load patients into a running cluster. The file may hold FHIR Patients as NDJSON, Bundles, arrays
or pretty-printed JSON, or a CSV or TSV table with a header. It may be gzip-compressed.

A record creates the patient with its NHS number, or changes the fields in which it differs from
the last record that stated them. A table's row states only the fields that it has columns for.
Invalid records, and those whose NHS number belongs to another person, are skipped and reported
by line. To preview how a file will be interpreted, and how many patients it would change:

  vertebra load people.csv --dry-run --grpc 127.0.0.1:9090

To resume an interrupted load, run the same command again. Progress is saved in FILE.resume, or
in the --resume file, until the load completes.

Exit status: 0 success, 1 error, 2 invalid usage, 3 some lines were skipped.`,
		Args: cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	flags.String("grpc", defaultGRPC, "gRPC address of a node, or several with commas to continue if one fails")
	flags.String("resume", "", "checkpoint file (default FILE.resume, or none for standard input)")
	flags.String("token", "", "bearer token; prefer VERTEBRA_TOKEN, which does not appear in process lists")
	flags.Bool("dry-run", false, "validate the file without loading it; with --grpc or credentials, also count the patients that would change")
	flags.Bool("force", false,
		"apply every field, even if it is unchanged or describes another person, to repair a wrong load")
	addFileFlags(cmd)
	flags.Int("batch", 256, "records per batch, up to 1000")
	flags.Int("in-flight", 8, "maximum unacknowledged batches, up to 64")
	flags.String("certs", "", "directory with clients-ca.pem, gateway.pem and gateway.key, for connecting over TLS")
	flags.String("application", "", "application to load as; needs --key unless the node runs with --access gateway")
	flags.String("key", "", "private key file of --application, used to obtain and renew tokens")
	flags.String("kid", "", adminapi.KidUsage)
	flags.String("url", adminapi.DefaultURL, adminapi.UrlUsage)
	cmd.RunE = cli.WithExitStatus(func(cmd *cobra.Command, args []string) error {
		var s Settings
		if _, err := cli.MergeSettings(flags, p.Environ, &s); err != nil {
			return cli.UsageError(err)
		}
		var f cli.SettingErrors
		for _, address := range cli.SplitList(s.GRPC) {
			err := cli.CheckAddress(address)
			f.Check(err == nil, "grpc", "%v", err)
			f.Check(err != nil || cli.IsLoopback(address) || s.Certs != "",
				"grpc", "%q is not loopback: use --certs to protect patient data with TLS", address)
		}
		f.Check(s.Application == "" || s.Token == "", "application", "cannot be used together with --token")
		f.Check(s.Key == "" || s.Application != "", "key", "needs --application")
		f.Check(s.Dates == "" || slices.Contains(dateOrders, s.Dates), "dates", "%q is not %s", s.Dates, strings.Join(dateOrders, ", "))
		f.Check(s.Batch >= 1 && s.Batch <= 1000, "batch", "%d is not between 1 and 1000", s.Batch)
		f.Check(s.InFlight >= 1 && s.InFlight <= 64, "in-flight", "%d is not between 1 and 64", s.InFlight)
		if err := errors.Join(f...); err != nil {
			return cli.UsageError(err)
		}
		namesNode := flags.Changed("grpc") || s.GRPC != defaultGRPC || s.caller() != nil
		if s.DryRun && !namesNode {
			s.GRPC = ""
		}
		return runLoad(cmd.Context(), p, args[0], s)
	})
	return cmd
}

// addFileFlags adds the flags that resolve ambiguities in a patient file.
func addFileFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.String("dates", "", "order of dates such as 3/4/1975 in a table: dmy, mdy or ymd (default inferred)")
	flags.StringArray("column", nil, "map a table column to a field, as 'COLUMN=surname', or ignore it with 'COLUMN='; repeatable")
	flags.String("encoding", "", "text encoding, such as windows-1252 (default UTF-8 or UTF-16)")
	flags.Bool("test-numbers", false, "assign test NHS numbers to patients without one, such as those from Synthea")
	addCompletions(cmd, "dates", dateOrders...)
	addCompletions(cmd, "encoding", "utf-8", "utf-16le", "windows-1252", "iso-8859-15", "macintosh")
}

// dateOrders are the values of --dates.
var dateOrders = []string{string(tabular.DayFirst), string(tabular.MonthFirst), string(tabular.YearFirst)}

// addCompletions registers shell completions for a flag.
func addCompletions(cmd *cobra.Command, flag string, values ...string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // there is no such flag
	}
}

// runLoad loads the file, or standard input for "-".
func runLoad(ctx context.Context, p *cli.Program, path string, s Settings) error {
	file, err := OpenPeople(p, path, peoplefile.Options{Dates: tabular.DateOrder(s.Dates), Encoding: s.Encoding, Columns: s.Columns, TestNumbers: s.TestNumbers})
	if err != nil {
		return err
	}
	defer file.Close()
	if s.DryRun {
		return dryRun(ctx, p, file, s)
	}
	if s.Resume == "" && path != "-" {
		s.Resume = path + ".resume"
	}
	summary, err := LoadPeople(ctx, p, file.Source, s)
	fmt.Fprintln(p.Stdout, SummaryLine(summary)+file.effectsText(summary))
	file.Note(p.Stderr)
	if code := status.Code(err); code == codes.PermissionDenied || code == codes.Unauthenticated && s.Key == "" {
		err = fmt.Errorf("%w (use --application for a node with --access gateway; otherwise use --application and --key, or a token, with the scope %s, "+
			"and %s for prescriptions)", err, access.LoadScope, load.HistoryScope)
	}
	switch {
	case errors.As(err, new(*peoplefile.KindError)):
		return file.usageError(err)
	case errors.Is(err, load.ErrOtherInput):
		return fmt.Errorf("%s was made for another file: remove it to load %s from the beginning", s.Resume, file.Name)
	case err != nil && s.Resume != "":
		return fmt.Errorf("stopped after line %d: %w; run the same command to resume", summary.Line, err)
	case err != nil:
		return fmt.Errorf("stopped after line %d: %w", summary.Line, err)
	case summary.Bad > 0:
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d lines were left out", summary.Bad)}
	}
	return nil
}

// LoadPeople loads patients into a node and shows the progress on standard error.
func LoadPeople(ctx context.Context, p *cli.Program, from Source, s Settings) (load.Summary, error) {
	var options []grpc.DialOption
	if s.Key != "" {
		signIn, err := adminapi.NewSignIn(s.Application, s.Key, s.KeyID, s.URL, s.Certs)
		if err != nil {
			return load.Summary{}, cli.UsageError(err)
		}
		options = append(options, adminapi.SignedStreams(signIn, access.TokenLife/2))
	}
	conn, met, err := s.Dial(options...)
	if err != nil {
		return load.Summary{}, err
	}
	defer conn.Close()
	ctx = metadata.NewOutgoingContext(ctx, s.caller())
	shown := newProgress(p.Stderr, from)
	defer shown.end()
	o := load.Options{
		Split:          from.split,
		Prepare:        from.prepare,
		Force:          s.Force,
		Preview:        s.DryRun,
		BatchLines:     s.Batch,
		InFlight:       s.InFlight,
		OnBad:          shown.bad,
		OnProgress:     shown.advance,
		PermanentError: met.permanentError,
		OnStreamError: func(err error) {
			if status.Code(err) != codes.DeadlineExceeded { // expected when signedStreams renews its token
				shown.connectionError(err)
			}
		},
	}
	if !s.DryRun {
		o.Checkpoint, o.OnWarning = s.Resume, shown.warn
	}
	return load.Run(ctx, vertebrav1.NewLocatorClient(conn), from.Reader, o)
}

// caller returns the gRPC metadata that identifies the loader.
func (s *Settings) caller() metadata.MD {
	switch {
	case s.Token != "":
		return metadata.Pairs("authorization", "Bearer "+s.Token)
	case s.Application != "":
		return metadata.Pairs("nhsd-access-mode", "application-restricted", "nhsd-application-id", s.Application,
			"nhsd-scopes", access.LoadScope+" "+load.HistoryScope)
	}
	return nil
}

// Source is the input of a load.
type Source struct {
	io.Reader
	Name string
	// Size is the file's size in bytes, or -1 if unknown.
	Size  int64
	split load.Splitter
	// prepare is load.Options.Prepare.
	prepare func([]byte) ([]byte, error)
	// If set, read returns the offset in the underlying file. It is needed for compressed or transcoded input.
	read func() int64
}

// openFile is an open patient file.
type openFile struct {
	*peoplefile.File
	Source
	Close func() error
}

// OpenPeople opens a patient file in any supported format, or standard input for "-".
func OpenPeople(p *cli.Program, path string, o peoplefile.Options) (*openFile, error) {
	f := &openFile{Source: Source{Name: "standard input", Size: -1}, Close: func() error { return nil }}
	raw, whole := &countingReader{from: p.Stdin}, io.ReaderAt(nil)
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		f.Name, f.Close, raw.from = path, file.Close, file
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			f.Size, whole = info.Size(), file
		} else if err == nil && info.IsDir() {
			_ = f.Close() // nothing was written
			return nil, f.usageError(errors.New("is a directory: name a file, or use vertebra dev --load for Synthea's output"))
		}
	}
	o.Rereadable = whole != nil
	var err error
	if f.File, err = peoplefile.Open(raw, o); err == nil && whole != nil {
		if err = f.CheckEncoding(io.NewSectionReader(whole, 0, f.Size)); err == nil {
			err = f.Survey(io.NewSectionReader(whole, 0, f.Size))
		}
	}
	if err != nil {
		_ = f.Close() // nothing was written
		return nil, f.usageError(err)
	}
	f.Reader, f.split, f.prepare = f.Text, f.Split, f.Prepare
	if f.Transformed {
		f.read = raw.count.Load
	}
	return f, nil
}

// Note prints warnings about the file, such as skipped content.
func (f *openFile) Note(out io.Writer) {
	for _, note := range f.Notes() {
		fmt.Fprintf(out, "%s: %s\n", f.Name, note)
	}
}

// effectsText returns the end of a summary: what the load does to the patients, and which fields the file states.
func (f *openFile) effectsText(s load.Summary) (text string) {
	if e := s.Effects; e != (load.Effects{}) {
		text = fmt.Sprintf("; %d new, %d changed, %d unchanged", e.Created, e.Changed, e.Unchanged)
	}
	switch {
	case f.Stated != nil:
		text += "; the file states only: " + strings.Join(f.Stated, ", ")
	case s.Loaded > s.Vaccinations+s.Others:
		text += "; the file states all fields"
	}
	return text
}

// UsageError returns the usage error for a file that cannot be loaded.
func (f *openFile) usageError(err error) error {
	if kind, ok := errors.AsType[*peoplefile.KindError](err); ok {
		err = kind // the position is irrelevant to an error about the whole file
	}
	return cli.UsageError(fmt.Errorf("%s: %w", f.Name, err))
}

// countingReader counts the bytes read.
type countingReader struct {
	from  io.Reader
	count atomic.Int64
}

// Read implements io.Reader.
func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	c.count.Add(int64(n))
	return n, err
}

// dryRun prints how the file would be interpreted and which patients would be skipped. If s.GRPC is set, it asks
// that node for the effect of each line.
func dryRun(ctx context.Context, p *cli.Program, file *openFile, s Settings) error {
	fmt.Fprintf(p.Stdout, "%s: %s\n", file.Name, file.Format)
	columns := tabwriter.NewWriter(p.Stdout, 0, 0, 2, ' ', 0)
	for _, column := range file.Columns {
		as := column.As
		if as == "" {
			as = "(not taken)"
		}
		fmt.Fprintf(columns, "  %s\t%s\n", column.Name, as)
	}
	if err := columns.Flush(); err != nil {
		return err
	}
	var summary load.Summary
	var err error
	if s.GRPC != "" {
		summary, err = LoadPeople(ctx, p, file.Source, s)
	} else {
		shown := newProgress(p.Stderr, file.Source)
		summary, err = load.Run(ctx, checkingLocator{}, file.Reader, load.Options{
			Split: file.split, Prepare: file.prepare, BatchLines: s.Batch, OnBad: shown.bad, OnProgress: shown.advance,
		})
		shown.end()
	}
	file.Note(p.Stderr)
	if errors.As(err, new(*peoplefile.KindError)) {
		return file.usageError(err)
	}
	if err != nil {
		return fmt.Errorf("after line %d: %w", summary.Line, err)
	}
	fmt.Fprintf(p.Stdout, "would load %s and leave out %d%s; nothing was loaded\n",
		countText(summary.Loaded, summary.Vaccinations, summary.Others), summary.Bad, file.effectsText(summary))
	if s.GRPC == "" {
		fmt.Fprintln(p.Stdout, "no node was asked: add --grpc to count the new, changed and unchanged patients")
	}
	if summary.Bad > 0 {
		return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("%d would be left out", summary.Bad)}
	}
	return nil
}

// checkingLocator is a LocatorClient that validates patients as a node would, and discards them. It accepts other
// resource types unchecked.
type checkingLocator struct{ vertebrav1.LocatorClient }

// Stream implements vertebrav1.LocatorClient.
func (checkingLocator) Stream(ctx context.Context, _ ...grpc.CallOption) (vertebrav1.Locator_StreamClient, error) {
	return &checkingStream{ctx: ctx, asked: make(chan *vertebrav1.StreamRequest)}, nil
}

type checkingStream struct {
	grpc.ClientStream
	ctx   context.Context
	asked chan *vertebrav1.StreamRequest
}

// Send implements vertebrav1.Locator_StreamClient.
func (s *checkingStream) Send(request *vertebrav1.StreamRequest) error {
	select {
	case s.asked <- request:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}

// Recv implements vertebrav1.Locator_StreamClient.
func (s *checkingStream) Recv() (*vertebrav1.StreamResponse, error) {
	select {
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	case request := <-s.asked:
		response := &vertebrav1.StreamResponse{Id: request.Id}
		for _, o := range request.Operations {
			response.Results = append(response.Results, checkPerson(o.GetPutPerson().GetJson()))
		}
		return response, nil
	}
}

func checkPerson(text []byte) *vertebrav1.Result {
	switch gjson.GetBytes(text, "resourceType").String() {
	case "Bundle", "DocumentReference", "Immunization", load.PrescriptionHistory, load.AccessHistory:
		return &vertebrav1.Result{}
	}
	var issue *fhir.Issue
	if _, err := demographics.ParseSeedAt(text, time.Now()); errors.As(err, &issue) {
		return &vertebrav1.Result{Result: &vertebrav1.Result_Error{Error: &vertebrav1.Error{Code: int32(codes.InvalidArgument), Outcome: fhir.OutcomeJSON(issue)}}}
	}
	return &vertebrav1.Result{}
}
