package certs

import (
	"log/slog"
	"os"
	"slices"
	"sync"
)

// watched caches a value that is parsed from files, and reloads it when they change. If the reload fails, the previous
// value stays in use: operators replace files one at a time, and a mistake must not stop a running node.
//
// The first load has no previous value, so a node does not start with files that a reload would reject.
//
// Each access costs one stat per file, which is negligible compared with a TLS handshake.
type watched[T any] struct {
	// files lists the inputs of read. Creating or removing one counts as a change.
	files []string
	read  func() (T, error)
	// retry retries a failed reload on every access, even if the files are unchanged. It is set when the outcome also
	// depends on the time or on the trusted CAs.
	retry bool
	// A successful reload calls the function with the new value, and a failed one logs the message.
	onReload       func(T)
	failureMessage string
	log            *slog.Logger

	mu      sync.Mutex
	last    T
	seen    []stamp // the files that last was read from
	tried   []stamp // the files whose failure was last logged
	problem error   // why the current files failed to load
}

// load reads the files for the first time.
func (w *watched[T]) load() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.adopt(stampsOf(w.files))
}

// adopt reads the files. It changes nothing if it fails.
func (w *watched[T]) adopt(now []stamp) error {
	value, err := w.read()
	if err != nil {
		return err
	}
	w.last, w.seen, w.tried = value, now, nil
	return nil
}

// get returns the current value, reloading it if necessary.
func (w *watched[T]) get() T {
	now, _ := w.refresh()
	return now
}

// refresh is like get, but also returns the error if the current files fail to load.
func (w *watched[T]) refresh() (T, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := stampsOf(w.files)
	if slices.EqualFunc(now, w.seen, stamp.same) {
		w.tried, w.problem = nil, nil
		return w.last, nil
	}
	tried := slices.EqualFunc(now, w.tried, stamp.same)
	if tried && !w.retry {
		return w.last, w.problem
	}
	err := w.adopt(now)
	w.problem = err
	if err != nil {
		if !tried {
			w.log.Warn(w.failureMessage, "file", w.files[0], "error", err)
		}
		w.tried = now
		return w.last, err
	}
	w.onReload(w.last)
	return w.last, nil
}

// stamp identifies a version of a file. info is nil if the file does not exist.
type stamp struct{ info os.FileInfo }

func stampsOf(files []string) []stamp {
	stamps := make([]stamp, len(files))
	for i, path := range files {
		if info, err := os.Stat(path); err == nil {
			stamps[i].info = info
		}
	}
	return stamps
}

// same includes the mode in the comparison, so that a world-readable key is loaded once its permissions are fixed.
func (s stamp) same(other stamp) bool {
	if s.info == nil || other.info == nil {
		return s.info == nil && other.info == nil
	}
	return os.SameFile(s.info, other.info) && s.info.Size() == other.info.Size() &&
		s.info.ModTime().Equal(other.info.ModTime()) && s.info.Mode() == other.info.Mode()
}
