package logs

import (
	"bufio"
	"context"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
)

// The test uses net/http itself, so that it fails if a Go release rewords the message.
func TestExcessOfAResponseIsNotLogged(t *testing.T) {
	defer log.SetFlags(log.Flags())
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	var out strings.Builder
	RedirectLibraries(slog.New(slog.NewTextHandler(&out, nil)))

	near, far := net.Pipe()
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_, _ = http.ReadRequest(bufio.NewReader(far))
		_, _ = io.WriteString(far, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n9000000009")
		_, _ = io.Copy(io.Discard, far) // the client closes the connection after it has logged
	}()
	client := http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil },
	}}
	if response, err := client.Get("http://provider.test"); err == nil {
		response.Body.Close()
	}
	<-closed
	if strings.Contains(out.String(), "9000000009") {
		t.Error(out.String())
	}
}
