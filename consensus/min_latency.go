package consensus

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// minLatency estimates an operation's uncontended duration, as a running minimum that drifts upwards on slower samples.
// It is used to detect distant nodes. A mean would also rise under CPU load, and the extra pipelining would make that
// load worse.
type minLatency time.Duration

// minLatencyDrift sets the drift to 1/32 per sample, so 16 slow samples add about two thirds.
const minLatencyDrift = 32

func (q minLatency) after(took time.Duration) minLatency {
	if q == 0 {
		return minLatency(took)
	}
	return min(minLatency(took), q+q/minLatencyDrift+1)
}

// farFlight is the network latency from which nodes count as distant.
const farFlight = 5 * time.Millisecond

// isFar reports whether it is so long that nodes must be far from each other. It must not include time on disks.
func (q minLatency) isFar() bool { return time.Duration(q) >= farFlight }

// majorityTrip returns the round trip to the nearest majority of the voters, which may include this server. It returns
// false if too few have been measured.
func (c *Config) majorityTrip(voters []raft.ServerID) (time.Duration, bool) {
	trips := make([]time.Duration, 0, 8)
	for _, id := range voters {
		if string(id) == c.ServerID {
			trips = append(trips, 0)
		} else if c.ShortestRTT != nil {
			if rtt, ok := c.ShortestRTT(id); ok {
				trips = append(trips, rtt)
			}
		}
	}
	if len(trips) <= len(voters)/2 {
		return 0, false
	}
	slices.Sort(trips)
	return trips[len(voters)/2], true
}
