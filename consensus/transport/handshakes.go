package transport

import (
	"net"
	"slices"
	"sync"
)

// handshakes tracks incoming connections that are not yet authenticated.
type handshakes struct {
	most int

	mu    sync.Mutex
	under []net.Conn // the oldest first
}

// begin registers a connection. At the limit, it closes the oldest connection of the host that has the most. Rejecting
// the new one instead would let a single idle host lock out every peer.
func (h *handshakes) begin(c net.Conn) (full bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if full = len(h.under) >= h.most; full {
		oldest, count, most := 0, map[string]int{}, 0
		for i, c := range slices.Backward(h.under) {
			host := c.RemoteAddr().String()
			if name, _, err := net.SplitHostPort(host); err == nil {
				host = name
			}
			if count[host]++; count[host] >= most {
				oldest, most = i, count[host]
			}
		}
		_ = h.under[oldest].Close()
		h.under = slices.Delete(h.under, oldest, oldest+1)
	}
	h.under = append(h.under, c)
	return full
}

func (h *handshakes) end(c net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if at := slices.Index(h.under, c); at >= 0 {
		h.under = slices.Delete(h.under, at, at+1)
	}
}
