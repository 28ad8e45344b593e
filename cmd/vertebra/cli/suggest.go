package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// maxTypos is the greatest edit distance at which a command is suggested.
const maxTypos = 2

// rejectUnknownCommand rejects an argument of a group, and suggests the nearest subcommands.
func rejectUnknownCommand(group *cobra.Command, args []string) error {
	err := cobra.NoArgs(group, args)
	if err == nil || args[0] == "" {
		return err
	}
	for typos := 1; typos <= maxTypos; typos++ {
		group.SuggestionsMinimumDistance = typos
		if names := group.SuggestionsFor(args[0]); len(names) > 0 {
			return fmt.Errorf("%w\n%s", err, "Did you mean '"+strings.Join(names, "' or '")+"'?")
		}
	}
	return err
}

// explainFlagError reports a mistyped command in place of its flags, which the group above it does not know.
func explainFlagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return cmp.Or(cmd.ValidateArgs(args), err)
	}
	return err
}
