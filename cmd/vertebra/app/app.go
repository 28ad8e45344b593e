package app

import (
	"context"

	"github.com/spf13/cobra"

	"vertebra/api"
	"vertebra/cmd/vertebra/admincmd"
	"vertebra/cmd/vertebra/benchcmd"
	"vertebra/cmd/vertebra/certscmd"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/clustercmd"
	"vertebra/cmd/vertebra/datacmd"
	"vertebra/cmd/vertebra/directorycmd"
	"vertebra/cmd/vertebra/licences"
	"vertebra/cmd/vertebra/loadcmd"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
)

// Application holds the dependencies of all commands.
type Application struct {
	node.Runner
	// Check verifies a stopped node's data directory.
	Check node.Checker
}

// Run executes the command line and returns the exit status.
func (a *Application) Run(ctx context.Context, args []string) int {
	return a.Execute(ctx, a.RootCommand(), args)
}

// RootCommand returns a new tree of all commands.
func (a *Application) RootCommand() *cobra.Command {
	p := &a.Program
	root := cli.Group("vertebra",
		"A distributed database for health records, with lookup by NHS number and demographic search")
	root.Long = root.Short + ".\n\nTo try it, run 'vertebra dev'. Every node serves the manual at /manual."
	cli.AddSection(root, "Start a sandbox or a node", servecmd.DevCommand(&a.Runner), servecmd.ServeCommand(&a.Runner))
	cli.AddSection(root, "Load data",
		loadcmd.GenerateCommand(p),
		loadcmd.LoadCommand(p),
		loadcmd.ImportCommand(p, api.Offline{}),
		directorycmd.Command(p),
	)
	cli.AddSection(root, "Operate a cluster",
		clustercmd.Command(p),
		clustercmd.ReadyCommand(p),
		certscmd.Command(p),
		benchcmd.Command(p),
	)
	cli.AddSection(root, "Back up and repair",
		datacmd.BackupCommand(p),
		datacmd.CheckCommand(p, a.Check),
		datacmd.RecoverCommand(p),
	)
	cli.AddSection(root, "Manage clients and services",
		admincmd.AccessCommand(p, api.KnownScopes),
		admincmd.ValidationCommand(p),
		admincmd.MailboxCommand(p),
		admincmd.EventsCommand(p),
		admincmd.CardsCommand(p),
	)
	cli.AddSection(root, "Review, keep and erase records",
		admincmd.AuditCommand(p),
		admincmd.HistoryCommand(p),
		admincmd.DeathsCommand(p),
		admincmd.RetentionCommand(p),
		admincmd.ErasureCommand(p),
	)
	const about = "About this program"
	cli.AddSection(root, about, cli.ManualCommand(), licences.Command(p), cli.VersionCommand(p))
	root.SetHelpCommandGroupID(about)
	root.SetCompletionCommandGroupID(about)
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetOut(p.Stdout)
	root.SetErr(p.Stderr)
	cli.AddVersionFlag(root)
	cli.UseDecimalFlags(root)
	return root
}
