package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/services/demographics"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// CheckCommand returns the check command.
func CheckCommand(p *cli.Program, check node.Checker) *cobra.Command {
	var data string
	var restrictions bool
	var source cli.KeySource
	cmd := cli.Command("check --data DIR", "Check a stopped node's records and indexes for consistency", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		keys, err := source.Open(ctx)
		if err != nil {
			return cli.UsageError(err)
		}
		if restrictions {
			if err := listEndedRestrictions(ctx, p.Stdout, data, keys); err != nil {
				return fmt.Errorf("check: %w", err)
			}
			return nil
		}
		report, err := check(ctx, data, keys)
		if err != nil {
			return fmt.Errorf("check: %w", err)
		}
		for _, finding := range report.Findings {
			fmt.Fprintln(p.Stdout, finding)
		}
		fmt.Fprintf(p.Stdout, "checked %d shards, %d records, %d postings, %d indexed documents: %d findings\n",
			report.Shards, report.Records, report.Postings, report.Documents, len(report.Findings))
		if len(report.Findings) > 0 { // a separate exit status distinguishes findings from a failure to check
			return &cli.StatusError{Status: cli.ExitFindings, Err: fmt.Errorf("check: %d findings", len(report.Findings))}
		}
		return nil
	})
	cmd.Flags().StringVar(&data, "data", "", "data directory of a node that is not running")
	cmd.Flags().BoolVar(&restrictions, "ended-restrictions", false, "instead of checking, list the NHS numbers of patients whose restriction has ended")
	source.Flags(cmd.Flags())
	// This fails only for an undefined flag.
	_ = cmd.MarkFlagRequired("data")
	return cmd
}

// listEndedRestrictions prints a line for each patient whose restriction has ended: the NHS number, the date, and
// whether a load lifted it explicitly. Only the operator can decide whether that was intended. NHS numbers are written
// only to out.
func listEndedRestrictions(ctx context.Context, out io.Writer, data string, keys *sealed.Keyring) error {
	listed := 0
	err := cluster.ReadReplicas(data, keys, func(view *storage.View, shard *storage.Shard) error {
		low, high := shard.Slots()
		for rec, err := range view.Records(record.Demographics, low, high) {
			if err != nil || ctx.Err() != nil {
				return cmp.Or(err, ctx.Err())
			}
			if rec.Version == 1 {
				continue
			}
			end, ended, err := demographics.RestrictionEnded(view.History(rec.Key))
			if err != nil {
				return err
			}
			if !ended {
				continue
			}
			how := "a load said unrestricted"
			if end.Silent {
				how = "a load said nothing"
			}
			listed++
			if _, err := fmt.Fprintf(out, "%s  %s  %s\n", string(rec.Key.Subject), end.At.Format(time.DateOnly), how); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		_, err = fmt.Fprintf(out, "%d restrictions ended\n", listed)
	}
	return err
}
