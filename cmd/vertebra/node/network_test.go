package node

import (
	"net"
	"os"
	"testing"
)

// Links point to this cluster with every combination of settings.
func TestLinks(t *testing.T) {
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	every, one := &net.TCPAddr{IP: net.IPv6unspecified, Port: 8080}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8081}
	for want, test := range map[string]struct {
		settings Settings
		at       net.Addr
	}{
		"https://national.example": {Settings{LinkURL: "https://national.example/", PublicURLs: []string{"https://a.example"}}, one},
		"https://a.example":        {Settings{PublicURLs: []string{"https://a.example", "https://b.example"}}, one},
		"http://127.0.0.1:8081":    {Settings{}, one},
		"http://localhost:8080":    {Settings{Sandbox: true}, every},
		"http://" + name + ":8080": {Settings{}, every},
	} {
		if got := test.settings.links(test.at); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
