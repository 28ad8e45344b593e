package edge

import (
	"context"
	"log/slog"
	"strings"
)

// ServerLines takes the lines of an HTTP server, whose ErrorLog is slog.NewLogLogger(ServerLines{h}, level), to a node's log.
// What a single client does is said at debug only: a load balancer that checks a port by TCP opens and closes a connection
// every second. What keeps the server from its work is a warning, and a panic an error.
type ServerLines struct{ slog.Handler }

// Enabled implements slog.Handler: only the line says its level.
func (ServerLines) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler. Package net/http begins with "http: " what concerns the server, and failed handshakes.
func (s ServerLines) Handle(ctx context.Context, r slog.Record) error {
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
