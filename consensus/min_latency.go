package consensus

import (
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

// isFar reports whether it is so long that nodes must be far from each other. It must not include time on disks.
func (q minLatency) isFar() bool { return time.Duration(q) >= farFlight }

// hasNearMajority reports whether a majority of the voters, which may include this server, is known to be nearby.
func (c *Config) hasNearMajority(voters []raft.ServerID) bool {
	near := 0
	for _, id := range voters {
		if string(id) == c.ServerID {
			near++
		} else if c.ShortestRTT != nil {
			if rtt, ok := c.ShortestRTT(id); ok && rtt < farFlight {
				near++
			}
		}
	}
	return near > len(voters)/2
}
