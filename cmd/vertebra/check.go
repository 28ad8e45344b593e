package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// checker compares what the data directory of a node that is not running holds:
// records, postings and the search index. It changes nothing.
// Keys are nil for a directory in the clear.
type checker func(ctx context.Context, data string, keys *sealed.Keyring) (checkReport, error)

// checkReport is what a check saw.
type checkReport struct {
	Shards, Records, Postings, Documents int64
	// Findings are disagreements, one line each, without anything about a person.
	Findings []string
}

func checkCommand(p *program) *cobra.Command {
	var data string
	var restrictions bool
	var source keySource
	cmd := command("check --data DIR", "Check offline that records, postings and the search index of a stopped node agree", cobra.NoArgs, func(ctx context.Context, _ []string) error {
		keys, err := source.open(ctx)
		if err != nil {
			return misuse(err)
		}
		if restrictions {
			if err := listEndedRestrictions(ctx, p.stdout, data, keys); err != nil {
				return fmt.Errorf("check: %w", err)
			}
			return nil
		}
		report, err := p.check(ctx, data, keys)
		if err != nil {
			return fmt.Errorf("check: %w", err)
		}
		for _, finding := range report.Findings {
			fmt.Fprintln(p.stdout, finding)
		}
		fmt.Fprintf(p.stdout, "checked %d shards, %d records, %d postings, %d indexed documents: %d findings\n",
			report.Shards, report.Records, report.Postings, report.Documents, len(report.Findings))
		if len(report.Findings) > 0 { // with a status of their own, so that a script tells them from a check that failed
			return &statusError{exitFindings, fmt.Errorf("check: %d findings", len(report.Findings))}
		}
		return nil
	})
	cmd.Flags().StringVar(&data, "data", "", "data directory of a node that is not running")
	cmd.Flags().BoolVar(&restrictions, "ended-restrictions", false, "instead list by NHS number who was restricted once and is not now")
	source.flags(cmd.Flags())
	// An error only when the flag does not exist, which the line above rules out.
	_ = cmd.MarkFlagRequired("data")
	return cmd
}

// listEndedRestrictions prints a line for each person who was restricted once and is not now: the NHS number, since when, and
// whether a load said so. Only the operator can tell whether it was meant. The numbers go to out alone.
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
			end, ended, err := api.RestrictionEnded(view.History(rec.Key))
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
