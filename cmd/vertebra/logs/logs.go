package logs

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"strings"

	"google.golang.org/grpc/grpclog"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// RedirectLibraries redirects the standard logger and gRPC's logger to log, so that library messages use the same format and
// never block.
func RedirectLibraries(log *slog.Logger) {
	slog.SetDefault(slog.New(standardLog{log.Handler()}))
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, grpcErrors{log})) // lower levels are per-connection noise
}

// standardLog handles the messages of the standard logger. If a server sends more than its Content-Length, net/http logs
// the excess, which for the retrieval proxy is part of a patient's record.
type standardLog struct{ slog.Handler }

// Handle implements slog.Handler.
func (h standardLog) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "Unsolicited response") {
		r.Message = "an HTTP server sent data after the end of its response"
	}
	return h.Handler.Handle(ctx, r)
}

// grpcErrors adapts gRPC's error output to slog.
type grpcErrors struct{ to *slog.Logger }

// grpcStamp is the length of the prefix on gRPC's error lines.
const grpcStamp = len("2006/01/02 15:04:05 ERROR: ")

// Write implements io.Writer. Each call must pass one line.
func (w grpcErrors) Write(line []byte) (int, error) {
	w.to.Error("grpc: " + string(bytes.TrimSpace(line[min(grpcStamp, len(line)):])))
	return len(line), nil
}

// New returns a logger in the format "text" or "json". It redacts values that may hold patient data by their type, so
// that callers need not. A record.Subject redacts itself.
func New(w io.Writer, format, level string) (*slog.Logger, error) {
	threshold, err := ParseLevel(level)
	if err != nil {
		return nil, err
	}
	return NewWithLeveler(w, format, threshold), nil
}

// NewWithLeveler is like [New], but accepts a level that can change at run time.
func NewWithLeveler(w io.Writer, format string, level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: redact}
	if format == "json" {
		return slog.New(newDigest(slog.NewJSONHandler(w, options)))
	}
	return slog.New(newDigest(slog.NewTextHandler(w, options)))
}

// redact replaces values whose type may hold patient data. An NHS number becomes a hash, and bytes become their length.
// A URL becomes its host, because the path may hold an NHS number and the query a name.
func redact(_ []string, a slog.Attr) slog.Attr {
	switch v := a.Value.Any().(type) {
	case fhir.Number:
		a.Value = record.Subject(v).LogValue()
	case []byte:
		a.Value = slog.StringValue(fmt.Sprintf("[%d bytes]", len(v)))
	case json.RawMessage:
		a.Value = slog.StringValue(fmt.Sprintf("[%d bytes]", len(v)))
	case *url.URL:
		a.Value = slog.StringValue("[url at " + v.Host + "]")
	}
	return a
}

// ParseLevel parses "debug", "info", "warn" or "error".
func ParseLevel(name string) (slog.Level, error) {
	switch name {
	case "debug":
		return slog.LevelDebug, nil
	case "info":
		return slog.LevelInfo, nil
	case "warn":
		return slog.LevelWarn, nil
	case "error":
		return slog.LevelError, nil
	}
	return 0, fmt.Errorf("%q is not debug, info, warn or error", name)
}
