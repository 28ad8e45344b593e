package edge

import (
	"strconv"
	"strings"
	"time"

	"vertebra/cluster"
)

// maxStaleness caps the staleness that a client can request.
const maxStaleness = 24 * time.Hour

// freshnessOf returns the freshness that the request headers ask for:
//
//   - No header, no-cache or max-age=0: linearizable.
//   - Cache-Control: max-age=5: any replica at most five seconds old.
//   - Vertebra-Position alone: at least that position, of any age, so that clients can cheaply read their own writes.
//   - Both headers: both conditions.
//
// Unknown or invalid directives leave the read linearizable. All values of a repeated header apply, because the first
// alone could allow older data than the client wants.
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
	least, asked := maxStaleness, false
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

// age bounds the staleness of a response. It grows until the response is sent. Data confirmed as current during the
// request has age 0.
type age struct {
	// asOf is the time at which all data read was current. It is zero if all of it was confirmed during the request.
	asOf time.Time
	// reported is set if a read was allowed to be stale, and unknown if only the position of some data is known.
	reported, unknown bool
}

// observe records a read of data with the given age.
func (a *age) observe(old time.Duration) {
	a.reported = true
	switch {
	case old == cluster.AgeUnknown:
		a.unknown = true
	case old > 0:
		if at := time.Now().Add(-old); a.asOf.IsZero() || at.Before(a.asOf) {
			a.asOf = at
		}
	}
}

// now returns the current age, and whether it can be reported.
func (a *age) now() (old time.Duration, known bool) {
	if !a.reported || a.unknown {
		return 0, false
	}
	if a.asOf.IsZero() {
		return 0, true
	}
	return time.Since(a.asOf), true
}

// ageSeconds formats a duration in whole seconds. It rounds up, so that a response never appears fresher than it is.
func ageSeconds(age time.Duration) string {
	return strconv.FormatInt(int64((age+time.Second-1)/time.Second), 10)
}
