package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// ManualCommand returns the manual command.
func ManualCommand() *cobra.Command {
	var cmd *cobra.Command
	cmd = Command("manual DIR", "Write a man page for each command to a directory", cobra.ExactArgs(1), func(_ context.Context, args []string) error {
		if err := os.MkdirAll(args[0], 0o755); err != nil {
			return err
		}
		return writeManual(cmd.Root(), args[0])
	})
	return cmd
}

// writeManual writes man(7) pages for cmd and its subcommands.
func writeManual(cmd *cobra.Command, dir string) error {
	name := func(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }
	var page strings.Builder
	fmt.Fprintf(&page, ".TH %s 1 \"\" Vertebra\n.nh\n.ad l\n.SH NAME\n%s \\- %s\n", Roff(strings.ToUpper(name(cmd))), Roff(name(cmd)), Roff(cmd.Short))
	fmt.Fprintf(&page, ".SH SYNOPSIS\n%s\n.SH DESCRIPTION\n", Roff(cmd.UseLine()))
	for paragraph := range strings.SplitSeq(cmp.Or(cmd.Long, cmd.Short+"."), "\n\n") {
		if strings.Contains("\n"+paragraph, "\n  ") { // keep the line breaks of a table or example
			fmt.Fprintf(&page, ".PP\n.nf\n%s\n.fi\n", Roff(paragraph))
		} else {
			fmt.Fprintf(&page, ".PP\n%s\n", Roff(paragraph))
		}
	}
	section := ".SH COMMANDS\n"
	for _, below := range cmd.Commands() {
		if !below.IsAvailableCommand() {
			continue
		}
		fmt.Fprintf(&page, "%s.TP\n.BR %s (1)\n%s\n", section, Roff(name(below)), Roff(below.Short))
		section = ""
		if err := writeManual(below, dir); err != nil {
			return err
		}
	}
	section = ".SH OPTIONS\n"
	for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Hidden || f.Name == "help" {
				return
			}
			value, usage := pflag.UnquoteUsage(f)
			if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "[]" {
				usage += " (default " + f.DefValue + ")"
			}
			fmt.Fprintf(&page, "%s.TP\n\\fB%s\\fR \\fI%s\\fR\n%s\n", section, Roff("--"+f.Name), Roff(value), Roff(usage))
			section = ""
		})
	}
	if cmd.Example != "" {
		fmt.Fprintf(&page, ".SH EXAMPLES\n.nf\n%s\n.fi\n", Roff(cmd.Example))
	}
	if cmd.HasParent() {
		fmt.Fprintf(&page, ".SH SEE ALSO\n.BR %s (1)\n", Roff(name(cmd.Parent())))
	}
	return os.WriteFile(filepath.Join(dir, name(cmd)+".1"), []byte(page.String()), 0o644)
}

// Roff escapes text so that no line is parsed as a roff request, and dashes and quotes can be pasted into a shell.
func Roff(text string) string {
	escaped := strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "\n.", "\n\\&.").Replace("\n" + text)
	return escaped[1:]
}
