package edge

import (
	"strconv"
	"strings"
	"time"

	"vertebra/cluster"
)

// maxAgeMost is the oldest answer that can be asked for; more means this.
const maxAgeMost = 24 * time.Hour

// freshnessOf reads what the client asks for in the standard headers:
//
//   - nothing, or Cache-Control: no-cache: linearizable;
//   - Cache-Control: max-age=5: any replica no older than five seconds; 0 is linearizable;
//   - Vertebra-Position alone: at least that position, of any age. Reading one's own
//     write is what a client gives it back for, and a linearizable read needs no position;
//   - both: both hold.
//
// Directives that it does not know, or cannot read, leave the read linearizable:
// the safe side. A header that was sent more than once means all of its values, as
// HTTP has it: to take the first would answer older than was asked.
func freshnessOf(x *Exchange) (cluster.Freshness, error) {
	var f cluster.Freshness
	for _, text := range x.values(headerPosition) {
		position, err := cluster.ParsePosition(text)
		if err != nil {
			return cluster.Freshness{}, err
		}
		f.Position = f.Position.Join(position)
	}
	controls := x.values(headerCacheControl)
	switch age := maxAge(controls); {
	case age > 0:
		f.Level, f.MaxAge = cluster.Bounded, age
	case strings.Join(controls, "") == "" && !f.Position.IsZero():
		f.Level = cluster.Positioned
	}
	return f, nil
}

// maxAge returns the least max-age that Cache-Control headers ask for, 0 when they
// ask for none or for no-cache.
func maxAge(controls []string) time.Duration {
	least, asked := maxAgeMost, false
	for _, control := range controls {
		for directive := range strings.SplitSeq(control, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(directive), "=")
			switch strings.ToLower(name) {
			case "no-cache", "no-store":
				return 0
			case "max-age":
				seconds, err := strconv.ParseUint(strings.Trim(value, `"`), 10, 31)
				if err != nil {
					return 0
				}
				least, asked = min(least, time.Duration(seconds)*time.Second), true
			}
		}
	}
	if !asked {
		return 0
	}
	return least
}

// age is how old an answer may be at most. It grows until the answer leaves: a
// search that takes two seconds is two seconds older than what it read was. What was
// proved during the call has none, as a linearizable read has none.
type age struct {
	// asOf is the moment at which all that was read was still current; zero when all of it
	// was proved during the call.
	asOf time.Time
	// told: something was read that was allowed an age; unknown: of something nothing is
	// known but its position.
	told, unknown bool
}

// saw adds something that was this old when it was read.
func (a *age) saw(old time.Duration) {
	a.told = true
	switch {
	case old == cluster.AgeUnknown:
		a.unknown = true
	case old > 0:
		if at := time.Now().Add(-old); a.asOf.IsZero() || at.Before(a.asOf) {
			a.asOf = at
		}
	}
}

// now is the age at this moment, and whether there is one to tell.
func (a *age) now() (old time.Duration, known bool) {
	if !a.told || a.unknown {
		return 0, false
	}
	if a.asOf.IsZero() {
		return 0, true
	}
	return time.Since(a.asOf), true
}

// ageSeconds is the Age header: whole seconds, rounded up, since an answer must
// not claim to be younger than it may be.
func ageSeconds(age time.Duration) string {
	return strconv.FormatInt(int64((age+time.Second-1)/time.Second), 10)
}
