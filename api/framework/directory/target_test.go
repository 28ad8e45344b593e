package directory

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"path"
	"strings"
	"testing"
)

const origin = "https://records.example"

// targets maps a target to the request URI that the provider at origin+"/RR8" receives, or to "" if it is rejected.
var targets = map[string]string{
	origin + "/RR8":                            "/RR8",
	origin + "/RR8/a%2Fb/$op|x?v=1%7C2;w=%":    "/RR8/a%2Fb/$op|x?v=1%7C2;w=%",
	origin + "/RR8/a b/é.pdf#page=2":           "/RR8/a%20b/%C3%A9.pdf",
	origin + "/RR8/100%25/a..b//c?":            "/RR8/100%25/a..b//c?",
	"ssp://records.example/RR8/1":              "/RR8/1",
	"HTTPS://Records.Example:443/RR8/1":        "/RR8/1",
	"http://records.example:443/RR8/1":         "",
	"https:records.example/RR8":                "",
	"//records.example/RR8":                    "",
	"https://user@records.example/RR8":         "",
	"https://other.example#@records.example/":  "",
	"https://record\u017f.example/RR8":         "",
	origin + "@other.example/RR8":              "",
	origin + ".other.example/RR8":              "",
	origin + `\@other.example/RR8`:             "",
	origin + ":444/RR8":                        "",
	origin + "?/RR8":                           "",
	origin + "//other.example/RR8":             "",
	origin + "/RR80":                           "",
	origin + "/rr8":                            "",
	origin + "/RR8%2F1":                        "",
	origin + "/RR8/../RR9":                     "",
	origin + "/RR8/./1":                        "",
	origin + "/RR8/%2e%2E":                     "",
	origin + "/RR8/..%2FRR9":                   "",
	origin + "/RR8/%252e%252e/RR9":             "",
	origin + "/RR8/%25252525252e":              "",
	origin + "/RR8/..;a/RR9":                   "",
	origin + "/RR8/..%20/RR9":                  "",
	origin + "/RR8/a%5Cb":                      "",
	origin + "/RR8/..%00":                      "",
	origin + "/RR8/1?a\r\nHost: other.example": "",
	"": "",
}

func TestResolveTarget(t *testing.T) {
	for target, want := range targets {
		for _, address := range []string{origin + "/RR8", origin + "/RR8/"} {
			if got := requestURI(t, address, target); got != want {
				t.Errorf("%q under %s: got %q, want %q", target, address, got, want)
			}
		}
	}
}

// requestURI returns what a provider would receive for a target, and checks that it is the registered provider. Its
// dialer records the address and connects to nothing.
func requestURI(t *testing.T, address, target string) string {
	u, ok := ResolveTarget(address, target)
	if !ok {
		return ""
	}
	var dialled string
	transport := &http.Transport{DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
		dialled = address
		return nil, errors.ErrUnsupported
	}}
	request := &http.Request{URL: u, Header: http.Header{}}
	_, dialErr := transport.RoundTrip(request)
	if dialled != "records.example:443" || u.Scheme != "https" {
		t.Fatalf("%q dials %q with %s: %v", target, dialled, u.Scheme, dialErr)
	}
	var wire bytes.Buffer
	if err := request.Write(&wire); err != nil {
		t.Fatal(err)
	}
	received, err := http.ReadRequest(bufio.NewReader(&wire))
	if err != nil {
		t.Fatalf("%q: %v", target, err)
	}
	resolved := "https://" + received.Host + path.Clean(strings.ReplaceAll(received.URL.Path, `\`, "/"))
	if !strings.HasPrefix(resolved+"/", strings.TrimSuffix(address, "/")+"/") || len(received.Header) != 1 {
		t.Fatalf("%q reaches %s with %v", target, resolved, received.Header)
	}
	return received.RequestURI
}

func FuzzResolveTarget(f *testing.F) {
	for target := range targets {
		f.Add(target)
	}
	f.Fuzz(func(t *testing.T, target string) {
		for _, address := range []string{origin, origin + "/RR8"} {
			requestURI(t, address, target)
			requestURI(t, address, address+target)
		}
	})
}
