package wan

import (
	"io"
	"net"
	"testing"
)

// BenchmarkEcho measures the overhead of a perfect link on a 500-byte round trip.
func BenchmarkEcho(b *testing.B) {
	for name, wrap := range map[string]func(net.Conn) net.Conn{
		"plain": func(c net.Conn) net.Conn { return c },
		"links": func(c net.Conn) net.Conn {
			return Conn(c, NewLink(Conditions{}, half), NewLink(Conditions{}, half))
		},
	} {
		b.Run(name, func(b *testing.B) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = l.Close() }()
			go func() {
				if c, err := l.Accept(); err == nil {
					_, _ = io.Copy(c, c)
				}
			}()
			raw, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				b.Fatal(err)
			}
			c := wrap(raw)
			defer func() { _ = c.Close() }()
			message := make([]byte, 500)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := c.Write(message); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(c, message); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
