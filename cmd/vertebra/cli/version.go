package cli

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// BuildVersion formats the module version, VCS revision and date that the Go toolchain embeds. It needs no linker
// flags, so it works with a plain `go build`.
func BuildVersion(info *debug.BuildInfo) string {
	version, revision, when, modified := "(unknown)", "", "", ""
	if info != nil && info.Main.Version != "" {
		version = info.Main.Version
	}
	if info != nil {
		for _, s := range info.Settings {
			switch s.Key {
			case "vcs.revision":
				revision = s.Value
			case "vcs.time":
				when = s.Value
			case "vcs.modified":
				if s.Value == "true" {
					modified = " (modified)"
				}
			}
		}
	}
	line := "vertebra " + version
	if revision != "" {
		line += fmt.Sprintf(" %.12s%s %s", revision, modified, when)
	}
	return line
}

// Revision returns this binary's abbreviated commit hash for the cluster status, or "" if it is unknown.
func Revision() string {
	info, _ := debug.ReadBuildInfo()
	if info == nil {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return fmt.Sprintf("%.12s", s.Value)
		}
	}
	return ""
}

// VersionCommand returns the version command.
func VersionCommand(p *Program) *cobra.Command {
	return Command("version", "Print the version and build information", cobra.NoArgs, func(context.Context, []string) error {
		info, _ := debug.ReadBuildInfo()
		_, err := fmt.Fprintf(p.Stdout, "%s\n%s %s/%s\n", BuildVersion(info), runtime.Version(), runtime.GOOS, runtime.GOARCH)
		return err
	})
}
