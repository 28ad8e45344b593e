package faults

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"vertebra/consensus/pacing"
	"vertebra/lab/diskfault"
	"vertebra/lab/freeport"
	"vertebra/lab/launch"
)

// ReadyTimeout is how long a node may take to be ready on a busy machine.
const ReadyTimeout = 90 * time.Second

// Node manages the successive processes that share a directory and addresses. It is safe for concurrent use.
type Node struct {
	// ID is the member ID of the first process. It stays the same when the member is replaced.
	ID, DataCentre                  string
	HTTP, GRPC, Admin, Peer, Gossip string
	// If set, TLS is the configuration of its clients, and LoadToken authorises Load.
	TLS       *tls.Config
	LoadToken string
	// ports reserves the original addresses, and moved those of a replacement at different addresses.
	ports, moved *freeport.Row
	// Dir holds the node's data and log. disk is the file that the process polls for disk faults.
	Dir, disk string
	Binary    string
	// If set, logPipe carries the process's log so that log faults can be injected. Otherwise the process writes to the
	// file directly.
	logPipe *logPipe

	mu sync.Mutex
	// member is the current member ID, and arguments its command line.
	member    string
	arguments []string
	process   *process
	paused    bool
	// crashes lists the unexpected exits.
	crashes []error
}

// process is one execution of a node's binary.
type process struct {
	*launch.Process
	// killed is set if the harness caused or allowed the exit.
	killed bool
}

// CrashError reports an unexpected exit of a process.
type CrashError struct {
	// Node is the node's ID, and Log the path of its log file.
	Node, Log string
	Err       error
}

// Error implements error.
func (e *CrashError) Error() string {
	return fmt.Sprintf("node %s exited unexpectedly: %v; see %s", e.Node, e.Err, e.Log)
}

// Unwrap returns the exit error.
func (e *CrashError) Unwrap() error { return e.Err }

// DataPath returns the node's data directory.
func (n *Node) DataPath() string { return filepath.Join(n.Dir, "data") }

// MemberID returns the current member ID.
func (n *Node) MemberID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.member
}

// reset sets the member ID and arguments for the next start, and deletes the data directory. No process may be
// running.
func (n *Node) reset(member string, arguments []string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.member, n.arguments = member, arguments
	return os.RemoveAll(n.DataPath())
}

// Release frees the node's ports and log pipe. Call it after the last process has exited.
func (n *Node) Release() error {
	err := n.ports.Close()
	if n.logPipe != nil {
		err = errors.Join(err, n.logPipe.flush(), n.logPipe.closeReader())
	}
	if n.moved != nil {
		err = errors.Join(err, n.moved.Close())
	}
	return err
}

// SetDisk atomically replaces the node's disk faults.
func (n *Node) SetDisk(f diskfault.Faults) error {
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	draft := n.disk + ".draft"
	if err := os.WriteFile(draft, text, 0o600); err != nil {
		return err
	}
	return os.Rename(draft, n.disk)
}

// ProcessID returns the process ID, or 0 if the node is not running.
func (n *Node) ProcessID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() {
		return 0
	}
	return n.process.PID()
}

func (n *Node) logPath() string { return filepath.Join(n.Dir, "log") }

// Start starts a process unless one is running.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.running() {
		return nil
	}
	n.noteCrash()
	log, err := n.openLog()
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(n.Binary, n.arguments...)
	cmd.Stdout, cmd.Stderr = log, log
	p, err := launch.Start(cmd)
	if err != nil {
		return err
	}
	n.process, n.paused = &process{Process: p}, false
	return nil
}

// openLog opens the destination of the process's output.
func (n *Node) openLog() (*os.File, error) {
	if n.logPipe != nil {
		return n.logPipe.open()
	}
	return os.OpenFile(n.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}

// running reports whether the process is alive. The caller holds n.mu.
func (n *Node) running() bool { return n.process != nil && n.process.Running() }

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	if p := n.allowExit(); p != nil {
		p.Kill()
	}
}

// allowExit allows the running process to exit without causing a finding, and returns it. It returns nil if there is
// none.
func (n *Node) allowExit() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() {
		return nil
	}
	n.process.killed = true
	return n.process
}

// Pause suspends the process with SIGSTOP.
func (n *Node) Pause() error { return n.signal(syscall.SIGSTOP, true) }

// Resume continues a paused process.
func (n *Node) Resume() error { return n.signal(syscall.SIGCONT, false) }

func (n *Node) signal(s syscall.Signal, paused bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() {
		return nil
	}
	n.paused = paused
	return n.process.Signal(s)
}

// responsive reports whether the process is running and not paused.
func (n *Node) responsive() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running() && !n.paused
}

// exitError returns a CrashError if the last process exited unexpectedly.
func (n *Node) exitError() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.crash()
}

// crash is like exitError, but the caller holds n.mu.
func (n *Node) crash() error {
	if n.process == nil || n.running() || n.process.killed {
		return nil
	}
	return &CrashError{Node: n.ID, Log: n.logPath(), Err: n.process.Err()}
}

// noteCrash records an unexpected exit before the process is replaced. The caller holds n.mu.
func (n *Node) noteCrash() {
	if err := n.crash(); err != nil {
		n.crashes = append(n.crashes, err)
		n.process = nil
	}
}

// allCrashes returns all unexpected exits of the node.
func (n *Node) allCrashes() []error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.noteCrash()
	return n.crashes
}

// stopTimeout bounds a graceful shutdown.
const stopTimeout = 15 * time.Second

// Stop sends SIGTERM, and kills the process if it does not exit in time.
func (n *Node) Stop() error {
	if p := n.allowExit(); p != nil {
		if err := p.Stop(stopTimeout); err != nil {
			return fmt.Errorf("faults: stop node %s: %w", n.ID, err)
		}
	}
	return nil
}

// WaitReady waits until /readyz returns 200.
func (n *Node) WaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ReadyTimeout)
	defer cancel()
	for {
		if n.Ready(ctx) {
			return nil
		}
		if err := n.exitError(); err != nil {
			return err
		}
		if err := Sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("faults: node %s is not ready: %w; see %s", n.ID, err, n.logPath())
		}
	}
}

// Ready reports whether /readyz returns 200.
func (n *Node) Ready(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if n.TLS != nil {
		return launch.Ready(ctx, "http://"+n.Admin)
	}
	return launch.Ready(ctx, "http://"+n.HTTP)
}

// Sleep sleeps for d, or returns the context's error if it is done first.
func Sleep(ctx context.Context, d time.Duration) error {
	if !pacing.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}
