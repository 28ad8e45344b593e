package pacing

import "time"

// Backoff returns the delay before a retry: first, doubled for each earlier retry, and at most limit. It never
// overflows, and treats a negative count as zero. The caller adds any jitter.
func Backoff(first, limit time.Duration, retries int) time.Duration {
	retries = max(retries, 0)
	if first > limit>>retries {
		return limit
	}
	return first << retries
}

// Double is [Backoff] for a caller that keeps the previous delay instead of a count.
func Double(previous, limit time.Duration) time.Duration { return Backoff(previous, limit, 1) }
