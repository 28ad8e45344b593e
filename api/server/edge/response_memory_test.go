package edge

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// TestStalledClient checks that a stalled client is disconnected only when memory is short.
func TestStalledClient(t *testing.T) {
	for _, full := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			limits := Limits{TotalResponseBytes: 100, ResponseBytes: 50}.WithDefaults()
			a := newResponseBudget(limits, prometheus.NewGauge(prometheus.GaugeOpts{}))
			here, there := net.Pipe()
			defer there.Close()
			c := &clientConn{Conn: here, in: a, unread: map[*responseMemory]struct{}{}}
			a.open[c] = struct{}{}
			old := &responseMemory{in: a, application: "slow", conn: c}
			old.add(10)
			c.addUnread(old)
			if full {
				other := &responseMemory{in: a, application: "other"}
				other.add(50)
				defer other.end()
			}
			time.Sleep(limits.writeTimeout() + time.Second)
			next := &responseMemory{in: a, application: "next"}
			if err := next.await(t.Context()); err != nil {
				t.Error(err)
			}
			next.end()
			synctest.Wait()
			if c.ended != full {
				t.Errorf("full %v: ended %v", full, c.ended)
			}
			_ = c.Close()
			if left := a.room.of["slow"]; left != 0 {
				t.Errorf("%d bytes are left", left)
			}
		})
	}
}
