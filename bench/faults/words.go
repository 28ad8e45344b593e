package faults

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
)

// words imitates a container's log driver. A node logs into a named pipe, and a reader copies the pipe to the log file.
// The reader can stall or close the pipe.
type words struct {
	pipe, log string

	mu sync.Mutex
	// moved is signalled when the fields below change.
	moved *sync.Cond
	// reader is nil while the pipe is closed. stalled asks the reader to stop after its next read, and parked is set
	// once it has.
	reader          *os.File
	stalled, parked bool
	// marked and read count the marks written and read. A mark is a zero byte that is not copied to the log. When the
	// counts are equal, all earlier output is in the log.
	marked, read int
}

// listen creates the pipe and starts reading it.
func listen(pipe, log string) (*words, error) {
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		return nil, err
	}
	w := &words{pipe: pipe, log: log}
	w.moved = sync.NewCond(&w.mu)
	return w, w.hear()
}

// open returns a write end for a node's process. Writes block while the pipe is full.
func (w *words) open() (*os.File, error) {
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
func (w *words) stall() error {
	w.mu.Lock()
	w.stalled = true
	w.mu.Unlock()
	if err := w.mark(false); err != nil { // wakes a reader that waits for a line
		return err
	}
	w.mu.Lock()
	for w.reader != nil && !w.parked {
		w.moved.Wait()
	}
	w.mu.Unlock()
	return w.mark(true)
}

// goOn resumes a stalled reader.
func (w *words) goOn() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stalled = false
	w.moved.Broadcast()
}

// leave closes the read end, discarding any unread output.
func (w *words) leave() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reader == nil {
		return nil
	}
	err := w.reader.Close()
	w.stalled = false
	w.moved.Broadcast()
	for w.reader != nil {
		w.moved.Wait()
	}
	return err
}

// hear starts the reader unless it is running.
func (w *words) hear() error {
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
func (w *words) copy(reader io.Reader, log io.WriteCloser) {
	piece := make([]byte, 64<<10)
	for {
		n, err := reader.Read(piece)
		said := bytes.ReplaceAll(piece[:n], []byte{0}, nil)
		if _, failed := log.Write(said); err == nil {
			err = failed
		}
		w.mu.Lock()
		w.read += n - len(said)
		for w.stalled && err == nil {
			w.parked = true
			w.moved.Broadcast()
			w.moved.Wait()
		}
		w.parked = false
		if err != nil {
			_ = log.Close() // a failed write loses output without affecting the node
			w.reader = nil
		}
		w.moved.Broadcast()
		w.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// mark writes one mark or, if full is set, fills the pipe with marks.
func (w *words) mark(full bool) error {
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

// settle waits until all output so far is in the log file.
func (w *words) settle() error {
	w.goOn()
	if err := w.mark(false); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.reader != nil && w.read < w.marked {
		w.moved.Wait()
	}
	return nil
}
