package logs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A message repeated by many shards produces only a few lines. Other messages are unaffected, and the message is logged
// in full again after a quiet period.
func TestLinesOfShardsAreSummedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out reader
		log, err := New(&out, "text", "info")
		if err != nil {
			t.Fatal(err)
		}
		const shards, hours = 1000, 1
		for range hours * 60 {
			for shard := range shards {
				log.Warn("timers put off", "shard", shard)
				log.With("group", shard).Info("term established", "term", 7)
			}
			log.Warn("a node is not reached", "peer", "n3")
			time.Sleep(time.Minute)
		}
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		count := func(text string) (n int) {
			for _, line := range lines {
				if strings.Contains(line, text) {
					n++
				}
			}
			return n
		}
		if n := count("timers put off"); n < fullLines+5 || n > 20 {
			t.Errorf("%d lines about timers", n)
		}
		if n := count("term established"); n < fullLines+5 || n > 20 {
			t.Errorf("%d lines about terms", n)
		}
		if n := count("not reached"); n != hours*60 {
			t.Errorf("%d lines about a node", n)
		}
		if !strings.Contains(out.String(), `msg="timers put off" shard=999 left_out=996`) {
			t.Errorf("no digest in\n%.2000s", out.String())
		}
		time.Sleep(3 * digestMost)
		before := len(out.String())
		log.Warn("timers put off", "shard", 5)
		if !strings.Contains(out.String()[before:], "shard=5\n") {
			t.Error("after a quiet while the same is left out")
		}
		time.Sleep(digestEvery)
	})
}

func TestEveryBackfillIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out reader
		log, err := New(&out, "text", "info")
		if err != nil {
			t.Fatal(err)
		}
		names := []string{"first", "second", "third"}
		for _, name := range names {
			for shard := range 10 {
				log.Info("a shard is backfilled", "shard", shard, "backfill", name)
			}
		}
		time.Sleep(3 * digestMost)
		for _, name := range names {
			if !strings.Contains(out.String(), "shard=9 backfill="+name+" left_out=6") {
				t.Errorf("the last line about %s is missing from\n%s", name, out.String())
			}
		}
	})
}
