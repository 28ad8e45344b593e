package published

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"vertebra/api/server/outbound"
	"vertebra/consensus/dial"
)

// Fetch returns the document at a URL.
type Fetch func(ctx context.Context, url string) ([]byte, error)

const (
	// Timeout is the timeout for a fetch.
	Timeout  = 5 * time.Second
	maxBytes = 256 << 10
)

// WithTimeout returns a context that ends after [Timeout], not counting the wait for a name server.
func WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return dial.WithTimeout(ctx, Timeout, context.DeadlineExceeded)
}

var errTooLarge = errors.New("published: response is too large")

// status is the error for an unexpected HTTP status.
type status int

func (s status) Error() string {
	return "published: unexpected status " + strconv.Itoa(int(s))
}

// IsGone reports whether a fetch failed with status 404 or 410.
func IsGone(err error) bool {
	var s status
	return errors.As(err, &s) && (s == http.StatusNotFound || s == http.StatusGone)
}

// OverHTTP returns a Fetch that uses HTTP. Its errors may be logged.
func OverHTTP() Fetch {
	client := outbound.NewClient(Timeout)
	return func(ctx context.Context, url string) ([]byte, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return nil, outbound.Cause(err)
		}
		request.Header.Set("Accept", "application/json")
		response, err := client.Do(request)
		if err != nil {
			return nil, outbound.Cause(err)
		}
		defer func() { _ = response.Body.Close() }()
		if response.StatusCode != http.StatusOK {
			return nil, status(response.StatusCode)
		}
		text, err := io.ReadAll(io.LimitReader(response.Body, maxBytes+1))
		if err != nil {
			return nil, outbound.Cause(err)
		}
		if len(text) > maxBytes {
			return nil, errTooLarge
		}
		return bytes.TrimPrefix(text, []byte("\ufeff")), nil
	}
}
