package benchcmd

import (
	"strings"
	"time"

	"github.com/spf13/pflag"

	"vertebra/bench/harness"
	"vertebra/bench/outcome"
	"vertebra/cmd/vertebra/cli"
)

const (
	// maxStartDelay is how late a generator may start. The limit keeps an old Job or script from starting a load.
	maxStartDelay = 2 * time.Minute
	maxStartWait  = 24 * time.Hour
)

// generatorSettings holds the settings with which several processes of bench run share a workload.
type generatorSettings struct {
	Index      int    `koanf:"generator"`
	Count      int    `koanf:"generators"`
	DataCentre string `koanf:"data-centre"`
	StartAt    string `koanf:"start-at"`
}

func addGeneratorFlags(flags *pflag.FlagSet) {
	flags.Int("generators", 1, "number of generators that run the workload together and divide the patients")
	flags.Int("generator", 0, "index of this generator, from 0")
	flags.String("data-centre", "", "location of this generator, for the report")
	flags.String("start-at", "", "time at which all generators start, such as 2030-01-31T09:00:00Z (default now)")
}

// generator returns the generator that the settings describe. Its StartAt is zero if --start-at is not a time.
func (s generatorSettings) generator() outcome.Generator {
	// RFC 3339 allows lower case, and date --rfc-3339 prints a space.
	start, _ := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(strings.TrimSpace(s.StartAt)), " ", "T", 1))
	return outcome.Generator{Index: s.Index, Count: s.Count, DataCentre: s.DataCentre, StartAt: start.UTC()}
}

// planGenerator validates the generator's settings and adds them to the plan.
func (s *runSettings) planGenerator(plan *harness.Plan) (f cli.SettingErrors) {
	g := s.Generator.generator()
	f.Check(g.Count >= 1 && g.Count <= outcome.MaxGenerators, "generators", "%d is not between 1 and %d",
		g.Count, outcome.MaxGenerators)
	f.Check(g.Index >= 0 && g.Index < max(g.Count, 1), "generator", "%d is not between 0 and %d: see --generators",
		g.Index, max(g.Count-1, 0))
	if g.Count > 1 {
		f.Check(len(s.HTTP) > 0, "generators", "needs --http, so that all generators use the same cluster")
		f.Check(!s.Search, "search", "cannot be used with several generators: use --steps")
	}
	text, wait := s.Generator.StartAt, time.Until(g.StartAt)
	if g.StartAt.IsZero() {
		f.Check(text == "", "start-at", "%q is not a time with a zone, such as 2030-01-31T09:00:00Z", text)
	} else {
		f.Check(wait >= -maxStartDelay, "start-at", "%s was %v ago", text, -wait.Round(time.Second))
		f.Check(wait <= maxStartWait, "start-at", "%s is more than a day from now", text)
	}
	plan.Load.Generator, plan.Load.Generators = g.Index, g.Count
	plan.GeneratorCentre = g.DataCentre
	return f
}
