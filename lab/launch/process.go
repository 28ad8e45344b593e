package launch

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// ErrTimeout means that a process did not exit in time.
var ErrTimeout = errors.New("the process did not exit")

// Process is one execution of a program. It is safe for concurrent use.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{}
	err  error // written once, before done is closed
}

// Start starts a command and takes ownership of it. The caller must kill or stop the process, unless it exits by itself.
// The process has its own copy of any file among the command's streams, so the caller may close the file at once.
func Start(cmd *exec.Cmd) (*Process, error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, done: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	return p, nil
}

// StartLogged is like [Start], but writes both output streams to a file, which it creates or truncates.
func StartLogged(cmd *exec.Cmd, path string) (*Process, error) {
	log, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	return Start(cmd)
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Args returns the command line, starting with the program.
func (p *Process) Args() []string { return slices.Clone(p.cmd.Args) }

// Done returns a channel that is closed when the process has exited and all its output has been copied.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has not exited yet. A paused process is running.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Err returns the result of exec.Cmd.Wait, or nil while the process is running.
func (p *Process) Err() error {
	if p.Running() {
		return nil
	}
	return p.err
}

// ExitCode returns the exit status, or -1 if the process is running or was ended by a signal.
func (p *Process) ExitCode() int {
	if p.Running() {
		return -1
	}
	return p.cmd.ProcessState.ExitCode()
}

// Signal sends a signal. It returns os.ErrProcessDone if the process has exited.
func (p *Process) Signal(signal os.Signal) error { return p.cmd.Process.Signal(signal) }

// AwaitExit waits until the process has exited with any status, or returns [ErrTimeout] and leaves it running.
func (p *Process) AwaitExit(timeout time.Duration) error {
	select {
	case <-p.done:
		return nil
	case <-time.After(timeout):
		return fmt.Errorf("%w within %v", ErrTimeout, timeout)
	}
}

// Kill sends SIGKILL, unless the process has exited, and waits for it.
func (p *Process) Kill() {
	_ = p.Signal(os.Kill) // it may have exited
	<-p.done
}

// Stop sends SIGTERM and waits until the process has exited with any status. After the timeout, it kills the process
// and returns [ErrTimeout]. It returns os.ErrProcessDone if the process had already exited.
func (p *Process) Stop(timeout time.Duration) error {
	defer p.Kill()
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return p.AwaitExit(timeout)
}
