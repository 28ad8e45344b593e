package consensus

import "time"

// quickest estimates an operation's uncontended duration, as a running minimum that drifts upwards on slower samples.
// It is used to detect distant nodes. A mean would also rise under CPU load, and the extra pipelining would make that
// load worse.
type quickest time.Duration

// quickestRises sets the drift to 1/32 per sample, so 16 slow samples add about two thirds.
const quickestRises = 32

func (q quickest) after(took time.Duration) quickest {
	if q == 0 {
		return quickest(took)
	}
	return min(quickest(took), q+q/quickestRises+1)
}

// isFar reports whether it is so long that nodes must be far from each other. It must not include time on disks.
func (q quickest) isFar() bool { return time.Duration(q) >= farFlight }
