package cli

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"
)

func TestAListMeansTheSameInAFlagAndAVariable(t *testing.T) {
	const typed = "a:123, b:123,"
	for name, from := range map[string]struct{ args, environ []string }{
		"flag":     {args: []string{"--servers", typed}},
		"variable": {environ: []string{"VERTEBRA_SERVERS=" + typed}},
	} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		flags.StringSlice("servers", nil, "")
		if err := flags.Parse(from.args); err != nil {
			t.Fatal(err)
		}
		var got struct {
			Servers []string `koanf:"servers"`
		}
		_, err := MergeSettings(flags, from.environ, &got)
		if err != nil || !slices.Equal(got.Servers, []string{"a:123", "b:123"}) {
			t.Errorf("%s: got %q, %v", name, got.Servers, err)
		}
	}
}
