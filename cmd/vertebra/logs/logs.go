package logs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/url"

	"google.golang.org/grpc/grpclog"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// TakeAll has what libraries give to the standard logger and to gRPC's come through a log too, so that every line of the
// process has its format and none is waited for.
func TakeAll(log *slog.Logger) {
	slog.SetDefault(log)
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, grpcErrors{log})) // the rest is about single connections
}

// grpcErrors takes the lines of gRPC's logger.
type grpcErrors struct{ to *slog.Logger }

// grpcStamp is the length of what gRPC's logger begins its errors with.
const grpcStamp = len("2006/01/02 15:04:05 ERROR: ")

// Write implements io.Writer, a line at a time.
func (w grpcErrors) Write(line []byte) (int, error) {
	w.to.Error("grpc: " + string(bytes.TrimSpace(line[min(grpcStamp, len(line)):])))
	return len(line), nil
}

// New returns a logger whose format is text or json. Whatever has the type of something about
// a person is redacted on its way out, so that no call site has to remember to:
// subjects by their own type, the others here.
func New(w io.Writer, format, level string) (*slog.Logger, error) {
	threshold, err := ParseLevel(level)
	if err != nil {
		return nil, err
	}
	return At(w, format, threshold), nil
}

// At is New with a level that may change.
func At(w io.Writer, format string, level slog.Leveler) *slog.Logger {
	options := &slog.HandlerOptions{Level: level, ReplaceAttr: redact}
	if format == "json" {
		return slog.New(newDigest(slog.NewJSONHandler(w, options)))
	}
	return slog.New(newDigest(slog.NewTextHandler(w, options)))
}

// redact replaces values whose type says that they may be about a person: an NHS
// number by the hash of its subject, bytes (bodies, keys) by their count, a URL
// (its path ends in a number, its query in a name) by its host.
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

// ParseLevel reads the name of a level: debug, info, warn or error.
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
	return 0, fmt.Errorf("%q is none of debug, info, warn, error", name)
}
