package system

import (
	"context"
	"strings"
	"testing"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/lab/testenv"
)

// 010 is ten on the command line, as it is in the file.
func TestFlagsAreDecimal(t *testing.T) {
	p := newTestProgram()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	args := append([]string{"serve"}, cmdtest.ServeArgs("--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--shards", "010")...)
	if status := p.Run(ctx, args); status != 0 || p.node.settings.Shards != 10 {
		t.Errorf("status %d, %d shards: %s", status, p.node.settings.Shards, p.err.String())
	}
}

// Usage errors name the flag instead of exposing a library's error.
func TestUsageErrorNamesFlag(t *testing.T) {
	for want, args := range map[string][]string{
		"the first line must be the pass": {"mailbox", "add", "X26ABC1", "--secrets", "-"},
		"--since: is not a time such as ": {"events", "replay", "--mailbox", "X26ABC1", "--since", "2026-11-20"},
	} {
		p := newTestProgram()
		if status := p.Run(t.Context(), args); status != cli.ExitUsage || !strings.Contains(p.err.String(), want) {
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
		ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout) // a wrongly accepted command would run for ever
		status := p.Run(ctx, args)
		cancel()
		if status != cli.ExitUsage {
			t.Errorf("%v: status %d, %s", args, status, p.err.String())
		}
	}
}
