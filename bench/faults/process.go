package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"vertebra/lab/freeport"
	"vertebra/lab/labdisk"
)

// readyPatience is how long a node may take to be ready on a busy machine.
const readyPatience = 90 * time.Second

// node is one place for a process: its addresses and folder stay, processes come and go.
// Its methods may be called from several goroutines.
type node struct {
	// id names the place, and the node that founded the cluster there.
	id, dataCentre                  string
	http, grpc, admin, peer, gossip string
	// ports are the place's own. Once another node stands there at other addresses, moved has
	// these.
	ports, moved *freeport.Row
	// dir holds the node's data and its log; disk is a file that the process reads again
	// when it changes.
	dir, disk string
	binary    string
	// words takes what the processes say, if that is to be broken; else they write to the log themselves.
	words *words

	mu sync.Mutex
	// member is the node that stands there now; arguments are its process's.
	member    string
	arguments []string
	process   *process
	paused    bool
	// crashes are the processes that ended by themselves.
	crashes []error
}

// process is one life of a node.
type process struct {
	command *exec.Cmd
	log     *os.File
	done    chan struct{}
	err     error // once done
	// killed says that its end was made or allowed.
	killed bool
}

// EndedError is a process that ended by itself.
type EndedError struct {
	// Node is the node's id, Log the file that has its last words.
	Node, Log string
	Err       error
}

// Error implements error.
func (e *EndedError) Error() string {
	return fmt.Sprintf("node %s ended by itself: %v; see %s", e.Node, e.Err, e.Log)
}

// Unwrap returns how the process ended.
func (e *EndedError) Unwrap() error { return e.Err }

func (n *node) dataPath() string { return filepath.Join(n.dir, "data") }

// now returns the node that stands here.
func (n *node) now() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.member
}

// become makes another node stand here from the next start on, with an empty folder.
// No process may be running.
func (n *node) become(member string, arguments []string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.member, n.arguments = member, arguments
	return os.RemoveAll(n.dataPath())
}

// release lets others have the ports, once the last process has ended.
func (n *node) release() error {
	err := n.ports.Close()
	if n.words != nil {
		err = errors.Join(err, n.words.settle(), n.words.leave())
	}
	if n.moved != nil {
		err = errors.Join(err, n.moved.Close())
	}
	return err
}

// setDisk puts what is wrong with the node's disk in place as a whole: the process reads the file again.
func (n *node) setDisk(f labdisk.Faults) error {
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

// processID is 0 when there is no process.
func (n *node) processID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() {
		return 0
	}
	return n.process.command.Process.Pid
}

func (n *node) logPath() string { return filepath.Join(n.dir, "log") }

// start starts a process unless one is running.
func (n *node) start() error {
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
	p := &process{command: exec.Command(n.binary, n.arguments...), log: log, done: make(chan struct{})}
	p.command.Stdout, p.command.Stderr = log, log
	if err := p.command.Start(); err != nil {
		return errors.Join(err, log.Close())
	}
	go func() {
		err := p.command.Wait()
		p.err = errors.Join(err, log.Close())
		close(p.done)
	}()
	n.process, n.paused = p, false
	return nil
}

// openLog opens what a process writes its log to.
func (n *node) openLog() (*os.File, error) {
	if n.words != nil {
		return n.words.open()
	}
	return os.OpenFile(n.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}

// running reports whether there is a process. The lock is held.
func (n *node) running() bool {
	if n.process == nil {
		return false
	}
	select {
	case <-n.process.done:
		return false
	default:
		return true
	}
}

// kill ends the process as a crash does.
func (n *node) kill() {
	n.mu.Lock()
	p := n.process
	if n.running() {
		p.killed = true
		_ = p.command.Process.Kill() // it may have ended meanwhile
	}
	n.mu.Unlock()
	if p != nil {
		<-p.done
	}
}

// excuse allows the process to end by itself from now on.
func (n *node) excuse() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.running() {
		n.process.killed = true
	}
}

// pause stops the process with SIGSTOP; resume lets it go on.
func (n *node) pause() error  { return n.signal(syscall.SIGSTOP, true) }
func (n *node) resume() error { return n.signal(syscall.SIGCONT, false) }

func (n *node) signal(s syscall.Signal, paused bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.running() {
		return nil
	}
	n.paused = paused
	return n.process.command.Process.Signal(s)
}

// answers reports whether the node has a process that is not stopped.
func (n *node) answers() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running() && !n.paused
}

// ended returns an EndedError if the last process ended without having been killed.
func (n *node) ended() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.crash()
}

// crash is ended with the lock held.
func (n *node) crash() error {
	if n.process == nil || n.running() || n.process.killed {
		return nil
	}
	return &EndedError{Node: n.id, Log: n.logPath(), Err: n.process.err}
}

// noteCrash keeps it in mind, before another process takes the place. The lock is held.
func (n *node) noteCrash() {
	if err := n.crash(); err != nil {
		n.crashes = append(n.crashes, err)
		n.process = nil
	}
}

// allCrashes lists every process of the node that ended by itself.
func (n *node) allCrashes() []error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.noteCrash()
	return n.crashes
}

// stopPatience is for the end of a process that was asked to end.
const stopPatience = 15 * time.Second

// stop ends the process in order, and kills it when it takes too long.
func (n *node) stop() error {
	n.mu.Lock()
	p := n.process
	if p == nil || !n.running() {
		n.mu.Unlock()
		return nil
	}
	p.killed = true // told to
	err := p.command.Process.Signal(syscall.SIGTERM)
	n.mu.Unlock()
	limit := time.NewTimer(stopPatience)
	defer limit.Stop()
	select {
	case <-p.done:
		return err
	case <-limit.C:
		n.kill()
		return fmt.Errorf("faults: node %s did not stop within %v of SIGTERM", n.id, stopPatience)
	}
}

// waitReady returns when /readyz answers 200.
func (n *node) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyPatience)
	defer cancel()
	for {
		if n.ready(ctx) {
			return nil
		}
		if err := n.ended(); err != nil {
			return err
		}
		if err := wait(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("faults: node %s is not ready: %w; see %s", n.id, err, n.logPath())
		}
	}
}

func (n *node) ready(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.http+"/readyz", nil)
	if err != nil {
		return false
	}
	request.Close = true // no connection outlives a process
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// wait waits for a time, or returns the context's error when that ends first.
func wait(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
