package admincmd

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"vertebra/api/fhir/validate"
	"vertebra/api/server/edge"
	"vertebra/api/server/registry"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

const warnHelp = `Make rules of form warn instead of reject, for one application.

APPLICATION is the API key, or the mailbox ID for submitted files. The rules replace those that were
set before, on every node and without a restart. Vertebra corrects the faults before it stores a write:

  empty-description  removes null, "" or {} from a descriptive field, such as an address line
  code-case          puts the use or type of an address, a contact or a name in lower case
  white-space        trims the system or code of a coding, or the URL of an extension or profile
  missing-title      marks the title of a Composition as unknown

The rules that protect patients cannot be overridden.`

const enforceHelp = `Make national rules reject instead of warn, for one application.

The national services reject some pointers and prescription orders that Vertebra accepts with a warning.
The rules replace those that were enforced before, on every node and without a restart. The
application's rules of form do not change. The national rules are:
`

const faultsHelp = `List the rejections and warnings of all nodes, by application, service and rule.

Each node counts from its start. The latest come first.`

// overridesPath is the admin path of validation overrides.
const overridesPath = "validation/overrides"

// ValidationCommand returns the validation command.
func ValidationCommand(p *cli.Program) *cobra.Command {
	o := &adminapi.Operator{Program: p}
	warn := cli.Command("warn APPLICATION RULE...", "Make rules of form warn instead of reject, for one application",
		cobra.MinimumNArgs(2), func(ctx context.Context, args []string) error {
			return setOverride(ctx, o, registry.OverrideChange{Application: args[0], Rules: args[1:]})
		})
	warn.Long = warnHelp
	enforce := cli.Command("enforce APPLICATION RULE...", "Make national rules reject instead of warn, for one application",
		cobra.MinimumNArgs(2), func(ctx context.Context, args []string) error {
			return setOverride(ctx, o, registry.OverrideChange{Application: args[0], Enforce: args[1:]})
		})
	enforce.Long = enforceHelp + "\n  " + strings.Join(validate.NationalRules.Names(), "\n  ")
	remove := cli.Command("clear APPLICATION", "Give all rules their default effect for an application again", cobra.ExactArgs(1),
		func(ctx context.Context, args []string) error {
			return o.Call(ctx, http.MethodDelete, overridesPath+"?application="+url.QueryEscape(args[0]), nil, &struct{}{})
		})
	list := cli.Command("list", "List the applications that have an override", cobra.NoArgs,
		func(ctx context.Context, _ []string) error {
			var all registry.Overrides
			if err := o.Call(ctx, http.MethodGet, overridesPath, nil, &all); err != nil {
				return err
			}
			return printOverrides(o, all.Overrides...)
		})
	faults := cli.Command("faults", "List the rejections and warnings of all nodes", cobra.NoArgs,
		func(ctx context.Context, _ []string) error { return printFaults(ctx, o) })
	faults.Long = faultsHelp
	group := cli.Group("validation", "See which writes fail validation, and override rules",
		faults, warn, enforce, list, remove)
	o.Flags(group.PersistentFlags())
	return group
}

func setOverride(ctx context.Context, o *adminapi.Operator, change registry.OverrideChange) error {
	var set registry.Override
	if err := o.Call(ctx, http.MethodPost, overridesPath, change, &set); err != nil {
		return err
	}
	return printOverrides(o, set)
}

// printOverrides prints a table, which has a column for enforced rules only if there are any.
func printOverrides(o *adminapi.Operator, overrides ...registry.Override) error {
	table := tabwriter.NewWriter(o.Stdout, 0, 0, 2, ' ', 0)
	headings := []string{"APPLICATION", "SINCE", "RULES THAT WARN", "RULES ENFORCED"}
	if !slices.ContainsFunc(overrides, func(set registry.Override) bool { return set.Enforce != 0 }) {
		headings = headings[:len(headings)-1]
	}
	names := func(rules validate.RuleSet) string { return cmp.Or(strings.Join(rules.Names(), " "), "-") }
	fmt.Fprintln(table, strings.Join(headings, "\t"))
	for _, set := range overrides {
		cells := []string{set.Application, set.Since.Format(time.RFC3339), names(set.Rules), names(set.Enforce)}
		fmt.Fprintln(table, strings.Join(cells[:len(headings)], "\t"))
	}
	return table.Flush()
}

func printFaults(ctx context.Context, o *adminapi.Operator) error {
	var report edge.FaultReport
	if err := o.Call(ctx, http.MethodGet, "validation/faults?nodes=all", nil, &report); err != nil {
		return err
	}
	table := tabwriter.NewWriter(o.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "APPLICATION\tSERVICE\tRULE\tREJECTED\tWARNED\tLAST\tFIELD")
	for _, f := range report.Faults {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%d\t%s\t%s\n", f.Application, f.Service, f.Rule, f.Rejected, f.Warned,
			f.Last.UTC().Format(time.RFC3339), f.Field)
	}
	if len(report.Missing) > 0 {
		fmt.Fprintf(o.Stderr, "not counted, because unreachable: %s\n", strings.Join(report.Missing, ", "))
	}
	return table.Flush()
}
