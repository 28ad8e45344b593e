package bench

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"vertebra/bench/call"
	"vertebra/bench/drive"
	"vertebra/bench/outcome"
	"vertebra/bench/profile"
)

// readFor reads patients with one client, and returns the results.
func readFor(t *testing.T, target Target, pacing drive.Pacing, d time.Duration) outcome.Operation {
	t.Helper()
	recorder := outcome.NewRecorder(time.Now())
	s := LoadSettings{Mix: Mixes()[0], Protocol: HTTP, Clients: 1, People: 100}
	load := newLoadGenerator([]Target{target}, s, recorder, []operationFunc{(*loadClient).drawRead})
	defer load.Close()
	if _, err := drive.Run(t.Context(), load.Clients(), pacing, d); err != nil {
		t.Fatal(err)
	}
	return recorder.End()[0]
}

func TestRetriesAreCountedAndTimed(t *testing.T) {
	for _, test := range []struct{ attempts, retries, failures int64 }{{0, 0, 1}, {2, 1, 1}, {3, 2, 0}} {
		synctest.Test(t, func(t *testing.T) {
			attempts := map[string]int{}
			dial := serveInBubble(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				id := r.Header.Get("X-Request-Id")
				if attempts[id]++; attempts[id] < 3 {
					w.Header().Set("Retry-After", "1")
					w.WriteHeader(http.StatusTooManyRequests)
				}
				fmt.Fprintf(w, `{"id":%q}`, path.Base(r.URL.Path))
			}))
			o := readFor(t, Target{HTTP: "localhost", Attempts: int(test.attempts), dial: dial}, drive.Pacing{}, 0)
			if o.Retries != test.retries || o.Errors["HTTP 429"] != test.failures || o.Count != 1-test.failures ||
				o.Count == 1 && o.Latency.Max() < 2*time.Second {
				t.Errorf("%+v: got %+v with latency %v", test, o, o.Latency.Max())
			}
		})
	}
}

func TestUnaryCallsRetryOnlyTransientErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for code, want := range map[codes.Code]int64{
			codes.OK: 0, codes.NotFound: 0, codes.Unavailable: 2, codes.ResourceExhausted: 2,
		} {
			c := &grpcConn{target: Target{Attempts: 3}}
			err := c.invoke(t.Context(), "", nil, nil, nil,
				func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
					return status.Error(code, "")
				})
			if got := c.takeRetries(); got != want || status.Code(err) != code {
				t.Errorf("%v: %d retries and %v, want %d", code, got, err, want)
			}
		}
	})
}

func TestRunOutlivesItsTokens(t *testing.T) {
	p, err := profile.New()
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		dial := serveInBubble(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// A token is the time at which it expires.
			expires, _ := time.Parse(time.RFC3339, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
			switch {
			case r.URL.Path == "/oauth2/token":
				fmt.Fprintf(w, `{"access_token":%q,"expires_in":"599"}`, time.Now().Add(10*time.Minute).Format(time.RFC3339))
			case time.Now().After(expires):
				w.WriteHeader(http.StatusUnauthorized)
			default:
				fmt.Fprintf(w, `{"id":%q}`, path.Base(r.URL.Path))
			}
		}))
		targets := []Target{{HTTP: "localhost", GRPC: "unused", dial: dial}}
		signOut, err := SignIn(t.Context(), targets, p)
		if err != nil {
			t.Fatal(err)
		}
		defer signOut()
		o := readFor(t, targets[0], drive.Pacing{Rate: drive.Steady(0.1)}, 30*time.Minute)
		if o.Count < 100 || o.Wrong()+o.Retries > 0 {
			t.Errorf("%d successes, %d retries, failures %v", o.Count, o.Retries, o.Errors)
		}
	})
}

func TestStreamReopensWithANewToken(t *testing.T) {
	_, target := startNode(t, someSettings())
	var current string
	target.tokens = func(context.Context, call.Caller) (string, error) { return current, nil }
	stream, err := newSession(target, Stream)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.close()
	req := readRequest{numbers: []string{string(someSettings().Generator().Number(0))}}
	for _, current = range []string{"expired", token} {
		if resp, err := stream.read(t.Context(), req); err != nil || (resp[0].fault == "") != (current == token) {
			t.Errorf("token %q: %v, %v", current, resp, err)
		}
	}
}
