package sealed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// maxSourceBytes bounds the text of the keys: about a thousand versions.
	maxSourceBytes = 64 << 10
	// commandTimeout is the timeout for a key command.
	commandTimeout = 30 * time.Second
)

// FileSource reads the keys from a file.
type FileSource struct {
	// Path names the key file, which must pass CheckPrivate.
	Path string
}

// ErrWorldAccessible indicates that a file containing secrets is world-accessible.
var ErrWorldAccessible = errors.New("everybody can read it: chmod o= it")

// CheckPrivate returns [ErrWorldAccessible] if the file is world-accessible. Group access is allowed, because a non-root node
// needs it to read a mounted Kubernetes Secret. Symbolic links are followed.
func CheckPrivate(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return checkPrivate(path, info)
}

func checkPrivate(path string, info os.FileInfo) error {
	if mode := info.Mode().Perm(); mode&0o007 != 0 {
		return fmt.Errorf("%s has mode %04o: %w", path, mode, ErrWorldAccessible)
	}
	return nil
}

// Read implements Source.
func (s FileSource) Read(context.Context) ([]byte, error) {
	f, err := os.Open(s.Path)
	if err != nil {
		return nil, fmt.Errorf("sealed: keys: %w", err)
	}
	defer func() { _ = f.Close() }() // read only
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("sealed: keys: %w", err)
	}
	if err := checkPrivate(s.Path, info); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidKeys, err)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxSourceBytes+1))
	if err != nil {
		return nil, fmt.Errorf("sealed: keys: %w", err)
	}
	if len(text) > maxSourceBytes {
		clear(text)
		return nil, fmt.Errorf("%w: %s is larger than %d KiB", ErrInvalidKeys, s.Path, maxSourceBytes>>10)
	}
	return text, nil
}

// CommandSource reads the keys from the standard output of a shell command, such as the client of a key management
// service.
type CommandSource struct {
	// Command is passed to sh -c. It is visible in the process list and so must not contain a secret.
	Command string
}

// Read implements Source. Errors omit the command's stdout and stderr, which may contain secrets.
func (s CommandSource) Read(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var out bytes.Buffer
	run := exec.CommandContext(ctx, "/bin/sh", "-c", s.Command)
	run.Stdout = &limitedWriter{&out}
	run.WaitDelay = time.Second
	// Kill the whole process group on timeout. Otherwise each reload could leak a hung child of the shell.
	run.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	run.Cancel = func() error { return syscall.Kill(-run.Process.Pid, syscall.SIGKILL) }
	err := run.Run()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("no answer in %v", commandTimeout)
	}
	if err != nil {
		clear(out.Bytes())
		return nil, fmt.Errorf("%w: the key command failed: %w", ErrInvalidKeys, err)
	}
	return out.Bytes(), nil
}

var errTooLong = errors.New("sealed: the key command's output is too long")

// limitedWriter fails once its output would exceed maxSourceBytes.
type limitedWriter struct{ to *bytes.Buffer }

// Write implements io.Writer.
func (w *limitedWriter) Write(p []byte) (int, error) {
	if w.to.Len()+len(p) > maxSourceBytes {
		return 0, errTooLong
	}
	return w.to.Write(p)
}
