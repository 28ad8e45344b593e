package edge

import (
	"strconv"
	"strings"
	"time"

	"vertebra/cluster/base"
)

// maxStaleness caps the staleness that a client can request.
const maxStaleness = 24 * time.Hour

// freshnessOf returns the freshness that the request headers ask for:
//
//   - No header, no-cache or an age of 0: linearizable.
//   - Vertebra-Max-Age: 5, or the client's own Cache-Control: max-age=5: any replica at most five seconds old.
//   - Vertebra-Position alone: at least that position, of any age, so that clients can cheaply read their own writes.
//   - An age and a position: both conditions.
//
// Unknown or invalid directives leave the read linearizable. All values of a repeated header apply, because the first
// alone could allow older data than the client wants.
func freshnessOf(x *Exchange) (base.Freshness, error) {
	var f base.Freshness
	for _, text := range x.values(headerPosition) {
		position, err := base.ParsePosition(text)
		if err != nil {
			return base.Freshness{}, err
		}
		f.Position = f.Position.Join(position)
	}
	ages, controls := x.values(headerMaxAge), x.values(headerCacheControl)
	if len(ages) == 0 && strings.Join(controls, "") == "" {
		if !f.Position.IsZero() {
			f.Level = base.Positioned
		}
		return f, nil
	}
	if age := maxAge(ages, controls, len(x.values(headerVia)) > 0); age > 0 {
		f.Level, f.MaxAge = base.Bounded, age
	}
	return f, nil
}

// maxAge returns the staleness that a client has allowed with the given values of Vertebra-Max-Age and Cache-Control.
// proxied means that the request has passed through a proxy.
//
// Any directive may lower the result, but only the client's own may raise it above 0. A cache can add a max-age of its
// own, as Squid does with three days, so that directive counts as the client's only if it is direct and at most a day.
func maxAge(ages, controls []string, proxied bool) time.Duration {
	least, asked := maxStaleness, len(ages) > 0
	for _, age := range ages {
		for seconds := range strings.SplitSeq(age, ",") { // a proxy may join repeated headers
			least = min(least, parseSeconds(strings.TrimSpace(seconds)))
		}
	}
	for _, control := range controls {
		for directive := range strings.SplitSeq(control, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(directive), "=")
			switch strings.ToLower(name) {
			case "no-cache", "no-store":
				return 0
			case "max-age":
				age := parseSeconds(strings.Trim(value, `"`))
				least = min(least, age)
				isClients := !proxied && age <= maxStaleness
				asked = asked || isClients
			}
		}
	}
	if !asked {
		return 0
	}
	return least
}

// parseSeconds parses a whole number of seconds. It returns 0 for any other text.
func parseSeconds(text string) time.Duration {
	seconds, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0
	}
	return time.Duration(seconds) * time.Second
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
	case old == base.AgeUnknown:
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
