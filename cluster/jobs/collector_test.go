package jobs

import (
	"testing"
	"time"
)

func TestCollectorFloor(t *testing.T) {
	var c collector
	start := time.Unix(0, 0)
	for _, step := range []struct {
		after            time.Duration
		visible, changes uint64
		want             uint64
	}{
		{0, 10, 3, 0},
		{30 * time.Second, 20, 5, 0},
		{60 * time.Second, 20, 5, 10},
		{70 * time.Second, 21, 5, 0}, // the collection's own entry triggers no further one
		{90 * time.Second, 21, 5, 20},
		{10 * time.Minute, 22, 5, 0},
		{11 * time.Minute, 23, 6, 0},
		{12 * time.Minute, 23, 6, 23},
	} {
		if got := c.floor(start.Add(step.after), step.visible, step.visible, step.changes); got != step.want {
			t.Errorf("after %v: floor %d, want %d", step.after, got, step.want)
		}
	}
}
