package edge

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// TestUntakenForLong checks that a stalled client is disconnected only when memory is short.
func TestUntakenForLong(t *testing.T) {
	for _, full := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			limits := Limits{AnswersBytes: 100, AnswerBytes: 50}.WithDefaults()
			a := newAnswers(limits, prometheus.NewGauge(prometheus.GaugeOpts{}))
			here, there := net.Pipe()
			defer there.Close()
			c := &clientConn{Conn: here, in: a, untaken: map[*answer]struct{}{}}
			a.open[c] = struct{}{}
			old := &answer{in: a, whose: "slow", conn: c}
			old.add(10)
			c.sends(old)
			if full {
				other := &answer{in: a, whose: "other"}
				other.add(50)
				defer other.end()
			}
			time.Sleep(limits.answerTime() + time.Second)
			next := &answer{in: a, whose: "next"}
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
