package outcome

import (
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Values are nanoseconds, clamped to between 1 µs and a minute, with a precision of three digits or 1 µs.
const (
	shortest = int64(time.Microsecond)
	longest  = int64(time.Minute)
	figures  = 3
)

// Histogram is a distribution of durations. The zero value is empty and read-only. It is not safe for concurrent use.
// Its JSON form is HdrHistogram's compressed V2 encoding in base64.
type Histogram struct{ hdr *hdrhistogram.Histogram }

// NewHistogram returns an empty histogram.
func NewHistogram() Histogram { return Histogram{hdrhistogram.New(shortest, longest, figures)} }

// Record counts a duration.
func (h Histogram) Record(d time.Duration) {
	// A clamped value cannot fail.
	_ = h.hdr.RecordValue(min(max(int64(d), shortest), longest))
}

// Add merges o into h.
func (h Histogram) Add(o Histogram) {
	if o.hdr != nil {
		h.hdr.Merge(o.hdr)
	}
}

// Count returns the number of recorded values.
func (h Histogram) Count() int64 {
	if h.hdr == nil {
		return 0
	}
	return h.hdr.TotalCount()
}

// At returns the value at a percentile, or 0 if h is empty.
func (h Histogram) At(percentile float64) time.Duration {
	if h.Count() == 0 {
		return 0
	}
	return time.Duration(h.hdr.ValueAtPercentile(percentile))
}

// minTail is the number of values that must lie above a percentile. With fewer, it is little more than the maximum.
const minTail = 5

// Supports reports whether a number of values is enough to estimate a percentile: 10 for the median, 500 for p99 and
// 5,000 for p99.9.
func Supports(count int64, percentile float64) bool {
	return float64(count) >= math.Round(minTail*100/(100-percentile))
}

// Supports reports whether h has enough values to estimate a percentile.
func (h Histogram) Supports(percentile float64) bool { return Supports(h.Count(), percentile) }

// Estimate returns the value at a percentile, or 0 if h has too few values to support it.
func (h Histogram) Estimate(percentile float64) time.Duration {
	if !h.Supports(percentile) {
		return 0
	}
	return h.At(percentile)
}

// Max returns the largest value, or 0 if h is empty.
func (h Histogram) Max() time.Duration {
	if h.Count() == 0 {
		return 0 // the library would return the first bucket's width
	}
	return time.Duration(h.hdr.Max())
}

// Mean returns the mean, or 0 if h is empty.
func (h Histogram) Mean() time.Duration {
	if h.Count() == 0 {
		return 0
	}
	return time.Duration(h.hdr.Mean())
}

// Copy returns an independent copy.
func (h Histogram) Copy() Histogram {
	c := NewHistogram()
	c.Add(h)
	return c
}

// Reset forgets everything.
func (h Histogram) Reset() { h.hdr.Reset() }

// Text is HdrHistogram's V2 form.
func (h Histogram) Text() (string, error) {
	text, err := h.hdr.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	if err != nil {
		return "", fmt.Errorf("outcome: histogram: %w", err)
	}
	return string(text), nil
}

// MarshalJSON implements json.Marshaler.
func (h Histogram) MarshalJSON() ([]byte, error) {
	if h.Count() == 0 {
		return []byte(`""`), nil
	}
	text, err := h.Text()
	if err != nil {
		return nil, err
	}
	return json.Marshal(text)
}

// UnmarshalJSON implements json.Unmarshaler.
func (h *Histogram) UnmarshalJSON(b []byte) error {
	var text string
	if err := json.Unmarshal(b, &text); err != nil {
		return fmt.Errorf("outcome: histogram: %w", err)
	}
	if text == "" {
		*h = NewHistogram()
		return nil
	}
	hdr, err := hdrhistogram.Decode([]byte(text))
	if err != nil {
		return fmt.Errorf("outcome: histogram: %w", err)
	}
	h.hdr = hdr
	return nil
}
