package app

import (
	"context"

	"github.com/spf13/cobra"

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
	root := cli.Group("vertebra", "A distributed database for health records, with lookup by NHS number and demographic search",
		servecmd.DevCommand(&a.Runner),
		servecmd.ServeCommand(&a.Runner),
		loadcmd.GenerateCommand(p),
		loadcmd.LoadCommand(p),
		loadcmd.ImportCommand(p),
		benchcmd.Command(p),
		datacmd.CheckCommand(p, a.Check),
		datacmd.RecoverCommand(p),
		datacmd.BackupCommand(p),
		admincmd.HistoryCommand(p),
		clustercmd.Command(p),
		clustercmd.ReadyCommand(p),
		admincmd.AccessCommand(p),
		admincmd.ValidationCommand(p),
		admincmd.AuditCommand(p),
		admincmd.MailboxCommand(p),
		admincmd.EventsCommand(p),
		admincmd.DeathsCommand(p),
		admincmd.CardsCommand(p),
		admincmd.RetentionCommand(p),
		admincmd.ErasureCommand(p),
		directorycmd.Command(p),
		certscmd.Command(p),
		cli.ManualCommand(),
		licences.Command(p),
		cli.VersionCommand(p),
	)
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetOut(p.Stdout)
	root.SetErr(p.Stderr)
	cli.AddVersionFlag(root)
	cli.UseDecimalFlags(root)
	return root
}
