package edge

import (
	"context"
	"log/slog"
	"strings"
)

// ServerLogHandler assigns levels to the lines of an http.Server's ErrorLog. Problems with one client are logged at debug
// level, because a load balancer's TCP check causes one every second. Server problems are warnings, and panics are
// errors.
type ServerLogHandler struct{ slog.Handler }

// Enabled implements slog.Handler. The level is not known until Handle sees the message.
func (ServerLogHandler) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler. net/http prefixes both server problems and failed handshakes with "http: ".
func (s ServerLogHandler) Handle(ctx context.Context, r slog.Record) error {
	r.Level = slog.LevelDebug
	switch {
	case strings.Contains(r.Message, "panic serving"):
		r.Level = slog.LevelError
	case strings.HasPrefix(r.Message, "http: ") && !strings.HasPrefix(r.Message, "http: TLS handshake error"):
		r.Level = slog.LevelWarn
	}
	if !s.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return s.Handler.Handle(ctx, r)
}
