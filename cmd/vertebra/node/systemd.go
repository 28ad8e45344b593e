package node

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"vertebra/consensus/pacing"
)

const (
	// reloadSocketName is the socket in the unit's runtime directory through which systemd asks for a reload.
	reloadSocketName = "reload.sock"
	// notifyInterval is the time between two checks of the readiness that systemd is shown.
	notifyInterval = 500 * time.Millisecond
)

// Systemd connects a node to the unit that runs it. A nil *Systemd does nothing.
type Systemd struct {
	// runtimeDir is the unit's RuntimeDirectory, or "".
	runtimeDir string
	log        *slog.Logger
	notify     func(state string) error
}

// NewSystemd returns nil unless the environment is that of a unit with Type=notify.
func NewSystemd(environ []string, log *slog.Logger) *Systemd {
	s := &Systemd{log: log}
	for _, variable := range environ {
		switch name, value, _ := strings.Cut(variable, "="); name {
		case "RUNTIME_DIRECTORY":
			s.runtimeDir, _, _ = strings.Cut(value, ":")
		case "NOTIFY_SOCKET":
			s.notify = func(state string) error {
				_, err := daemon.SdNotify(false, state)
				return err
			}
		}
	}
	if s.notify == nil {
		return nil
	}
	return s
}

// report tells systemd that the node has started when it is first ready. Until ctx ends, it keeps the unit's status line
// equal to the response of /readyz.
func (s *Systemd) report(ctx context.Context, ready func() error) {
	if s == nil {
		return
	}
	sent, warned := "", false
	for pacing.Sleep(ctx, notifyInterval) {
		state := daemon.SdNotifyReady + "\nSTATUS=ready" // systemd ignores a repeated READY
		if err := ready(); err != nil {
			state = "STATUS=not ready: " + strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		if state == sent {
			continue
		}
		if err := s.notify(state); err == nil {
			sent = state
		} else if !warned {
			warned = true
			s.log.Warn("cannot notify systemd; check that RestrictAddressFamilies allows AF_UNIX", "error", err)
		}
	}
}

// serveReloads listens on a socket in the unit's runtime directory until ctx ends. Each connection causes a reload, and
// receives its result. Unlike a signal, that lets the unit's ExecReload fail, and unlike the admin port, it needs no
// address or certificate. The socket is as private as its directory.
func (s *Systemd) serveReloads(ctx context.Context, r *Reloader) {
	if s == nil || s.runtimeDir == "" {
		return
	}
	listener, err := net.Listen("unix", filepath.Join(s.runtimeDir, reloadSocketName))
	if err != nil {
		s.log.Warn("cannot listen for reloads from systemd; send SIGHUP instead", "error", err)
		return
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for ctx.Err() == nil {
			conn, err := listener.Accept()
			if err != nil {
				pacing.Sleep(ctx, time.Second) // the process may be short of file descriptors
				continue
			}
			_ = json.NewEncoder(conn).Encode(r.Reload("systemd")) // the client may have disconnected
			_ = conn.Close()
		}
	}()
}
