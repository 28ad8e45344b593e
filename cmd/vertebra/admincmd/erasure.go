package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/fhir"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
	"vertebra/storage/record"
)

// ErasureCommand returns the erasure command.
func ErasureCommand(p *cli.Program) *cobra.Command {
	e := &eraser{Operator: &adminapi.Operator{Program: p}}
	plan := cli.Command("plan", "Show what erasing a person would delete; reads the NHS number from standard input",
		cobra.NoArgs, e.plan)
	run := cli.Command("run --reason TEXT --confirm CODE",
		"Erase a person for good; reads the NHS number from standard input",
		cobra.NoArgs, e.run)
	run.Long = `Erase a person for good, under all their merged NHS numbers.

The NHS number is read from standard input. The code comes from "vertebra erasure plan". It is valid only
for that person, and only until their Patient record, merges or legal holds change. The erasure continues
by itself if the command or a node fails, and the same command reports it again.

The reason stays in the audit log, so give a case reference and not a name.`
	run.Flags().StringVar(&e.reason, "reason", "", "why the person is erased, for the audit log")
	run.Flags().StringVar(&e.confirm, "confirm", "", "the code that vertebra erasure plan printed")
	group := cli.Group("erasure", "Erase a person, and follow erasures into the backups", plan, run,
		cli.Command("list", "List the erasures and the backup destinations that record them", cobra.NoArgs, e.list),
		cli.Command("reapply", "Apply all erasures in the register again", cobra.NoArgs, e.reapply),
		cli.Command("checked", "Withdraw the warning that a restore could not check for erased people", cobra.NoArgs,
			func(ctx context.Context, _ []string) error { return e.post(ctx, "checked", struct{}{}) }),
		cli.Command("forget-destination ARCHIVE", "Stop recording erasures in an archive that no longer exists",
			cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
				return e.post(ctx, "forget-destination", map[string]string{"archive": args[0]})
			}))
	for _, cmd := range group.Commands() {
		e.Flags(cmd.Flags())
	}
	return group
}

// eraser holds the flags of the erasure commands.
type eraser struct {
	*adminapi.Operator
	reason, confirm string
}

// readNumber reads an NHS number from standard input, which keeps it out of process lists and shell history.
func readNumber(o *adminapi.Operator) (string, error) {
	line, err := o.ReadLine(100)
	n, valid := fhir.ReadNumber(line)
	if err != nil || !valid {
		return "", cli.UsageError(
			errors.New("standard input has no NHS number: it has ten digits, and the last one checks the others"))
	}
	return string(n), nil
}

func (e *eraser) post(ctx context.Context, action string, body any) error {
	if err := e.Call(ctx, http.MethodPost, "erasures/"+action, body, new(struct{})); err != nil {
		return fmt.Errorf("erasure %s: %w", action, err)
	}
	return nil
}

func (e *eraser) plan(ctx context.Context, _ []string) error {
	number, err := readNumber(e.Operator)
	if err != nil {
		return err
	}
	var plan struct {
		Numbers []struct {
			NHSNumber, Family, BirthDate string
			Erased                       bool
			Records                      map[string]int
		}
		Holds         []legalHold
		OtherIdentity bool
		Undecided     []struct {
			NHSNumber string
			Records   int
		}
		Confirm string
	}
	if err := e.Call(ctx, http.MethodPost, "erasures/plan", map[string]string{"nhsNumber": number}, &plan); err != nil {
		return fmt.Errorf("erasure plan: %w", err)
	}
	var out strings.Builder
	for _, n := range plan.Numbers {
		switch {
		case n.Erased:
			fmt.Fprintf(&out, "%s: already erased\n", n.NHSNumber)
			continue
		case n.Family+n.BirthDate == "":
			fmt.Fprintf(&out, "%s: no patient's details are stored\n", n.NHSNumber)
		default:
			fmt.Fprintf(&out, "%s: %q, born %s\n", n.NHSNumber, n.Family, cmp.Or(n.BirthDate, "on an unknown day"))
		}
		for _, kind := range slices.Sorted(maps.Keys(n.Records)) {
			fmt.Fprintf(&out, "  %s: %d\n", kind, n.Records[kind])
		}
	}
	if plan.OtherIdentity {
		out.WriteString("WARNING: the person has another identity, which this erasure does not cover: ask the back office.\n")
	}
	for _, u := range plan.Undecided {
		fmt.Fprintf(&out, "WARNING: records from a wrong merge await review under %s: %d. The erasure may destroy another "+
			"patient's, or miss this person's: ask the back office.\n", u.NHSNumber, u.Records)
	}
	for _, h := range plan.Holds {
		fmt.Fprintf(&out, "The legal hold %q prevents the erasure.\n", h.Reference)
	}
	out.WriteString("Nothing was changed.\n")
	if plan.Confirm != "" {
		fmt.Fprintf(&out, "To erase this person for good: vertebra erasure run --reason TEXT --confirm %s\n", plan.Confirm)
	}
	_, err = fmt.Fprint(e.Stdout, out.String())
	return err
}

func (e *eraser) run(ctx context.Context, _ []string) error {
	if strings.TrimSpace(e.reason) == "" {
		return cli.UsageError(&cli.SettingError{Name: "reason", Reason: "is required"})
	}
	if strings.TrimSpace(e.confirm) == "" {
		return cli.UsageError(&cli.SettingError{
			Name: "confirm", Reason: "is required: vertebra erasure plan prints the code",
		})
	}
	number, err := readNumber(e.Operator)
	if err != nil {
		return err
	}
	var status struct {
		ID       string
		Finished bool
	}
	req := map[string]string{"nhsNumber": number, "reason": e.reason, "confirm": e.confirm}
	if err := e.Call(ctx, http.MethodPost, "erasures", req, &status); err != nil {
		return fmt.Errorf("erasure run: %w", err)
	}
	if !status.Finished {
		return fmt.Errorf("erasure %s has not finished, and continues by itself: repeat the command to see its result",
			status.ID)
	}
	_, err = fmt.Fprintf(e.Stdout, "erasure %s: the person's records are deleted\n"+
		"vertebra erasure list shows when messages and aliases are gone too, and every backup destination has it\n",
		status.ID)
	return err
}

func (e *eraser) list(ctx context.Context, _ []string) error {
	var status struct {
		Erasures []struct {
			ID          string
			Time        time.Time
			Swept       bool
			MissingFrom []string
			Expunged    bool
			WaitsFor    string
		}
		Destinations []record.ErasureDestination
		Reapplying   bool
		Unchecked    string
	}
	if err := e.Call(ctx, http.MethodGet, "erasures", nil, &status); err != nil {
		return fmt.Errorf("erasure list: %w", err)
	}
	table := tabwriter.NewWriter(e.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ERASURE\tTIME\tSTATE\tNOT YET RECORDED IN\tNODES' FILES")
	for _, one := range status.Erasures {
		state := "sweeping"
		if one.Swept {
			state = "complete"
		}
		files := "clean"
		if !one.Expunged {
			files = "waiting for " + cmp.Or(one.WaitsFor, "the upgrade of every node")
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", one.ID, one.Time.Format(time.RFC3339), state,
			cmp.Or(strings.Join(one.MissingFrom, ", "), "-"), files)
	}
	for _, d := range status.Destinations {
		fmt.Fprintf(table, "destination %s: %s\n", d.Archive, cmp.Or(d.Problem, "no problem"))
	}
	if status.Reapplying {
		fmt.Fprintln(table, "Erasures are being applied again.")
	}
	if status.Unchecked != "" {
		fmt.Fprintln(table, "WARNING: the restore could not check for erased people:", status.Unchecked)
	}
	return table.Flush()
}

func (e *eraser) reapply(ctx context.Context, _ []string) error {
	var started struct{ Erasures int }
	if err := e.Call(ctx, http.MethodPost, "erasures/reapply", struct{}{}, &started); err != nil {
		return fmt.Errorf("erasure reapply: %w", err)
	}
	_, err := fmt.Fprintf(e.Stdout, "erasures to apply again: %d; vertebra erasure list shows the progress\n",
		started.Erasures)
	return err
}
