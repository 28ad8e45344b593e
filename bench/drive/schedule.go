package drive

import (
	"math/rand/v2"
	"time"
)

// Schedule generates arrival times deterministically. It is not safe for concurrent use.
type Schedule struct {
	rate  func(time.Duration) float64
	until time.Duration
	dice  *rand.Rand
	at    time.Duration
}

// NewSchedule returns a schedule of length d.
func NewSchedule(p Pacing, d time.Duration) *Schedule {
	return &Schedule{rate: p.Rate, until: d, dice: rand.New(rand.NewPCG(p.Seed, 0x6172726976616c73))}
}

// lull is the step by which a schedule advances while the rate is zero.
const lull = 100 * time.Millisecond

// Next returns the next arrival's offset from the start, or false at the end. Gaps are exponentially distributed at the
// current rate, which approximates a Poisson process whose rate changes slowly.
func (s *Schedule) Next() (since time.Duration, ok bool) {
	for s.at < s.until {
		rate := s.rate(s.at)
		if rate <= 0 {
			s.at += lull
			continue
		}
		s.at += time.Duration(s.dice.ExpFloat64() / rate * float64(time.Second))
		return s.at, s.at < s.until
	}
	return s.at, false
}

// Steady returns a constant rate.
func Steady(rate float64) func(time.Duration) float64 {
	return func(time.Duration) float64 { return rate }
}

// Day returns a daily curve with the given peak, compressed into d. It starts at midnight and repeats.
func Day(peak float64, d time.Duration) func(time.Duration) float64 {
	return func(since time.Duration) float64 {
		hour := float64(since%d) / float64(d) * hours
		before := int(hour) % hours
		part := hour - float64(int(hour))
		return peak * (dayCurve[before]*(1-part) + dayCurve[(before+1)%hours]*part)
	}
}

const hours = 24

// dayCurve is the assumed load in each hour of a working day, relative to the morning peak. Its mean is 0.46. Published
// figures give only a peak of 3,500 messages/s and a December mean of 672, including weekends and holidays.
var dayCurve = [hours]float64{
	0.10, 0.07, 0.06, 0.06, 0.07, 0.10, 0.20, 0.45, 0.80, 1.00, 0.98, 0.92,
	0.75, 0.78, 0.90, 0.88, 0.82, 0.70, 0.45, 0.32, 0.25, 0.20, 0.15, 0.12,
}
