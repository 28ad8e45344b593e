package simnet

import (
	"testing"
	"testing/synctest"
	"time"
)

// Shifting a clock changes the wall time but not measured durations.
func TestClocksAreSetAsOnMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewClock()
		for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
			before := c.Now()
			c.Shift(ahead)
			time.Sleep(time.Second)
			after := c.Now()
			if passed := after.Sub(before); passed != time.Second {
				t.Errorf("set by %v: %v passed", ahead, passed)
			}
			if shown := after.Round(0).Sub(before.Round(0)); shown != ahead+time.Second {
				t.Errorf("set by %v: it shows %v more", ahead, shown)
			}
		}
	})
}

// A fast clock measures more time than has passed, and its timers end early. Afterwards it shows the right time again.
func TestAFastClockGainsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewClock()
		restore, before, began := c.RunFast(0.25), c.Now(), time.Now()
		<-c.After(5 * time.Second)
		if measured, passed := c.Now().Sub(before), time.Since(began); measured != 5*time.Second || passed != 4*time.Second {
			t.Errorf("%v were measured in %v", measured, passed)
		}
		restore()
		if measured, wrong := c.Now().Sub(before), c.Now().UnixNano()-time.Now().UnixNano(); measured != 5*time.Second || wrong != 0 {
			t.Errorf("mended, it has measured %v and is wrong by %v", measured, wrong)
		}
	})
}

func TestAStoppedClockMissesTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewClock()
		before, resume := c.Now(), c.Stop()
		time.Sleep(time.Minute)
		during := c.Now()
		resume()
		time.Sleep(time.Second)
		after := c.Now()
		if during.Sub(before) != 0 || after.Sub(before) != time.Second || after.Round(0).Sub(before.Round(0)) != time.Second {
			t.Errorf("it read %v, then %v while stopped, and %v a second after resuming", before, during, after)
		}
	})
}
