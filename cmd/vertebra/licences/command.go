package licences

import (
	"context"
	_ "embed"
	"fmt"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/cli"
)

const introduction = `Vertebra is under the MIT licence. It contains the software below, each part
under its own terms. The modules are unmodified. To obtain the source of one,
including those under the Mozilla Public License, run:

    go mod download -json MODULE@VERSION
`

var (
	//go:embed modules.txt
	modules string
	//go:embed runtime.txt
	runtime string
)

// Command returns the licences command.
func Command(p *cli.Program) *cobra.Command {
	run := func(context.Context, []string) error {
		_, err := fmt.Fprint(p.Stdout, introduction, modules, runtime)
		return err
	}
	cmd := cli.Command("licences", "Print the licences of Vertebra and of the software that it contains", cobra.NoArgs, run)
	cmd.Aliases = []string{"licenses"}
	return cmd
}
