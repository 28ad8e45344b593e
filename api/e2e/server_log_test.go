package e2e

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"vertebra/api/server/edge"
)

func TestServerLines(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	log := slog.NewLogLogger(edge.ServerLogHandler{Handler: slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug})}, slog.LevelWarn)
	for line, level := range map[string]string{
		"http: TLS handshake error from 192.0.2.1:1: EOF":                           "DEBUG",
		"http2: server: error reading preface from client 192.0.2.1:1: EOF":         "DEBUG",
		"timeout waiting for SETTINGS frames from 192.0.2.1:1":                      "DEBUG",
		"http: Accept error: accept4: too many open files; retrying in 5ms":         "WARN",
		"http: panic serving 192.0.2.1:1: runtime error: index out of range\nstack": "ERROR",
		"http2: panic serving 192.0.2.1:1: runtime error: index out of range":       "ERROR",
	} {
		out.Reset()
		log.Print(line)
		if got := out.String(); !strings.Contains(got, "level="+level+" ") || strings.Count(got, "\n") != 1 {
			t.Errorf("%q: %s", line, got)
		}
	}
}
