package cli

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"vertebra/api/server/release"
)

// BuildVersion formats the release, and the commit that info names.
func BuildVersion(info *debug.BuildInfo) string { return release.Of(info).String() }

// VersionCommand returns the version command.
func VersionCommand(p *Program) *cobra.Command {
	return Command("version", "Print the version and build information", cobra.NoArgs, func(context.Context, []string) error {
		_, err := fmt.Fprint(p.Stdout, versionText())
		return err
	})
}

// AddVersionFlag makes --version print what the version command does.
func AddVersionFlag(root *cobra.Command) {
	root.Version = versionText()
	root.SetVersionTemplate("{{.Version}}")
	root.Flags().Bool("version", false, "print the version and build information")
}

func versionText() string {
	return fmt.Sprintf("%s\n%s %s/%s\nbuild: %s\n",
		release.Current(), runtime.Version(), runtime.GOOS, runtime.GOARCH, release.Kind())
}
