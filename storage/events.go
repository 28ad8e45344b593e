package storage

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// databaseLogger adapts slog to pebble.Logger. Pebble logs every flush and compaction at info level, so that level is
// mapped to debug.
type databaseLogger struct {
	logger *slog.Logger
	fatal  func(error)
	errors *errorLimiter
}

// errorLimiter limits the errors logged per errorSpan. Pebble retries a failed flush indefinitely and logs each failure.
type errorLimiter struct {
	mu    sync.Mutex
	began time.Time
	count int
}

const (
	errorSpan       = 10 * time.Second
	maxLoggedErrors = 10
)

// Infof implements pebble.Logger.
func (l databaseLogger) Infof(format string, args ...any) {
	l.logger.Debug("storage", "database", fmt.Sprintf(format, args...))
}

// Errorf implements pebble.Logger.
func (l databaseLogger) Errorf(format string, args ...any) {
	l.errors.mu.Lock()
	if now := time.Now(); now.Sub(l.errors.began) >= errorSpan {
		l.errors.began, l.errors.count = now, 0
	}
	l.errors.count++
	reported := l.errors.count
	l.errors.mu.Unlock()
	if reported <= maxLoggedErrors {
		l.logger.Error("storage engine error", "database", fmt.Sprintf(format, args...))
	}
	if reported == maxLoggedErrors {
		l.logger.Error("storage: too many errors; suppressing further ones for up to 10 seconds")
	}
}

// Fatalf implements pebble.Logger and so must not return. It panics rather than exiting, so that callers and tests can
// observe the cause.
func (l databaseLogger) Fatalf(format string, args ...any) {
	err := fmt.Errorf("storage: fatal: "+format, args...)
	for _, a := range args {
		if cause, ok := a.(error); ok && noSpace(cause) != cause {
			err = fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
	}
	l.logger.Error("fatal storage error; check the disk and restart the node", "fatal", err)
	if l.fatal != nil {
		l.fatal(err)
	}
	panic(err)
}

func newEventListener(e Events, log databaseLogger) *pebble.EventListener {
	// Pebble's default handler exits the process and prints the corrupt table's first and last keys. The read that
	// found the corruption still returns an error.
	l := &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}
	if e.Damaged != nil {
		l.DataCorruption = func(info pebble.DataCorruptionInfo) { e.Damaged(damagedTable(info.Path)) }
	}
	l.BackgroundError = func(err error) {
		if e.BackgroundError != nil {
			e.BackgroundError(noSpace(err))
		} else {
			log.Errorf("background error: %s", err)
		}
		time.Sleep(failurePause)
	}
	return l
}

// failurePause delays the retry of failed background work, which pebble would otherwise repeat in a busy loop. It is
// short because pebble holds its lock during the callback.
const failurePause = 10 * time.Millisecond
