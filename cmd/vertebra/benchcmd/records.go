package benchcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"vertebra/bench"
	"vertebra/bench/call"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/loadcmd"
)

// recordSettings holds the settings of bench records.
type recordSettings struct {
	benchSettings
	Load bool
}

func (p *benchProgram) benchRecordsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "records",
		Short: "Benchmark searching, reading and uploading pointers and summaries on a sandbox",
		Long: `Benchmark searching, reading and uploading pointers and summaries on a sandbox.

The node must run 'vertebra dev' and hold the patients given by --patients and --seed. With
--load, the command first loads three pointers per patient and a 50 kB summary for one patient
in ten. Each client sends its next request as soon as it receives a response. Every response is
checked.

Exit status: 0 success, 1 error, 2 invalid usage, 3 incorrect responses.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	addTargetFlags(flags, 10, 2)
	flags.Bool("load", false, "load pointers and summaries first")
	flags.Lookup("load").Annotations = map[string][]string{cli.CommandLineOnly: nil} // VERTEBRA_LOAD is a file name for dev
	cmd.RunE = cli.WithExitStatus(func(cmd *cobra.Command, _ []string) error {
		var s recordSettings
		if _, err := cli.MergeSettings(flags, p.Environ, &s.benchSettings); err != nil {
			return &cli.StatusError{Status: cli.ExitUsage, Err: err}
		}
		s.Load, _ = flags.GetBool("load")
		if _, err := s.validate(); err != nil {
			return &cli.StatusError{Status: cli.ExitUsage, Err: err}
		}
		ctx := cmd.Context()
		var err error
		if s.Token, err = prepareSandbox(ctx, s.HTTP); err != nil {
			return err
		}
		if s.Load {
			if err := p.loadRecords(ctx, s); err != nil {
				return err
			}
		}
		return p.measure(ctx, bench.RecordWorkloads(), s.benchSettings)
	})
	return cmd
}

// recordPermission lets the sandbox application read every pointer type that the benchmark loads.
const recordPermission = `{"seed":{"nrlPermissions":[{"appId":"sandbox","odsCode":"A83008","pointerTypes":` +
	`["http://snomed.info/sct|736253002","http://snomed.info/sct|1382601000000107","http://snomed.info/sct|736373009"]}]}}`

// prepareSandbox grants recordPermission and returns a healthcare worker's token.
func prepareSandbox(ctx context.Context, address string) (token string, err error) {
	c := call.NewClient(http.Header{"Content-Type": {"application/json"}}, 0)
	defer c.Close()
	var resp call.Response
	for _, ask := range [][2]string{{"seed", recordPermission}, {"token", `{"persona":"healthcare-worker"}`}} {
		resp, err = c.Send(ctx, address, call.Request{Method: http.MethodPost, Path: "/sandbox/v1/" + ask[0], Body: []byte(ask[1])})
		if err == nil && resp.Status >= 300 {
			err = fmt.Errorf("%s is not a sandbox: /sandbox/v1/%s returned %d %s", address, ask[0], resp.Status, http.StatusText(resp.Status))
		}
		if err != nil {
			return "", err
		}
	}
	var given struct {
		AccessToken string `json:"access_token"`
	}
	err = json.Unmarshal(resp.Body, &given)
	return given.AccessToken, err
}

// loadRecords loads the pointers and then the summaries, and prints the rate of each load.
func (p *benchProgram) loadRecords(ctx context.Context, s recordSettings) error {
	records := bench.NewRecords(s.Seed)
	for _, kind := range []struct {
		name   string
		append func(dst []byte, i int) ([]byte, error)
	}{
		{"pointers", records.AppendPointers},
		{"summaries", func(dst []byte, i int) ([]byte, error) {
			if !records.HasSummary(i) {
				return dst, nil
			}
			return records.AppendSummary(dst, i), nil
		}},
	} {
		input, out := io.Pipe()
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = out.CloseWithError(loadcmd.WriteRecords(ctx, out, s.Patients, kind.append)) // the loader reports the error
		}()
		summary, err := loadcmd.LoadPeople(ctx, p.Program, loadcmd.Source{Reader: input, Name: kind.name, Size: -1}, loadcmd.Settings{GRPC: s.GRPC, Batch: 256, InFlight: 8})
		_ = input.Close()
		<-done
		fmt.Fprintf(p.Stdout, "%s: %s\n", kind.name, loadcmd.SummaryLine(summary))
		if err != nil {
			return fmt.Errorf("%s: stopped after line %d: %w", kind.name, summary.Line, err)
		}
	}
	return nil
}
