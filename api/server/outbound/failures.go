package outbound

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strings"
	"unicode"

	"vertebra/consensus/pacing"
)

// Failures logs failed calls at a limited rate. The zero value is ready, and safe for concurrent use.
type Failures struct{ limit pacing.LogLimit }

// Warn logs a failed call with the host and port of its URL, whose other parts may be secret. An error of net/http must
// have passed through [Cause].
func (f *Failures) Warn(log *slog.Logger, message, target string, err error) {
	host := ""
	if u, invalid := url.Parse(target); invalid == nil {
		port := "443"
		if u.Scheme == "http" {
			port = "80"
		}
		host = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port))
	}
	// Errors that differ only in a local port or a time have the same cause.
	cause := strings.Join(strings.FieldsFunc(err.Error(), unicode.IsDigit), "")
	if f.limit.Allow(message + host + cause) {
		log.Warn(message, "host", host, "error", err)
	}
}

// Cause returns the part of an HTTP client's error that may be logged. It quotes neither the URL nor the response.
func Cause(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	if network, ok := errors.AsType[net.Error](err); ok {
		return network
	}
	for _, known := range []error{io.EOF, io.ErrUnexpectedEOF, context.Canceled} {
		if errors.Is(err, known) {
			return known
		}
	}
	text, _, _ := strings.Cut(err.Error(), `"`)
	switch source, _, _ := strings.Cut(text, ": "); source {
	case "tls":
		return err
	case "http", "http2", "stream error":
		return errors.New(text)
	}
	return errors.New("the response is not valid HTTP")
}
