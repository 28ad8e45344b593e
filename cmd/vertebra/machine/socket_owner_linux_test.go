package machine

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
)

func TestSocketOwner(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Log(err) // the machine lacks that kind of address
			continue
		}
		defer listener.Close()
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		from, to := conn.LocalAddr().(*net.TCPAddr).AddrPort(), conn.RemoteAddr().(*net.TCPAddr).AddrPort()
		if uid, err := SocketOwner(from, to); uid != os.Geteuid() || err != nil {
			t.Errorf("%s: got user %d, %v", address, uid, err)
		}
		if _, err := SocketOwner(from, netip.AddrPortFrom(to.Addr(), to.Port()+1)); !errors.Is(err, errNoSocket) {
			t.Errorf("%s: another connection: %v", address, err)
		}
		// The server can still read what a client sent before it closed its socket.
		conn.Close()
		if uid, err := SocketOwner(from, to); !errors.Is(err, errNoSocket) {
			t.Errorf("%s: a closed socket belongs to user %d, %v", address, uid, err)
		}
	}
}
