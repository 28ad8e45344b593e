package main

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// serveArgs returns the required flags of serve, followed by more.
func serveArgs(more ...string) []string {
	return append([]string{"--node-id", "n1", "--dc", "leeds", "--data", "data", "--access", "gateway"}, more...)
}

func (p *testProgram) serveSettings(t *testing.T, args ...string) (settings, error) {
	t.Helper()
	cmd := serveCommand(&p.program)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	return p.nodeSettings(cmd.Flags(), false)
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "vertebra.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Flags win over variables, variables over the file, the file over defaults.
func TestSettingsPrecedence(t *testing.T) {
	file := writeFile(t, "http: 127.0.0.1:1001\ngrpc: 127.0.0.1:1002\nadmin: 127.0.0.1:1003\nelection-timeout: 2s\npublic-url: [http://a, http://b]\n")
	p := newTestProgram("VERTEBRA_GRPC=127.0.0.1:2002", "VERTEBRA_ADMIN=127.0.0.1:2003", "VERTEBRA_SHARDS=3", "OTHER=1")
	s, err := p.serveSettings(t, serveArgs("--config", file, "--admin", "127.0.0.1:3003")...)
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
	p := newTestProgram("VERTEBRA_HTTP=127.0.0.1:2001")
	s, err := p.serveSettings(t, serveArgs("--http", "127.0.0.1:8080")...)
	if err != nil || s.HTTP != "127.0.0.1:8080" {
		t.Errorf("got %q, %v", s.HTTP, err)
	}
}

func TestListsComeFromVariables(t *testing.T) {
	p := newTestProgram("VERTEBRA_PUBLIC_URL=http://a,http://b")
	s, err := p.serveSettings(t, serveArgs()...)
	if want := []string{"http://a", "http://b"}; err != nil || !reflect.DeepEqual(s.PublicURLs, want) {
		t.Errorf("got %q, %v", s.PublicURLs, err)
	}
}

func TestUnknownVariablesAreNamedWithoutTheirValue(t *testing.T) {
	p := newTestProgram("VERTEBRA_DTAA=secret", "VERTEBRA_CONFIG=secret")
	if _, err := p.serveSettings(t, serveArgs()...); err != nil {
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
			_, err := newTestProgram().serveSettings(t, serveArgs("--config", writeFile(t, test.text))...)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want it to say %q", err, test.want)
			}
		})
	}
	if _, err := newTestProgram().serveSettings(t, serveArgs("--config", "missing.yaml")...); err == nil || !strings.Contains(err.Error(), "missing.yaml") {
		t.Errorf("missing file: %v", err)
	}
}

// A setting is parsed the same way in the file and the environment, or rejected by name.
func TestSettingsParsing(t *testing.T) {
	for _, test := range []struct {
		line, variable string
		want           func(s settings) bool // nil if the value is invalid
	}{
		{"audit-local: 24", "VERTEBRA_AUDIT_LOCAL=24", nil},
		{"audit-retention: 8y", "VERTEBRA_AUDIT_RETENTION=8y", nil},
		{"election-timeout: 0x10", "VERTEBRA_ELECTION_TIMEOUT=600", nil},
		{"shards: 6.7", "VERTEBRA_SHARDS=6.7", nil},
		{"replicas: 3e0", "VERTEBRA_REPLICAS=three", nil},
		{"read-leases: 2", "VERTEBRA_READ_LEASES=on", nil},
		{"read-leases:", "VERTEBRA_READ_LEASES=", func(s settings) bool { return s.ReadLeases == leasesAuto }},
		{"read-leases: Auto", "VERTEBRA_READ_LEASES=AUTO", func(s settings) bool { return s.ReadLeases == leasesAuto }},
		{"read-leases: True", "VERTEBRA_READ_LEASES=1", func(s settings) bool { return s.ReadLeases == leasesAlways }},
		{"read-leases: false", "VERTEBRA_READ_LEASES=0", func(s settings) bool { return s.ReadLeases.chosen() == "false" }},
		{"audit: off", "VERTEBRA_AUDIT=no", nil},
		{"public-url: http://a, http://b", "", nil},
		{"public-url: ['http://a, http://b']", "", nil},
		{"reading-dc: {a: b}", "", nil},
		{"reading-dc: [[a]]", "", nil},
		{"shards: [6]", "", nil},
		{"shards: 010", "VERTEBRA_SHARDS=010", func(s settings) bool { return s.Shards == 10 }},
		{"shards:", "VERTEBRA_SHARDS=", func(s settings) bool { return s.Shards == 6 }},
		{"audit: ~", "VERTEBRA_AUDIT=", func(s settings) bool { return s.Audit }},
		{"audit: False", "VERTEBRA_AUDIT=0", func(s settings) bool { return !s.Audit }},
		{"audit-local: 36h", "VERTEBRA_AUDIT_LOCAL=36h", func(s settings) bool { return s.AuditLocal == 36*time.Hour }},
		{"dc: 007", "VERTEBRA_DC=007", func(s settings) bool { return s.DataCentre == "007" }},
		{"reading-dc: a", "VERTEBRA_READING_DC=a,", func(s settings) bool { return reflect.DeepEqual(s.ReadingCentres, []string{"a"}) }},
		{"reading-dc: [a, b]", "VERTEBRA_READING_DC=a, b", func(s settings) bool { return reflect.DeepEqual(s.ReadingCentres, []string{"a", "b"}) }},
	} {
		args := []string{"--node-id", "n1", "--data", "data", "--access", "gateway"}
		name, _, _ := strings.Cut(test.line, ":")
		if name != "dc" {
			args = append(args, "--dc", "leeds")
		}
		check := func(said string, s settings, err error) {
			t.Helper()
			if test.want == nil && (err == nil || !strings.Contains(err.Error(), name)) || test.want != nil && (err != nil || !test.want(s)) {
				t.Errorf("%s: %+v, %v", said, s, err)
			}
		}
		s, err := newTestProgram().serveSettings(t, append(args, "--config", writeFile(t, test.line+"\n"))...)
		check(test.line, s, err)
		if test.variable != "" {
			s, err = newTestProgram(test.variable).serveSettings(t, args...)
			check(test.variable, s, err)
		}
	}
}

// 010 is ten on the command line, as it is in the file.
func TestFlagsAreDecimal(t *testing.T) {
	p := newTestProgram()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	args := append([]string{"serve"}, serveArgs("--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--shards", "010")...)
	if status := p.run(ctx, args); status != 0 || p.node.settings.Shards != 10 {
		t.Errorf("status %d, %d shards: %s", status, p.node.settings.Shards, p.err.String())
	}
}

// All invalid settings are reported together, by name.
func TestServeNamesEveryFault(t *testing.T) {
	_, err := newTestProgram().serveSettings(t,
		"--node-id", "N 1", "--http", "8080", "--grpc", "0.0.0.0:9090", "--admin", "127.0.0.1:99999", "--peer", "example.com:1",
		"--gossip", "127.0.0.1:7", "--shards", "0", "--replicas", "10", "--bootstrap-expect", "10", "--join", "n2",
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
		s, err := newTestProgram().serveSettings(t, serveArgs(test.args...)...)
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
		_, err := newTestProgram().serveSettings(t, serveArgs(strings.Fields(test.args)...)...)
		if (err == nil) != (test.fault == "") || err != nil && !strings.Contains(err.Error(), test.fault) {
			t.Errorf("%s: %v", test.args, err)
		}
	}
}

func TestTwoListenersAtOneAddress(t *testing.T) {
	_, err := newTestProgram().serveSettings(t, serveArgs("--grpc", "127.0.0.1:8080")...)
	if err == nil || !strings.Contains(err.Error(), `--grpc: "127.0.0.1:8080" is the address of --http already`) {
		t.Errorf("got %v", err)
	}
	if _, err := newTestProgram().serveSettings(t, serveArgs("--grpc", "127.0.0.1:0", "--http", "127.0.0.1:0")...); err != nil {
		t.Errorf("any free port, twice: %v", err)
	}
}

func TestIsLoopback(t *testing.T) {
	for address, want := range map[string]bool{
		"127.0.0.1:1": true, "127.9.9.9:1": true, "[::1]:1": true, "localhost:1": true,
		":1": false, "0.0.0.0:1": false, "[::]:1": false, "10.0.0.1:1": false, "localhost.example:1": false, "127.0.0.1": false,
	} {
		if isLoopback(address) != want {
			t.Errorf("%s: %v", address, !want)
		}
	}
}

// Usage errors name the flag instead of exposing a library's error.
func TestUsageErrorNamesFlag(t *testing.T) {
	for want, args := range map[string][]string{
		`required flag(s) "ods" not set`:  {"mailbox", "add", "X26ABC1"},
		"--since: is not a time such as ": {"events", "replay", "--mailbox", "X26ABC1", "--since", "2026-11-20"},
	} {
		p := newTestProgram()
		if status := p.run(t.Context(), args); status != exitUsage || !strings.Contains(p.err.String(), want) {
			t.Errorf("%v: status %d, %s", args, status, p.err.String())
		}
	}
}

func TestUsageErrors(t *testing.T) {
	for _, args := range [][]string{
		{"dev", "--nodes", "10"}, {"dev", "--wan", "uk"}, {"dev", "--access", "gateway"}, {"dev", "--patients", "-1"},
		{"dev", "--nodes", "2", "--wan", "missing.json"}, {"dev", "--lab-disk", "x"}, {"certs", "dev", "--out", "x"},
		{"certs", "dev", "--nodes", "n1"}, {"certs", "dev", "--out", "x", "--nodes", "n1,n1"}, {"certs", "dev", "--out", "x", "--nodes", "gateway"},
		{"certs", "dev", "--out", "x", "--nodes", "N1"}, {"certs", "dev", "--out", "x", "--nodes", "n1", "--days", "0"},
		{"certs", "dev", "--out", "x", "--nodes", "n1", "--host", "a:1"},
		{"dev", "--bootstrap-expect", "1"}, {"dev", "extra"}, {"serve"}, {"nonsense"},
		{"generate", "--patients", "0"}, {"generate", "--patients", "1000000000"},
		{"load"}, {"load", "-", "--grpc", "example.com:1"}, {"load", "-", "--batch", "1001"}, {"load", "-", "--in-flight", "0"},
		{"load", "-", "--application", "a", "--token", "b"},
		{"check"}, {"recover"},
	} {
		p := newTestProgram()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // a wrongly accepted command would run for ever
		status := p.run(ctx, args)
		cancel()
		if status != exitUsage {
			t.Errorf("%v: status %d, %s", args, status, p.err.String())
		}
	}
}

// serve rejects a list of addresses in VERTEBRA_ADMIN.
func TestTheListOfAdminAddressesStartsNoNode(t *testing.T) {
	p := newTestProgram("VERTEBRA_ADMIN=127.0.0.1:7071,127.0.0.1:7072")
	if _, err := p.serveSettings(t, serveArgs()...); err == nil || !strings.Contains(err.Error(), "unset VERTEBRA_ADMIN") {
		t.Errorf("%v", err)
	}
	p = newTestProgram("VERTEBRA_OPERATOR_ADMIN=127.0.0.1:7071,127.0.0.1:7072")
	if _, err := p.serveSettings(t, serveArgs()...); err != nil || p.err.String() != "" {
		t.Errorf("under the name for operators: %v, %s", err, p.err.String())
	}
}
