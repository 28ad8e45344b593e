package servecmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"vertebra/api/framework/access"
	"vertebra/api/server/sandbox"
	"vertebra/bench/history"
	"vertebra/bench/people"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/loadcmd"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/peoplefile"
)

// DevShards is small because more raft groups mean smaller batches. One or two shards suit a couple of cores.
const DevShards = 2

// devVoters is the sandbox's replication factor, the same as in production. With more nodes than this, some requests
// are forwarded.
const devVoters = 3

// DevCommand returns the dev command.
func DevCommand(p *node.Runner) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a sandbox: a complete system in one process, with synthetic patients",
		Args:  cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.Int("nodes", 1, "nodes to run in this process")
	flags.String("data", "", "data directory (default a temporary directory, removed at exit)")
	flags.Int("patients", 1000, "number of synthetic patients to load")
	flags.Uint64("seed", 1, "random seed for the synthetic patients")
	flags.Int("years", 0, cli.YearsUsage)
	flags.Bool("import", false, "import the synthetic patients of a new sandbox: faster for many, but without audit entries")
	flags.String("load", "", "patient file or Synthea folder to load; patients without an NHS number get a test number")
	flags.Bool("limits", false, "apply rate limits and quotas, as in production")
	flags.String("wan", "", "simulated network between data centres: uk, wide, or a file name")
	flags.StringSlice("public-url", nil, "base URL that clients use when the node is behind a proxy; repeatable")
	flags.Int("shards", DevShards, "number of data shards at the first start")
	addNodeFlags(flags, node.AccessSandbox)
	cmd.RunE = cli.WithExitStatus(func(cmd *cobra.Command, _ []string) (err error) {
		s, err := NodeSettings(p, flags, true)
		if err != nil {
			return err
		}
		log := nodeLogger(p, &s)
		s.BootstrapExpect, s.Replicas = s.Nodes, min(s.Nodes, devVoters)
		if s.Data == "" {
			if s.Data, err = os.MkdirTemp("", "vertebra-dev-"); err != nil {
				return fmt.Errorf("temporary data: %w", err)
			}
			s.TemporaryData = true
			defer func(dir string) { err = errors.Join(err, os.RemoveAll(dir)) }(s.Data)
		}
		f, err := NewFleet(p, s, log)
		if err != nil {
			return err
		}
		if s.Import {
			if err := importSynthetic(cmd.Context(), &p.Program, f.Nodes[0].settings); err != nil {
				return node.IgnoreIfCancelled(cmd.Context(), fmt.Errorf("synthetic patients: %w", err))
			}
		}
		return f.run(cmd.Context(), s)
	})
	return cmd
}

// nodeOf returns the settings of sandbox node k, counting from 0, which listens on the configured ports plus k. If
// there are several nodes, each uses a subdirectory of the data directory.
func nodeOf(s node.Settings, k int) (node.Settings, error) {
	s.NodeID, s.DataCentre = fmt.Sprintf("n%d", k+1), fmt.Sprintf("dc%d", k+1)
	s.Peer, s.Gossip = "127.0.0.1:0", "127.0.0.1:0"
	if s.Nodes > 1 {
		s.Data = filepath.Join(s.Data, s.NodeID)
	}
	for _, address := range []*string{&s.HTTP, &s.GRPC, &s.Admin} {
		host, text, err := net.SplitHostPort(*address)
		if err != nil {
			return s, err
		}
		if port, _ := strconv.Atoi(text); port != 0 {
			*address = net.JoinHostPort(host, strconv.Itoa(port+k))
		}
	}
	return s, nil
}

// historyWriter writes all or part of a population's history.
type historyWriter = func(history.Population, context.Context, io.Writer) error

// fillSandbox loads the sandbox's patients through the node's gRPC port, as any other client would.
func fillSandbox(ctx context.Context, p *node.Runner, s node.Settings, running *node.Running, part historyWriter) error {
	if s.Patients == 0 && s.Load == "" {
		return nil
	}
	into := loadcmd.Settings{GRPC: running.GRPCAddress, Batch: 256, InFlight: 8}
	if s.Access == node.AccessStrict {
		// In strict mode the load uses a private token. It has no expiry, because a sandbox's clock can be moved.
		token, err := access.NewToken(rand.Reader)
		if err != nil {
			return err
		}
		filler := access.Caller{Mode: access.Application, Application: "sandbox-filler", Scopes: []string{access.LoadScope}}
		into.Token = token
		if err := running.Tokens.PutToken(ctx, access.TokenID(token), filler); err != nil {
			return err
		}
	}
	if s.Patients > 0 {
		if _, err := os.Stat(filepath.Join(s.Data, syntheticMarkerFile)); err != nil && s.Access == node.AccessSandbox {
			if err := postSeed(ctx, running.HTTPAddress, fixturesSeed); err != nil {
				return fmt.Errorf("example mailboxes and permissions: %w", err)
			}
		}
		if err := adoptImported(ctx, p, s, into); err != nil {
			return err
		}
		if err := LoadSynthetic(ctx, p, s, into, part); err != nil {
			return fmt.Errorf("synthetic patients: %w", err)
		}
	}
	if s.Load == "" {
		return nil
	}
	if info, err := os.Stat(s.Load); err == nil && info.IsDir() {
		if err := postSeed(ctx, running.HTTPAddress, loadcmd.FolderSeed); err != nil {
			return fmt.Errorf("--load: register mailboxes: %w", err)
		}
		if err := loadcmd.LoadFolder(ctx, &p.Program, s.Load, running.HTTPAddress, into); err != nil {
			return fmt.Errorf("--load %s: %w", s.Load, err)
		}
		return nil
	}
	file, err := loadcmd.OpenPeople(&p.Program, s.Load, peoplefile.Options{TestNumbers: true})
	if err != nil {
		return fmt.Errorf("--load: %w", err)
	}
	defer file.Close()
	defer file.Note(p.Stderr)
	return fill(ctx, p, file.Source, into, p.Stderr)
}

// fixturesSeed gives a new sandbox the mailboxes, systems and permissions that the examples use.
const fixturesSeed = `{"seed":{"mailboxes":"fixtures","directory":"fixtures","systems":"fixtures",` +
	`"services":"fixtures","measures":"fixtures"}}`

// postSeed sends a seed to the sandbox at address.
func postSeed(ctx context.Context, address, seed string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+sandbox.Prefix+"seed", strings.NewReader(seed))
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return err
}

// syntheticMarkerFile records the count and seed of the synthetic patients in a persistent sandbox, so that a restart does not
// overwrite later changes to them.
const syntheticMarkerFile = "made-up"

// LoadSynthetic generates and loads the synthetic patients that have not been loaded before.
func LoadSynthetic(ctx context.Context, p *node.Runner, s node.Settings, into loadcmd.Settings, part historyWriter) error {
	var had int
	var of uint64
	note := filepath.Join(s.Data, syntheticMarkerFile)
	if text, err := os.ReadFile(note); err == nil {
		if _, err := fmt.Sscan(string(text), &had, &of); err != nil || of != s.Seed {
			had = 0
		}
	}
	if had >= s.Patients {
		return nil
	}
	people, stop := generate(syntheticLines(ctx, &p.Program, s, had, part))
	report := io.Discard // the banner has the number of patients
	if s.LevelVar != nil && s.LevelVar.Level() <= slog.LevelInfo {
		report = p.Stderr
	}
	err := fill(ctx, p, loadcmd.Source{Reader: people, Name: "synthetic patients", Size: -1}, into, report)
	stop()
	if err != nil || s.TemporaryData {
		return err
	}
	return os.WriteFile(note, fmt.Appendln(nil, s.Patients, s.Seed), 0o600)
}

// syntheticLines returns a function that writes the synthetic patients from the given one on. If they have a history,
// it writes them with part.
func syntheticLines(ctx context.Context, p *cli.Program, s node.Settings, from int, part historyWriter) func(io.Writer) error {
	return func(w io.Writer) error {
		if s.Years == 0 {
			all := p.People(s.Seed)
			return loadcmd.WritePeople(ctx, w, func(i int, line []byte) []byte { return all(from+i, line) }, s.Patients-from)
		}
		return part(history.Population{
			Generator: history.New(people.New(s.Seed)), First: from, End: s.Patients, Span: history.Years(s.Years, history.Today()),
		}, ctx, w)
	}
}

// generate returns the lines that write writes. stop ends the generator and waits for it.
func generate(write func(io.Writer) error) (_ io.Reader, stop func()) {
	people, out := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = out.CloseWithError(write(out))
	}()
	return people, func() {
		_ = people.Close()
		<-done
	}
}

// fill loads patients, and writes a summary to report.
func fill(ctx context.Context, p *node.Runner, from loadcmd.Source, into loadcmd.Settings, report io.Writer) error {
	summary, err := loadcmd.LoadPeople(ctx, &p.Program, from, into)
	if err != nil {
		return fmt.Errorf("%s: stopped after line %d: %w", from.Name, summary.Line, err)
	}
	fmt.Fprintf(report, "%s: %s\n", from.Name, loadcmd.SummaryLine(summary))
	return nil
}
