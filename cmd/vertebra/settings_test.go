package main

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"vertebra/cluster"
)

// A changed bootstrap-only setting causes a warning, whether it comes from a flag, a variable or the file.
func TestFixedSettings(t *testing.T) {
	founder := cluster.BootstrapInfo{Shards: 6, Voters: 3, ReadingCentres: []string{"b", "a"}, BootstrapNodes: 3}
	joined := founder
	joined.BootstrapNodes = 0
	same := "reading-dc: [a, b]\n"
	for _, test := range []struct {
		file, variable string
		flags          []string
		formed         cluster.BootstrapInfo
		want           []string // expected warnings
	}{
		{file: same, formed: founder},
		{file: same, formed: joined},
		{formed: joined}, // no explicit settings
		{formed: founder, want: []string{"setting=reading-dc asked=none cluster=\"a, b\""}},
		{file: same + "replicas: 5\n", formed: founder, want: []string{"setting=replicas asked=5 cluster=3"}},
		{file: same, variable: "VERTEBRA_REPLICAS=5", formed: founder, want: []string{"setting=replicas asked=5 cluster=3"}},
		{file: same, flags: []string{"--replicas", "5"}, formed: joined, want: []string{"setting=replicas asked=5 cluster=3"}},
		{file: "shards: 8\n", formed: joined, want: []string{"setting=shards asked=8 cluster=6"}},
		{file: same, flags: []string{"--bootstrap-expect", "5"}, formed: founder, want: []string{"setting=bootstrap-expect asked=5 cluster=3"}},
		{file: same, flags: []string{"--bootstrap-expect", "5"}, formed: joined}, // not a bootstrap node
		{file: same, flags: []string{"--bootstrap-expect", "0"}, formed: founder},
	} {
		args := append([]string{"--node-id", "n1", "--dc", "leeds", "--data", "data", "--access", "gateway", "--join", "127.0.0.1:1", "--config", writeFile(t, test.file)}, test.flags...)
		s, err := newTestProgram(test.variable).serveSettings(t, args...)
		if err != nil {
			t.Fatal(err)
		}
		var said bytes.Buffer
		s.warnBootstrapOnly(test.formed, slog.New(slog.NewTextHandler(&said, nil)))
		if got := strings.Count(said.String(), "level=WARN"); got != len(test.want) {
			t.Errorf("%+v: %d warnings: %s", test, got, said.String())
		}
		for _, want := range test.want {
			if !strings.Contains(said.String(), want) {
				t.Errorf("%+v: said %q", test, said.String())
			}
		}
	}
}
