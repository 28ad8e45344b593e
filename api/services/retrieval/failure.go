package retrieval

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"
)

// cause is a kind of failure of a request to a provider.
type cause string

const (
	causeAddress    cause = "address not allowed"
	causeBusy       cause = "concurrency limit reached"
	causeConnect    cause = "cannot connect"
	causeTLS        cause = "TLS failed"
	causeNoResponse cause = "no valid response"
	causeTimeout    cause = "timeout"
	causeTooLarge   cause = "response too large"
	causeCutShort   cause = "response cut short"
)

// failure says why a request to a provider failed. It quotes neither the request nor the response, so it may be logged.
type failure struct {
	cause  cause
	detail string
}

// Error implements error.
func (f *failure) Error() string { return string(f.cause) }

// failureOf classifies an error of net/http, whose own text may quote a request or response. Its cause is usual, unless
// the error shows another.
func failureOf(err error, usual cause) *failure {
	if known, ok := errors.AsType[*failure](err); ok {
		return known
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		if op.Op == "remote error" || op.Op == "local error" { // an alert, such as for a rejected client certificate
			usual = causeTLS
		}
		return &failure{usual, op.Error()}
	}
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok { // in a renegotiation
		return &failure{causeTLS, invalid.Error()}
	}
	for _, end := range []error{errNoAlert, io.ErrUnexpectedEOF, io.EOF} {
		if errors.Is(err, end) {
			return &failure{usual, end.Error()}
		}
	}
	return &failure{usual, "malformed HTTP, or a closed connection"}
}

// In each failureWindow, the log gets one line for each receiver and cause, and at most maxFailureLines.
const (
	failureWindow   = time.Minute
	maxFailureLines = 100
)

// failureLog logs failures at a limited rate. It is safe for concurrent use.
type failureLog struct {
	log *slog.Logger

	mu sync.Mutex
	// logged holds the lines of the window that started at began.
	logged map[failureKey]bool
	began  time.Time
}

type failureKey struct {
	receiver string
	cause    cause
}

func (l *failureLog) record(q *request, f *failure) {
	if l.admit(failureKey{q.receiver.ASID, f.cause}) {
		l.log.Warn("a request to a provider failed", "receiver", q.receiver.ASID, "host", q.url.Host,
			"cause", string(f.cause), "detail", f.detail)
	}
}

func (l *failureLog) admit(key failureKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.began) >= failureWindow {
		l.logged, l.began = map[failureKey]bool{}, now
	}
	if l.logged[key] || len(l.logged) >= maxFailureLines {
		return false
	}
	l.logged[key] = true
	return true
}
