package drive

import (
	"context"
	"math"
	"sync"
	"time"

	"vertebra/lab/alarm"
)

// Offer runs an open loop without a fixed set of clients. Until ctx ends, it calls send for each arrival in a new
// goroutine, however long earlier calls take. It then waits for all calls. send receives the number of the arrival and
// the time from which its latency counts. rate must be positive for any call to be made.
func Offer(ctx context.Context, rate float64, seed uint64, send func(i int, due time.Time)) {
	var calls sync.WaitGroup
	defer calls.Wait()
	var wake alarm.Alarm
	defer wake.Close()
	began, schedule := time.Now(), NewSchedule(Pacing{Rate: Steady(rate), Seed: seed}, math.MaxInt64)
	for i := 0; rate > 0 && ctx.Err() == nil; i++ {
		since, _ := schedule.Next()
		due := began.Add(since)
		if waitUntil(ctx, &wake, due) != nil {
			return
		}
		calls.Go(func() { send(i, due) })
	}
}
