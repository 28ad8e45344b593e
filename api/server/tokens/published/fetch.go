package published

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"
)

// Fetch returns the document at a URL.
type Fetch func(ctx context.Context, url string) ([]byte, error)

const (
	// Timeout is the timeout for a fetch.
	Timeout  = 5 * time.Second
	maxBytes = 256 << 10
)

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

// OverHTTP returns a Fetch that uses HTTP. It does not follow redirects, because the operator approved only one URL.
func OverHTTP() Fetch {
	client := &http.Client{Timeout: Timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return func(ctx context.Context, url string) ([]byte, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return nil, err
		}
		request.Header.Set("Accept", "application/json")
		response, err := client.Do(request)
		if err != nil {
			return nil, err
		}
		defer func() { _ = response.Body.Close() }()
		if response.StatusCode != http.StatusOK {
			return nil, status(response.StatusCode)
		}
		text, err := io.ReadAll(io.LimitReader(response.Body, maxBytes+1))
		if err == nil && len(text) > maxBytes {
			err = errTooLarge
		}
		return text, err
	}
}
