package transport

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// unpolledConn is a connection whose poller never reports data. A read finds only what had arrived when it began.
type unpolledConn struct {
	net.Conn
	arrived  chan []byte
	deadline time.Time
}

func (c *unpolledConn) SetReadDeadline(t time.Time) error {
	c.deadline = t
	return nil
}

func (c *unpolledConn) Read(b []byte) (int, error) {
	if len(c.arrived) > 0 && time.Now().Before(c.deadline) {
		return copy(b, <-c.arrived), nil
	}
	time.Sleep(time.Until(c.deadline))
	return 0, os.ErrDeadlineExceeded
}

func TestReadDoesNotWaitForThePoller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := &unpolledConn{arrived: make(chan []byte, 1)}
		r := newPollingReader(conn, conn)
		for _, delay := range []time.Duration{time.Millisecond, time.Minute + 7*time.Millisecond} {
			time.AfterFunc(delay, func() { conn.arrived <- []byte("beat") })
			began := time.Now()
			n, err := r.Read(make([]byte, 8))
			if late := time.Since(began) - delay; n != 4 || err != nil || late > pollInterval {
				t.Errorf("read %d bytes %v after they arrived: %v", n, late, err)
			}
		}
	})
}

// slowWriter pauses in the middle of every write.
type slowWriter struct{ net.Conn }

func (w slowWriter) Write(b []byte) (int, error) {
	first, err := w.Conn.Write(b[:len(b)/2])
	if err != nil {
		return first, err
	}
	time.Sleep(3 * pollInterval)
	second, err := w.Conn.Write(b[first:])
	return first + second, err
}

// A tick in the middle of a TLS record loses nothing, and the end of the connection still ends the read.
func TestPollingThroughTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newAuthority(t)
		near, far := net.Pipe()
		certificate, err := ca.certify("a", ca.roots()).Certificate()
		if err != nil {
			t.Fatal(err)
		}
		server := tls.Server(slowWriter{far}, &tls.Config{
			Certificates: []tls.Certificate{*certificate}, SessionTicketsDisabled: true,
		})
		client := tls.Client(near, &tls.Config{InsecureSkipVerify: true})
		go func() {
			defer far.Close()
			_, _ = io.WriteString(server, "heartbeat") // the client notices a failure
		}()
		if err := client.Handshake(); err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(newPollingReader(bufio.NewReader(client), client))
		if string(got) != "heartbeat" || err != nil && !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("read %q: %v", got, err)
		}
	})
}
