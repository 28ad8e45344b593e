package pacing

import (
	"sync"
	"time"
)

// In each LogWindow, a [LogLimit] allows one line for each subject, and at most MaxLogLines.
const (
	LogWindow   = time.Minute
	MaxLogLines = 100
)

// LogLimit limits the rate of repeated log lines. The zero value is ready, and safe for concurrent use.
type LogLimit struct {
	mu sync.Mutex
	// logged holds the subjects of the window that started at began.
	logged map[string]bool
	began  time.Time
}

// Allow reports whether to log a line about a subject now.
func (l *LogLimit) Allow(subject string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.began) >= LogWindow {
		l.logged, l.began = map[string]bool{}, now
	}
	if l.logged[subject] || len(l.logged) >= MaxLogLines {
		return false
	}
	l.logged[subject] = true
	return true
}
