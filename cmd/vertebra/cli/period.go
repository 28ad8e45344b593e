package cli

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// The units that a Period adds to those of time.ParseDuration.
const (
	day  = 24 * time.Hour
	year = 365 * day
)

// Period is the value of a duration flag that also accepts whole years of 365 days and whole days, as in 8y or 1d12h.
type Period time.Duration

var errPeriod = errors.New("not a duration such as 36h, 90d or 8y")

// Set implements pflag.Value.
func (p *Period) Set(text string) error {
	var sum time.Duration
	rest := text
	for _, unit := range [...]struct {
		suffix string
		length time.Duration
	}{{"y", year}, {"d", day}} {
		digits, after, found := strings.Cut(rest, unit.suffix)
		if !found {
			continue
		}
		count, err := strconv.ParseUint(digits, 10, 64)
		if err != nil || count > uint64((math.MaxInt64-sum)/unit.length) {
			return errPeriod
		}
		sum += time.Duration(count) * unit.length
		rest = cmp.Or(after, "0")
	}
	short, err := time.ParseDuration(rest)
	if err != nil || rest != text && (short < 0 || short > math.MaxInt64-sum) {
		return errPeriod
	}
	*p = Period(sum + short)
	return nil
}

// String implements pflag.Value, in the form of time.Duration.
func (p *Period) String() string {
	if *p == 0 {
		return "0" // which the help omits as a default
	}
	return time.Duration(*p).String()
}

// Type implements pflag.Value.
func (*Period) Type() string { return "duration" }

// FormatPeriod returns a duration in years or days if it is a whole number of them.
func FormatPeriod(d time.Duration) string {
	switch {
	case d <= 0 || d%day != 0:
		return d.String()
	case d%year == 0:
		return fmt.Sprintf("%dy", d/year)
	}
	return fmt.Sprintf("%dd", d/day)
}
