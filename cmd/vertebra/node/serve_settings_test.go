package node_test

import (
	"bytes"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/node"
	"vertebra/cmd/vertebra/servecmd"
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
		args := append([]string{"--node-id", "n1", "--dc", "leeds", "--data", "data", "--access", "gateway", "--join", "127.0.0.1:1", "--config", cmdtest.WriteFile(t, test.file)}, test.flags...)
		s, err := newSettingsProgram(test.variable).serveSettings(t, args...)
		if err != nil {
			t.Fatal(err)
		}
		var text bytes.Buffer
		s.WarnBootstrapOnly(test.formed, slog.New(slog.NewTextHandler(&text, nil)))
		if got := strings.Count(text.String(), "level=WARN"); got != len(test.want) {
			t.Errorf("%+v: %d warnings: %s", test, got, text.String())
		}
		for _, want := range test.want {
			if !strings.Contains(text.String(), want) {
				t.Errorf("%+v: said %q", test, text.String())
			}
		}
	}
}

// settingsProgram reads settings from an environment and records its warnings.
type settingsProgram struct {
	node.Runner
	err cmdtest.LockedBuffer
}

func newSettingsProgram(environ ...string) *settingsProgram {
	p := &settingsProgram{}
	p.Environ, p.Stderr = environ, &p.err
	return p
}

func (p *settingsProgram) serveSettings(t *testing.T, args ...string) (node.Settings, error) {
	t.Helper()
	cmd := servecmd.ServeCommand(&p.Runner)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return servecmd.NodeSettings(&p.Runner, cmd.Flags(), false)
}

// Flags win over variables, variables over the file, the file over defaults.
func TestSettingsPrecedence(t *testing.T) {
	file := cmdtest.WriteFile(t, "http: 127.0.0.1:1001\ngrpc: 127.0.0.1:1002\nadmin: 127.0.0.1:1003\nelection-timeout: 2s\npublic-url: [http://a, http://b]\n")
	p := newSettingsProgram("VERTEBRA_GRPC=127.0.0.1:2002", "VERTEBRA_ADMIN=127.0.0.1:2003", "VERTEBRA_SHARDS=3", "OTHER=1")
	s, err := p.serveSettings(t, cmdtest.ServeArgs("--config", file, "--admin", "127.0.0.1:3003")...)
	if err != nil {
		t.Fatal(err)
	}
	got := []any{s.HTTP, s.GRPC, s.Admin, s.Peer, s.Shards, s.ElectionTimeout, s.PublicURLs}
	want := []any{"127.0.0.1:1001", "127.0.0.1:2002", "127.0.0.1:3003", "127.0.0.1:7080", 3, 2 * time.Second, []string{"http://a", "http://b"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// An explicit flag takes precedence even if it equals the default.
func TestAFlagSetToItsDefaultWins(t *testing.T) {
	p := newSettingsProgram("VERTEBRA_HTTP=127.0.0.1:2001")
	s, err := p.serveSettings(t, cmdtest.ServeArgs("--http", "127.0.0.1:8080")...)
	if err != nil || s.HTTP != "127.0.0.1:8080" {
		t.Errorf("got %q, %v", s.HTTP, err)
	}
}

func TestListsComeFromVariables(t *testing.T) {
	p := newSettingsProgram("VERTEBRA_PUBLIC_URL=http://a,http://b")
	s, err := p.serveSettings(t, cmdtest.ServeArgs()...)
	if want := []string{"http://a", "http://b"}; err != nil || !reflect.DeepEqual(s.PublicURLs, want) {
		t.Errorf("got %q, %v", s.PublicURLs, err)
	}
}

func TestUnknownVariablesAreNamedWithoutTheirValue(t *testing.T) {
	p := newSettingsProgram("VERTEBRA_DTAA=secret", "VERTEBRA_CONFIG=secret")
	if _, err := p.serveSettings(t, cmdtest.ServeArgs()...); err != nil {
		t.Fatal(err)
	}
	got := p.err.String()
	if !strings.Contains(got, "VERTEBRA_DTAA") || !strings.Contains(got, "VERTEBRA_CONFIG") || strings.Contains(got, "secret") {
		t.Errorf("warned %q", got)
	}
}

func TestBadFilesAreRefused(t *testing.T) {
	for name, test := range map[string]struct{ text, want string }{
		"unknown key":    {"htpp: 127.0.0.1:1\n", `unknown setting "htpp"`},
		"nested key":     {"http:\n  address: 127.0.0.1:1\n", `unknown setting "http.address"`},
		"config in file": {"config: x.yaml\n", `unknown setting "config"`},
		"key of dev":     {"patients: 3\n", `unknown setting "patients"`},
		"twice":          {"http: 127.0.0.1:1\nhttp: 127.0.0.1:2\n", "already defined"},
		"not YAML":       {"\t:", "--config"},
		"list in itself": {"join: &a [*a]\n", "neither a value nor a list"},
		"wrong type":     {"shards: many\n", "shards"},
		"bad duration":   {"election-timeout: soon\n", "election-timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := newSettingsProgram().serveSettings(t, cmdtest.ServeArgs("--config", cmdtest.WriteFile(t, test.text))...)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want it to say %q", err, test.want)
			}
		})
	}
	if _, err := newSettingsProgram().serveSettings(t, cmdtest.ServeArgs("--config", "missing.yaml")...); err == nil || !strings.Contains(err.Error(), "missing.yaml") {
		t.Errorf("missing file: %v", err)
	}
}

// A setting is parsed the same way in the file and the environment, or rejected by name.
func TestSettingsParsing(t *testing.T) {
	for _, test := range []struct {
		line, variable string
		want           func(s node.Settings) bool // nil if the value is invalid
	}{
		{"audit-local: 24", "VERTEBRA_AUDIT_LOCAL=24", nil},
		{"audit-retention: 96mo", "VERTEBRA_AUDIT_RETENTION=96mo", nil},
		{"election-timeout: 0x10", "VERTEBRA_ELECTION_TIMEOUT=600", nil},
		{"shards: 6.7", "VERTEBRA_SHARDS=6.7", nil},
		{"replicas: 3e0", "VERTEBRA_REPLICAS=three", nil},
		{"read-leases: 2", "VERTEBRA_READ_LEASES=on", nil},
		{"read-leases:", "VERTEBRA_READ_LEASES=", func(s node.Settings) bool { return s.ReadLeases }},
		{"read-leases: Auto", "VERTEBRA_READ_LEASES=AUTO", nil},
		{"read-leases: True", "VERTEBRA_READ_LEASES=1", func(s node.Settings) bool { return s.ReadLeases }},
		{"read-leases: false", "VERTEBRA_READ_LEASES=0", func(s node.Settings) bool { return !s.ReadLeases }},
		{"audit: off", "VERTEBRA_AUDIT=no", nil},
		{"public-url: http://a, http://b", "", nil},
		{"public-url: ['http://a, http://b']", "", nil},
		{"reading-dc: {a: b}", "", nil},
		{"reading-dc: [[a]]", "", nil},
		{"shards: [6]", "", nil},
		{"shards: 010", "VERTEBRA_SHARDS=010", func(s node.Settings) bool { return s.Shards == 10 }},
		{"shards:", "VERTEBRA_SHARDS=", func(s node.Settings) bool { return s.Shards == 6 }},
		{"audit: ~", "VERTEBRA_AUDIT=", func(s node.Settings) bool { return s.Audit }},
		{"audit: False", "VERTEBRA_AUDIT=0", func(s node.Settings) bool { return !s.Audit }},
		{"audit-retention: 2y", "VERTEBRA_AUDIT_RETENTION=730d",
			func(s node.Settings) bool { return s.AuditRetention == 17520*time.Hour }},
		{"audit-local: 36h", "VERTEBRA_AUDIT_LOCAL=36h", func(s node.Settings) bool { return s.AuditLocal == 36*time.Hour }},
		{"dc: 007", "VERTEBRA_DC=007", func(s node.Settings) bool { return s.DataCentre == "007" }},
		{"reading-dc: a", "VERTEBRA_READING_DC=a,", func(s node.Settings) bool { return reflect.DeepEqual(s.ReadingCentres, []string{"a"}) }},
		{"reading-dc: [a, b]", "VERTEBRA_READING_DC=a, b", func(s node.Settings) bool { return reflect.DeepEqual(s.ReadingCentres, []string{"a", "b"}) }},
	} {
		args := []string{"--node-id", "n1", "--data", "data", "--access", "gateway"}
		name, _, _ := strings.Cut(test.line, ":")
		if name != "dc" {
			args = append(args, "--dc", "leeds")
		}
		check := func(text string, s node.Settings, err error) {
			t.Helper()
			if test.want == nil && (err == nil || !strings.Contains(err.Error(), name)) || test.want != nil && (err != nil || !test.want(s)) {
				t.Errorf("%s: %+v, %v", text, s, err)
			}
		}
		s, err := newSettingsProgram().serveSettings(t, append(args, "--config", cmdtest.WriteFile(t, test.line+"\n"))...)
		check(test.line, s, err)
		if test.variable != "" {
			s, err = newSettingsProgram(test.variable).serveSettings(t, args...)
			check(test.variable, s, err)
		}
	}
}

// All invalid settings are reported together, by name.
func TestServeNamesEveryFault(t *testing.T) {
	_, err := newSettingsProgram().serveSettings(t,
		"--node-id", "N 1", "--http", "8080", "--grpc", "0.0.0.0:9090", "--admin", "127.0.0.1:99999", "--peer", "example.com:1",
		"--gossip", "127.0.0.1:7", "--shards", "0", "--replicas", "10", "--bootstrap-expect", "101", "--join", "n2",
		"--advertise-peer", "0.0.0.0:1", "--advertise-gossip", "n2", "--reading-dc", "The Moon", "--otlp", "collector", "--public-url", "leeds", "--election-timeout", "1ms", "--log-format", "xml", "--log-level", "loud", "--access", "loose")
	if err == nil {
		t.Fatal("taken")
	}
	for _, name := range []string{
		"node-id", "dc", "data", "http", "grpc", "admin", "peer", "shards", "replicas", "bootstrap-expect", "join",
		"advertise-peer", "advertise-gossip", "reading-dc", "otlp", "access", "public-url", "election-timeout", "log-format", "log-level",
	} {
		if !strings.Contains(err.Error(), "--"+name+": ") {
			t.Errorf("--%s is not named in\n%v", name, err)
		}
	}
	if strings.Contains(err.Error(), "--gossip") {
		t.Errorf("--gossip is named and is right:\n%v", err)
	}
}

// --bootstrap-expect defaults to 0 with --join, and to 1 without it.
func TestBootstrapExpect(t *testing.T) {
	for _, test := range []struct {
		args  []string
		want  int
		fault string
	}{
		{nil, 1, ""},
		{[]string{"--join", "127.0.0.1:1"}, 0, ""},
		{[]string{"--join", "127.0.0.1:1", "--bootstrap-expect", "3"}, 3, ""},
		{[]string{"--join", "127.0.0.1:1", "--bootstrap-expect", "1"}, 1, ""},
		{[]string{"--bootstrap-expect", "0"}, 0, "--join: is required"},
	} {
		s, err := newSettingsProgram().serveSettings(t, cmdtest.ServeArgs(test.args...)...)
		if s.BootstrapExpect != test.want || (err == nil) != (test.fault == "") || err != nil && !strings.Contains(err.Error(), test.fault) {
			t.Errorf("%v: %d, %v", test.args, s.BootstrapExpect, err)
		}
	}
}

// Non-loopback addresses require certificates, and a wildcard address cannot be advertised.
func TestReach(t *testing.T) {
	for _, test := range []struct{ args, fault string }{
		{"--peer 10.0.0.1:1 --gossip 10.0.0.1:2 --http 10.0.0.1:3 --certs dir", ""},
		{"--peer 0.0.0.0:1 --advertise-peer n1.example:1 --gossip :2 --advertise-gossip 10.0.0.1:2 --certs dir", ""},
		{"--peer 10.0.0.1:1", "--peer"},
		{"--advertise-peer 10.0.0.1:1", "--advertise-peer"},
		{"--peer 0.0.0.0:1 --certs dir", "--advertise-peer: is required"},
		{"--gossip [::]:2 --certs dir", "--advertise-gossip: is required"},
		{"--admin 10.0.0.1:1", "--admin"},
	} {
		_, err := newSettingsProgram().serveSettings(t, cmdtest.ServeArgs(strings.Fields(test.args)...)...)
		if (err == nil) != (test.fault == "") || err != nil && !strings.Contains(err.Error(), test.fault) {
			t.Errorf("%s: %v", test.args, err)
		}
	}
}

func TestTwoListenersAtOneAddress(t *testing.T) {
	_, err := newSettingsProgram().serveSettings(t, cmdtest.ServeArgs("--grpc", "127.0.0.1:8080")...)
	if err == nil || !strings.Contains(err.Error(), `--grpc: "127.0.0.1:8080" is the address of --http already`) {
		t.Errorf("got %v", err)
	}
	if _, err := newSettingsProgram().serveSettings(t, cmdtest.ServeArgs("--grpc", "127.0.0.1:0", "--http", "127.0.0.1:0")...); err != nil {
		t.Errorf("any free port, twice: %v", err)
	}
}

// serve rejects a list of addresses in VERTEBRA_ADMIN.
func TestTheListOfAdminAddressesStartsNoNode(t *testing.T) {
	p := newSettingsProgram("VERTEBRA_ADMIN=127.0.0.1:7071,127.0.0.1:7072")
	if _, err := p.serveSettings(t, cmdtest.ServeArgs()...); err == nil || !strings.Contains(err.Error(), "unset VERTEBRA_ADMIN") {
		t.Errorf("%v", err)
	}
	p = newSettingsProgram("VERTEBRA_OPERATOR_ADMIN=127.0.0.1:7071,127.0.0.1:7072")
	if _, err := p.serveSettings(t, cmdtest.ServeArgs()...); err != nil || p.err.String() != "" {
		t.Errorf("under the name for operators: %v, %s", err, p.err.String())
	}
}
