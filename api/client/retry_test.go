package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// lost stands for a request that reaches the server and gets no response.
const lost = -1

// respondWith returns a handler that responds with each status in turn, and then with 200.
func respondWith(retryAfter string, statuses ...int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if len(statuses) == 0 {
			return
		}
		status := statuses[0]
		statuses = statuses[1:]
		if status == lost {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Retry-After", retryAfter)
		w.Header().Set("Location", "https://"+n2+"/elsewhere")
		w.WriteHeader(status)
		if status == http.StatusConflict {
			fmt.Fprint(w, `{"issue":[{"details":{"coding":[{"code":"RESOURCE_VERSION_MISMATCH"}]}}]}`)
		}
	}
}

var (
	read       = Request{Path: "/" + nhsNumber, NHSNumber: nhsNumber}
	write      = Request{Method: "POST", Path: "/" + nhsNumber, NHSNumber: nhsNumber}
	idempotent = Request{Method: "POST", Path: "/" + nhsNumber, NHSNumber: nhsNumber, Idempotent: true}
)

func TestOnlySafeRequestsAreRetried(t *testing.T) {
	for name, tc := range map[string]struct {
		req      Request
		statuses []int // one for each expected attempt
		want     error
		unknown  bool
	}{
		"read":                         {read, []int{lost, 503, 429, 200}, nil, false},
		"read, out of attempts":        {read, []int{lost, lost, lost, lost}, ErrUnavailable, false},
		"idempotent":                   {idempotent, []int{lost, 504, 429, 200}, nil, false},
		"idempotent, out of attempts":  {idempotent, []int{503, 429, 429, 429}, ErrRateLimited, true},
		"idempotent, invalid":          {idempotent, []int{400}, ErrInvalid, false},
		"idempotent, internal error":   {idempotent, []int{500}, ErrOutcomeUnknown, true},
		"idempotent, lost and denied":  {idempotent, []int{lost, 403}, ErrForbidden, true},
		"idempotent, lost and too old": {idempotent, []int{lost, 409}, ErrConflict, false},
		"other write, lost":            {write, []int{lost}, ErrUnavailable, true},
		"other write, unavailable":     {write, []int{503}, ErrUnavailable, true},
		"other write, rate limited":    {write, []int{429}, ErrRateLimited, false},
		"export":                       {Request{Path: "/$export"}, []int{lost}, ErrUnavailable, true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fakeCluster) {
				retries := 0
				f.config.MaxAttempts, f.config.OnRetry = 4, func(context.Context, error) { retries++ }
				f.handle = respondWith("", tc.statuses...)
				_, err := f.connect().Do(t.Context(), tc.req)
				if !errors.Is(err, tc.want) || errors.Is(err, ErrOutcomeUnknown) != tc.unknown {
					t.Errorf("got %v, want %v with unknown outcome %v", err, tc.want, tc.unknown)
				}
				requests := f.takeRequests()
				if len(requests) != len(tc.statuses) || retries != len(requests)-1 {
					t.Fatalf("%d attempts and %d reported retries", len(requests), retries)
				}
				id := requests[0].Header.Get(headerRequestID)
				for i, r := range requests[1:] {
					if r.Header.Get(headerRequestID) != id || r.Host == requests[i].Host {
						t.Errorf("retry %d has a new request ID or the same node", i+1)
					}
				}
				e, ok := errors.AsType[*Error](err)
				if ok && (e.RequestID != id || strings.Contains(e.Error(), nhsNumber)) {
					t.Errorf("the error has the wrong request ID or an NHS number: %v", e)
				}
			})
		})
	}
}

func TestRetryAfterIsHonoured(t *testing.T) {
	for _, tc := range []struct {
		retryAfter string
		statuses   []int
		wait       time.Duration
		want       error
	}{
		{"7", []int{429}, 7 * time.Second, nil},
		{"Sat, 01 Jan 2000 00:00:09 GMT", []int{429}, 9 * time.Second, nil},
		{"3600", []int{429}, 0, ErrRateLimited},
		{"5", []int{503, 503}, 0, nil},
		{"5", []int{503, 503, 503}, 5 * time.Second, nil},
		{"3600", []int{503, 503, 503}, 0, ErrUnavailable},
	} {
		simulate(t, func(t *testing.T, f *fakeCluster) {
			f.handle = respondWith(tc.retryAfter, tc.statuses...)
			start := time.Now()
			_, err := f.connect().Do(t.Context(), read)
			if wait := time.Since(start).Truncate(time.Second); wait != tc.wait || !errors.Is(err, tc.want) {
				t.Errorf("%+v: waited %v: %v", tc, wait, err)
			}
		})
	}
}

func TestRedirectsAreNotFollowed(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.handle = respondWith("", http.StatusTemporaryRedirect)
		if _, err := f.connect().Do(t.Context(), read); err == nil || len(f.takeRequests()) != 1 {
			t.Errorf("the redirect was followed: %v", err)
		}
	})
}

func TestCloseCancelsRequests(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		c := f.connect()
		f.change(func() { f.latency = map[string]time.Duration{n1: time.Hour, n2: time.Hour, n3: time.Hour} })
		time.AfterFunc(time.Second, func() { _ = c.Close() })
		start := time.Now()
		for _, sent := range []bool{true, false} {
			_, err := c.Do(t.Context(), idempotent)
			if !errors.Is(err, ErrClosed) || errors.Is(err, ErrOutcomeUnknown) != sent ||
				time.Since(start) != time.Second {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
		}
	})
}
