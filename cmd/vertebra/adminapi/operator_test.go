package adminapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"

	"vertebra/api/fhir"
	"vertebra/api/server/edge"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
)

// roundTripFunc is an http.RoundTripper that needs no network.
type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestAHungNodeIsPassedOver checks that each request goes once to a healthy node, without waiting for a hung one to time
// out.
func TestAHungNodeIsPassedOver(t *testing.T) {
	for base, path := range map[string]string{ClusterPrefix: "nodes/n1/remove", ServicesPrefix: "mailboxes"} {
		synctest.Test(t, func(t *testing.T) {
			var posted cmdtest.LockedBuffer
			client := NewClient([]string{"hung", "starting", "healthy"}, base, nil)
			client.http.Transport = roundTripFunc(func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodPost {
					fmt.Fprintln(&posted, r.URL.Host+r.URL.Path)
				}
				w := httptest.NewRecorder()
				switch r.URL.Host {
				case "hung":
					<-r.Context().Done()
					return nil, r.Context().Err()
				case "starting":
					w.WriteHeader(http.StatusServiceUnavailable)
				default:
					fmt.Fprint(w, `{"from":"n2"}`)
				}
				return w.Result(), nil
			})
			for _, want := range []time.Duration{client.probeTimeout / 5, 0} { // the second request tries the healthy node first
				start := time.Now()
				err := client.Call(t.Context(), http.MethodPost, path, struct{}{}, &struct{}{})
				if took := time.Since(start); err != nil || took != want {
					t.Errorf("the request returned %v after %v, want success after %v", err, took, want)
				}
			}
			if got, want := posted.String(), strings.Repeat("healthy"+base+path+"\n", 2); got != want {
				t.Errorf("posted %q, want %q", got, want)
			}
		})
	}
}

// If no node responds to its probe, the error names them and the request is not sent.
func TestASilentNodeIsNamed(t *testing.T) {
	release := make(chan struct{})
	hung := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	defer hung.Close()
	defer close(release)
	address := hung.Listener.Addr().String()
	client := NewClient([]string{address}, ClusterPrefix, nil)
	defer client.Close()
	client.probeTimeout = 50 * time.Millisecond
	if err := client.Call(t.Context(), http.MethodPost, "nodes/n1/drain", struct{}{}, &struct{}{}); !errors.Is(err, errProbeTimeout) || !strings.Contains(err.Error(), address) {
		t.Error(err)
	}
}

// A comparison response without its final line is an error.
func TestClusterCheckWithoutAnEnd(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `{"shard":1,"slots":7}`)
	}))
	defer server.Close()
	client := NewClient([]string{server.Listener.Addr().String()}, ClusterPrefix, nil)
	defer client.Close()
	lines := 0
	if err := client.Compare(t.Context(), func(ComparisonLine) { lines++ }); err == nil || lines != 1 {
		t.Errorf("%d lines, %v", lines, err)
	}
}

// The flag takes precedence over the variable, and unrelated variables are ignored.
func TestClusterAdminAddress(t *testing.T) {
	for _, test := range []struct {
		flags   []string
		environ []string
		want    string
	}{
		{nil, nil, "127.0.0.1:7070"},
		{nil, []string{"VERTEBRA_ADMINS=a:1", "VERTEBRA_ADMIN=", "ADMIN=b:1"}, "127.0.0.1:7070"},
		{nil, []string{"VERTEBRA_ADMIN=c:1,d:1"}, "c:1 d:1"},
		{nil, []string{"VERTEBRA_ADMIN=c:1", "VERTEBRA_OPERATOR_ADMIN=d:1,e:1"}, "d:1 e:1"},
		{[]string{"--admin", "e:1"}, []string{"VERTEBRA_ADMIN=c:1"}, "e:1"},
	} {
		flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
		o := &Operator{Program: &cli.Program{Environ: test.environ}}
		o.Flags(flags)
		if err := flags.Parse(test.flags); err != nil {
			t.Fatal(err)
		}
		client, err := o.Dial(ClusterPrefix)
		if err != nil || strings.Join(client.Addresses, " ") != test.want {
			t.Errorf("%v %v: %v, %v", test.flags, test.environ, client, err)
		}
	}
}

func TestARejectionGivesItsReasonAlone(t *testing.T) {
	for _, c := range []struct{ diagnostics, detail, want string }{
		{"/mnt/café does not exist", "/mnt/caf? does not exist", "/mnt/café does not exist"},
		{"Resource not found", "there is no such issuer", "there is no such issuer"},
		{"Service unavailable", "", "Service unavailable"},
		{edge.NoSuchPath, "each service has its own prefix", edge.NoSuchPath},
	} {
		body := fhir.OutcomeJSON(&fhir.Issue{Diagnostics: c.diagnostics})
		if got := reasonOf(http.Header{edge.HeaderErrorDetail: {c.detail}}, body); got != c.want {
			t.Errorf("%s: got %q, want %q", c.diagnostics, got, c.want)
		}
	}
}
