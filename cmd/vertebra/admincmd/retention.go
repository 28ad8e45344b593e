package admincmd

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// RetentionCommand returns the retention command.
func RetentionCommand(p *cli.Program) *cobra.Command {
	r := &retention{Operator: &adminapi.Operator{Program: p}}
	set := cli.Command("set SETTING --years N --yes", "Delete one kind of record some years after each patient's death",
		cobra.ExactArgs(1), r.set)
	set.Long = `Delete one kind of record some years after each patient's death.

The period also applies to patients who have already died. The first deletions follow an hour later, and
cannot be undone. "vertebra retention show" lists the settings and their bounds.

The setting "audit" is the period of the audit log instead. It counts from each entry, and never ends before
the --audit-retention of any node, or the one with which the entry was stored.`
	set.Flags().IntVar(&r.years, "years", 0, "whole years after the death")
	set.Flags().Var((*cli.Period)(&r.period), "period", "for audit, instead of --years: a period such as 3000d")
	set.MarkFlagsMutuallyExclusive("years", "period")
	set.Flags().BoolVar(&r.yes, "yes", false, "confirm that records may be deleted")
	hold := cli.Command("hold REFERENCE --reason TEXT", "Place a legal hold; reads the NHS number from standard input",
		cobra.ExactArgs(1), r.changeHold("holds"))
	release := cli.Command("release REFERENCE --reason TEXT",
		"Release a legal hold; reads the NHS number from standard input",
		cobra.ExactArgs(1), r.changeHold("holds/release"))
	for _, cmd := range []*cobra.Command{hold, release} {
		cmd.Flags().StringVar(&r.reason, "reason", "", "why, for the audit log")
	}
	group := cli.Group("retention", "Show and set how long records are kept, and place legal holds",
		cli.Command("show", "Print the retention schedule", cobra.NoArgs, r.show), set,
		cli.Command("clear SETTING", "Return one kind of record to its default period", cobra.ExactArgs(1),
			func(ctx context.Context, args []string) error { return r.setYears(ctx, args[0], 0) }),
		hold, release, cli.Command("holds", "List the legal holds", cobra.NoArgs, r.listHolds))
	for _, cmd := range group.Commands() {
		r.Flags(cmd.Flags())
	}
	return group
}

// retention holds the flags of the retention commands.
type retention struct {
	*adminapi.Operator
	years  int
	period time.Duration
	yes    bool
	reason string
}

// legalHold is a hold in a response.
type legalHold struct {
	Reference, Reason string
	Placed            time.Time
}

// heldNumber is an NHS number with its holds.
type heldNumber struct {
	NHSNumber string
	Holds     []legalHold
	Unknown   bool
}

// auditPeriod is the cluster's period for audit entries, with the settings of which it is the longest.
type auditPeriod struct {
	Period, Set time.Duration
	Nodes       map[string]time.Duration
}

// String returns the period, followed by the settings if they differ.
func (a auditPeriod) String() string {
	if a.Period == 0 {
		return "each node's --audit-retention"
	}
	var shorter []string
	if a.Set != 0 && a.Set != a.Period {
		shorter = append(shorter, "the set period of "+cli.FormatPeriod(a.Set))
	}
	for _, node := range slices.Sorted(maps.Keys(a.Nodes)) {
		if a.Nodes[node] != a.Period {
			shorter = append(shorter, fmt.Sprintf("%s on %s", cli.FormatPeriod(a.Nodes[node]), node))
		}
	}
	if len(shorter) == 0 {
		return cli.FormatPeriod(a.Period)
	}
	return cli.FormatPeriod(a.Period) + ", which overrides " + strings.Join(shorter, ", ")
}

func (r *retention) show(ctx context.Context, _ []string) error {
	var schedule struct {
		Kinds []struct {
			Records, Default, Setting string
			MinYears, MaxYears, Years int
		}
		LastPass time.Time
		Audit    auditPeriod
	}
	if err := r.Call(ctx, http.MethodGet, "retention", nil, &schedule); err != nil {
		return fmt.Errorf("retention show: %w", err)
	}
	table := tabwriter.NewWriter(r.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "RECORDS\tSETTING\tKEPT")
	for _, k := range schedule.Kinds {
		setting, kept := "-", k.Default
		if k.Setting != "" {
			setting = fmt.Sprintf("%s (%d-%d years)", k.Setting, k.MinYears, k.MaxYears)
		}
		if k.Years != 0 {
			kept = fmt.Sprintf("%d years after the patient's death", k.Years)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", k.Records, setting, kept)
	}
	fmt.Fprintf(table, "the audit log\taudit (up to 100 years)\t%s\n", schedule.Audit)
	if !schedule.LastPass.IsZero() {
		fmt.Fprintln(table, "The periods were last applied to all patients at", schedule.LastPass.Format(time.RFC3339))
	}
	return table.Flush()
}

func (r *retention) set(ctx context.Context, args []string) error {
	if r.years <= 0 && r.period == 0 {
		return cli.UsageError(&cli.SettingError{Name: "years", Reason: "is required, and must be positive"})
	}
	if !r.yes {
		return cli.UsageError(&cli.SettingError{Name: "yes", Reason: "is required, because existing records may be deleted"})
	}
	return r.setYears(ctx, args[0], r.years)
}

func (r *retention) setYears(ctx context.Context, setting string, years int) error {
	req := map[string]any{"setting": setting, "years": years}
	if r.period != 0 {
		req = map[string]any{"setting": setting, "period": r.period}
	}
	if err := r.Call(ctx, http.MethodPost, "retention", req, new(struct{})); err != nil {
		return fmt.Errorf("retention: %w", err)
	}
	return nil
}

// changeHold returns the command that places or releases a hold.
func (r *retention) changeHold(path string) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		number, err := readNumber(r.Operator)
		if err != nil {
			return err
		}
		var held heldNumber
		req := map[string]string{"nhsNumber": number, "reference": args[0], "reason": r.reason}
		if err := r.Call(ctx, http.MethodPost, path, req, &held); err != nil {
			return fmt.Errorf("legal hold: %w", err)
		}
		if held.Unknown {
			fmt.Fprintln(r.Stderr, "WARNING: no patient has this NHS number: check it, and release the hold if it is wrong")
		}
		_, err = fmt.Fprintf(r.Stdout, "legal holds on the patient: %d\n", len(held.Holds))
		return err
	}
}

func (r *retention) listHolds(ctx context.Context, _ []string) error {
	table := tabwriter.NewWriter(r.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NHS NUMBER\tREFERENCE\tPLACED\tREASON")
	for after, more := "", true; more; {
		var page struct {
			Held []heldNumber
			More bool
		}
		if err := r.Call(ctx, http.MethodPost, "holds/list", map[string]string{"after": after}, &page); err != nil {
			return fmt.Errorf("retention holds: %w", err)
		}
		for _, held := range page.Held {
			for _, h := range held.Holds {
				fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", held.NHSNumber, h.Reference, h.Placed.Format(time.RFC3339), h.Reason)
			}
			after = held.NHSNumber
		}
		more = page.More
	}
	return table.Flush()
}
