package operator

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/framework/service"
)

// fakeEdge is an Edge that responds with an error's text.
type fakeEdge struct{}

func (fakeEdge) AuditEntry(*http.Request) service.AdminAuditEntry { return nil }

func (fakeEdge) WriteError(w http.ResponseWriter, err error) {
	http.Error(w, err.Error(), http.StatusTeapot)
}

// An error gets a response before the first write, and aborts the connection after it. An idle stream times out.
func TestStreams(t *testing.T) {
	broken := errors.New("broken")
	wait := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for name, c := range map[string]struct {
		write func(context.Context, io.Writer) error
		cut   bool
		want  string
		took  time.Duration
	}{
		"whole":              {func(_ context.Context, out io.Writer) error { _, err := io.WriteString(out, "all"); return err }, false, "all", 0},
		"nothing yet":        {func(context.Context, io.Writer) error { return broken }, false, "broken\n", 0},
		"a part":             {func(_ context.Context, out io.Writer) error { _, _ = io.WriteString(out, "a"); return broken }, true, "a", 0},
		"no first part":      {func(ctx context.Context, _ io.Writer) error { return wait(ctx) }, false, "context canceled\n", 10 * time.Second},
		"no part behind one": {func(ctx context.Context, out io.Writer) error { _, _ = io.WriteString(out, "a"); return wait(ctx) }, true, "a", time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mux := http.NewServeMux()
				Add(mux, fakeEdge{}, 10*time.Second, []service.AdminCall{{Pattern: "POST /a", Handle: func(context.Context, url.Values, io.Reader) (any, error) {
					return service.Stream{ContentType: "text/plain", Pause: time.Minute, Write: c.write}, nil
				}}})
				w, began := httptest.NewRecorder(), time.Now()
				defer func() {
					if cut := recover() == http.ErrAbortHandler; cut != c.cut || w.Body.String() != c.want || time.Since(began) != c.took {
						t.Errorf("cut off: %v, after %s: %q", cut, time.Since(began), w.Body)
					}
				}()
				mux.ServeHTTP(w, httptest.NewRequest("POST", "/a", strings.NewReader("")))
			})
		})
	}
}
