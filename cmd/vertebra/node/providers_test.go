package node

import (
	"net/url"
	"testing"
)

func TestSandboxProviderAddresses(t *testing.T) {
	s := Settings{Sandbox: true, InternalPorts: &InternalPorts{}}
	s.InternalPorts.add("127.0.0.1:9100", "[::]:80")
	for host, want := range map[string]bool{
		"127.0.0.1:8080": true, "localhost:8080": true, "[::1]:8080": true,
		"localhost:9100": false, "127.0.0.2:09100": false, "localhost": false,
		"192.0.2.1:8080": false, "0.0.0.0:8080": false, "localhost.example:8080": false,
	} {
		if err := s.providers().CheckSandboxAddress(&url.URL{Scheme: "http", Host: host}); (err == nil) != want {
			t.Errorf("%s: %v", host, err)
		}
	}
	s.Sandbox = false
	if s.providers().CheckSandboxAddress != nil {
		t.Error("a production node treats systems as a sandbox does")
	}
}
