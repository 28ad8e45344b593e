package storage

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// databaseLogger hands what pebble logs to slog. Pebble's "info" is a line per
// flush and compaction: debug, for us.
type databaseLogger struct {
	logger *slog.Logger
	fatal  func(error)
	errors *errorPace
}

// errorPace bounds how many errors are logged in errorSpan. Pebble tries a flush that failed again and again, with an error each time.
type errorPace struct {
	mu    sync.Mutex
	began time.Time
	said  int
}

const (
	errorSpan  = 10 * time.Second
	errorsSaid = 10
)

// Infof implements pebble.Logger.
func (l databaseLogger) Infof(format string, args ...any) {
	l.logger.Debug("storage", "database", fmt.Sprintf(format, args...))
}

// Errorf implements pebble.Logger.
func (l databaseLogger) Errorf(format string, args ...any) {
	l.errors.mu.Lock()
	if now := time.Now(); now.Sub(l.errors.began) >= errorSpan {
		l.errors.began, l.errors.said = now, 0
	}
	l.errors.said++
	said := l.errors.said
	l.errors.mu.Unlock()
	if said <= errorsSaid {
		l.logger.Error("storage", "database", fmt.Sprintf(format, args...))
	}
	if said == errorsSaid {
		l.logger.Error("storage: more errors follow, and are left out for some seconds")
	}
}

// Fatalf implements pebble.Logger, which says that it does not return. Exiting the
// process here would leave the caller no way to tell why, and a test none to look.
func (l databaseLogger) Fatalf(format string, args ...any) {
	err := fmt.Errorf("storage: fatal: "+format, args...)
	for _, a := range args {
		if cause, ok := a.(error); ok && noSpace(cause) != cause {
			err = fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
	}
	l.logger.Error("storage", "fatal", err)
	if l.fatal != nil {
		l.fatal(err)
	}
	panic(err)
}

func newEventListener(e Events, log databaseLogger) *pebble.EventListener {
	// Without this one pebble ends the process, and prints the keys that a damaged table begins
	// and ends with. Who reads of it gets an error as well.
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

// failurePause holds up background work that has failed. Pebble tries again at once, which takes a core for as long as the cause
// lasts. It holds its lock meanwhile, so the pause is short.
const failurePause = 10 * time.Millisecond
