package consensus

import "time"

// quickest is about how long something takes when nothing is in its way: the least of what
// it took lately, which rises by a part with each time that it took longer. It tells how far
// other nodes are. The mean does not: where cores are short it rises as if
// nodes were far, and who then does more at once makes cores shorter still.
type quickest time.Duration

// quickestRises is by which part: sixteen times in a row make two thirds.
const quickestRises = 32

func (q quickest) after(took time.Duration) quickest {
	if q == 0 {
		return quickest(took)
	}
	return min(quickest(took), q+q/quickestRises+1)
}

// isFar reports whether it is so long that nodes must be far from each other. It must not include time on disks.
func (q quickest) isFar() bool { return time.Duration(q) >= farFlight }
