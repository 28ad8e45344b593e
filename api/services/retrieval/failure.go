package retrieval

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"

	"vertebra/consensus/pacing"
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

// failureLog logs failures at a limited rate. It is safe for concurrent use.
type failureLog struct {
	log   *slog.Logger
	limit pacing.LogLimit
}

func (l *failureLog) record(q *request, f *failure) {
	if l.limit.Allow(q.receiver.ASID + string(f.cause)) {
		l.log.Warn("a request to a provider failed", "receiver", q.receiver.ASID, "host", q.url.Host,
			"cause", string(f.cause), "detail", f.detail)
	}
}
