package call

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// The client's and the request's headers both arrive, and a retry keeps its request id.
func TestSend(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `W/"7"`)
		w.Header().Set("Age", "3")
		fmt.Fprint(w, r.Header.Get("Who"), " ", r.Header.Get("What"), " ", r.Header.Get("X-Request-ID"))
	}))
	defer server.Close()
	c := NewClient(http.Header{"Who": {"somebody"}, "What": {"anything"}}, time.Minute)
	defer c.Close()
	r := New(http.MethodGet, "/")
	r.Header.Set("What", "this")
	var bodies []string
	for range 2 {
		a, err := c.Send(t.Context(), server.Listener.Addr().String(), r)
		if err != nil || a.Version() != 7 || a.Age() != 3*time.Second || !a.OutcomeKnown() {
			t.Fatalf("%+v, %v", a, err)
		}
		bodies = append(bodies, string(a.Body))
	}
	if want := "somebody this " + r.ID; bodies[0] != want || bodies[1] != want {
		t.Errorf("%q, want %q twice", bodies, want)
	}
	if _, err := c.Send(t.Context(), "127.0.0.1:1", New(http.MethodGet, "/Patient/9990000018")); err == nil || strings.Contains(err.Error(), "999") {
		t.Errorf("an error with a number, or none: %v", err)
	}
}

func TestSettled(t *testing.T) {
	for status, want := range map[int]bool{0: false, 200: true, 201: true, 404: true, 408: false, 409: true, 429: false, 500: false, 503: false} {
		if got := (Response{Status: status}).OutcomeKnown(); got != want {
			t.Errorf("%d: %t", status, got)
		}
	}
	if a := (Response{}); a.Version() != 0 || a.Age() != NoAge || a.Code() != "" {
		t.Error("no answer says something")
	}
}
