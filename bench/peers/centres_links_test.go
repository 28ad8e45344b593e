package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"vertebra/lab/wan"
)

func TestLinksHaveThePublishedDelays(t *testing.T) {
	l, err := newLinks()
	if want := "dc1 to dc2 10 ms, dc1 to dc3 20 ms, dc2 to dc3 35 ms"; err != nil || l.String() != want {
		t.Fatalf("got %q, %v; want %q", l, err, want)
	}
	back := l.network.Link("dc3", "dc2").Conditions()
	if back.Delay != 35*time.Millisecond || back.Jitter != 0 || l.shortestRoundTrip() != 20*time.Millisecond {
		t.Errorf("dc3 to dc2 is %+v, and the shortest round trip %v", back, l.shortestRoundTrip())
	}
}

func TestCutStallsOneLinkAndKeepsItsDelay(t *testing.T) {
	l, err := newLinks()
	if err != nil {
		t.Fatal(err)
	}
	cut := cutLink(&postgresCentres{links: l})
	check := func(err error, want wan.Cut) {
		t.Helper()
		out, back := l.network.Link("dc1", "dc3").Conditions(), l.network.Link("dc3", "dc1").Conditions()
		if err != nil || out != back || out != (wan.Conditions{Delay: 20 * time.Millisecond, Cut: want}) {
			t.Errorf("got %+v and %+v, %v; want %v", out, back, err, want)
		}
		if l.network.Link("dc3", "dc2").Conditions().Cut != wan.Intact {
			t.Error("the link to dc2 is cut too")
		}
	}
	check(cut.begin(), wan.Stall)
	check(cut.end(), wan.Intact)
}

func TestEtcdClientFallsBackOnlyWithoutALeader(t *testing.T) {
	member := func(err error) site {
		return site{
			read:  func(context.Context, string) ([]byte, error) { return nil, err },
			write: func(context.Context, string, []byte) error { return err },
		}
	}
	for own, want := range map[error]error{nil: nil, io.EOF: io.EOF, rpctypes.ErrNoLeader: errAbsent} {
		s := withFallback(member(own), member(errAbsent))
		_, read := s.read(t.Context(), "")
		if write := s.write(t.Context(), "", nil); !errors.Is(read, want) || !errors.Is(write, want) {
			t.Errorf("after %v: got %v and %v, want %v", own, read, write, want)
		}
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// A slow machine can only add to the delay that this test requires.
func TestRelayDelaysBothDirections(t *testing.T) {
	l, err := newLinks()
	if err != nil {
		t.Fatal(err)
	}
	front, back := listen(t), listen(t)
	var r relays
	defer r.close()
	r.serve(front, l, func(conn io.Reader) (int, io.Reader, error) { return 2, conn, nil }, 1, back.Addr().String())
	client, err := net.Dial("tcp", front.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := back.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	for _, ends := range [][2]net.Conn{{client, server}, {server, client}} {
		began := time.Now()
		if _, err := ends[0].Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if _, err := ends[1].Read(make([]byte, 1)); err != nil || time.Since(began) < 35*time.Millisecond {
			t.Errorf("a byte took %v, with the error %v", time.Since(began), err)
		}
	}
	r.close()
	if _, err := client.Read(make([]byte, 1)); err == nil {
		t.Error("the connection outlived the relay")
	}
}

func TestEtcdOrigin(t *testing.T) {
	origin := etcdOrigin([]string{"a:1", "b:1", "c:1"}, 1)
	body := strings.Repeat("x", 2*maxPeerHeaderBytes)
	message := "POST /raft HTTP/1.1\r\nHost: b:1\r\nX-Peerurls: http://c:1\r\n\r\n" + body
	from, forward, err := origin(strings.NewReader(message))
	if err != nil || from != 2 {
		t.Fatalf("a message of the third member comes from %d, %v", from, err)
	}
	if got, err := io.ReadAll(forward); err != nil || string(got) != message {
		t.Errorf("the message was changed; error %v", err)
	}

	from, forward, err = origin(strings.NewReader("GET /raft/probing HTTP/1.1\r\nHost: b:1\r\n\r\n"))
	if err != nil || from != 1 {
		t.Fatalf("a probe comes from %d, %v", from, err)
	}
	if req, err := http.ReadRequest(bufio.NewReader(forward)); err != nil || !req.Close {
		t.Errorf("the connection of a probe can be reused; error %v", err)
	}

	for _, bad := range []string{
		"", "nonsense\r\n\r\n", "GET / HTTP/1.1\r\nX-Peerurls: http://d:1\r\n\r\n",
		"GET / HTTP/1.1\r\nA: " + body + "\r\n\r\n",
	} {
		if _, _, err := origin(strings.NewReader(bad)); err == nil {
			t.Errorf("%.30q was accepted", bad)
		}
	}
}
