package faults

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
)

// logPipe imitates a container's log driver. A node logs into a named pipe, and a reader copies the pipe to the log file.
// The reader can stall or close the pipe.
type logPipe struct {
	pipe, log string

	mu sync.Mutex
	// changed is signalled when the fields below change.
	changed *sync.Cond
	// reader is nil while the pipe is closed. stalled asks the reader to stop after its next read, and parked is set
	// once it has.
	reader          *os.File
	stalled, parked bool
	// marked and read count the marks written and read. A mark is a zero byte that is not copied to the log. When the
	// counts are equal, all earlier output is in the log.
	marked, read int
}

// newLogPipe creates the pipe and starts reading it.
func newLogPipe(pipe, log string) (*logPipe, error) {
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		return nil, err
	}
	w := &logPipe{pipe: pipe, log: log}
	w.changed = sync.NewCond(&w.mu)
	return w, w.startReader()
}

// open returns a write end for a node's process. Writes block while the pipe is full.
func (w *logPipe) open() (*os.File, error) {
	fd, err := syscall.Open(w.pipe, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), w.pipe), nil
}

// stall stops the reader and fills the pipe, so that the next write blocks.
func (w *logPipe) stall() error {
	w.mu.Lock()
	w.stalled = true
	w.mu.Unlock()
	if err := w.mark(false); err != nil { // wakes a reader that waits for a line
		return err
	}
	w.mu.Lock()
	for w.reader != nil && !w.parked {
		w.changed.Wait()
	}
	w.mu.Unlock()
	return w.mark(true)
}

// resume resumes a stalled reader.
func (w *logPipe) resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stalled = false
	w.changed.Broadcast()
}

// closeReader closes the read end, discarding any unread output.
func (w *logPipe) closeReader() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reader == nil {
		return nil
	}
	err := w.reader.Close()
	w.stalled = false
	w.changed.Broadcast()
	for w.reader != nil {
		w.changed.Wait()
	}
	return err
}

// startReader starts the reader unless it is running.
func (w *logPipe) startReader() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reader != nil {
		return nil
	}
	log, err := os.OpenFile(w.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	// O_RDWR prevents an EOF between the exit of one process and the start of the next.
	reader, err := os.OpenFile(w.pipe, os.O_RDWR|syscall.O_NONBLOCK, 0)
	if err != nil {
		return errors.Join(err, log.Close())
	}
	w.reader, w.marked, w.read = reader, 0, 0
	go w.copy(reader, log)
	return nil
}

// copy reads until the reader is closed.
func (w *logPipe) copy(reader io.Reader, log io.WriteCloser) {
	piece := make([]byte, 64<<10)
	for {
		n, err := reader.Read(piece)
		text := bytes.ReplaceAll(piece[:n], []byte{0}, nil)
		_, failed := log.Write(text)
		if err == nil {
			err = failed
		}
		w.mu.Lock()
		w.read += n - len(text)
		for w.stalled && err == nil {
			w.parked = true
			w.changed.Broadcast()
			w.changed.Wait()
		}
		w.parked = false
		if err != nil {
			_ = log.Close() // a failed write loses output without affecting the node
			w.reader = nil
		}
		w.changed.Broadcast()
		w.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// mark writes one mark or, if full is set, fills the pipe with marks.
func (w *logPipe) mark(full bool) error {
	fd, err := syscall.Open(w.pipe, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errors.Is(err, syscall.ENXIO) {
		return nil // nothing reads it
	}
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	for size := 4096; size > 0; {
		if !full {
			size = 1
		}
		n, err := syscall.Write(fd, make([]byte, size))
		w.mu.Lock()
		w.marked += max(n, 0)
		w.mu.Unlock()
		switch {
		case errors.Is(err, syscall.EAGAIN) && full:
			size /= 2
		case errors.Is(err, syscall.EAGAIN): // it is full
			return nil
		case err != nil:
			return err
		case !full:
			return nil
		}
	}
	return nil
}

// flush waits until all output so far is in the log file.
func (w *logPipe) flush() error {
	w.resume()
	if err := w.mark(false); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.reader != nil && w.read < w.marked {
		w.changed.Wait()
	}
	return nil
}
