package transfer

import "time"

// meterPeriod is the sending time over which a source's rate is measured.
const meterPeriod = 10 * time.Second

// rateMeter measures how fast a source sends. It counts only the time between the chunks of a part, so the rate does not
// fall while the source builds a part, or while the receiver is too busy to ask for one.
type rateMeter struct {
	// isSlow is [PullRequest.IsSlow].
	isSlow func(bytesPerSecond float64) bool
	bytes  int
	took   time.Duration
}

// note records a chunk and the wait for it. It returns ErrSlow if the pull should leave the source. A nil meter
// measures nothing.
func (m *rateMeter) note(bytes int, took time.Duration) error {
	if m == nil {
		return nil
	}
	m.bytes += bytes
	m.took += took
	if m.took < meterPeriod {
		return nil
	}
	rate := float64(m.bytes) / m.took.Seconds()
	m.bytes, m.took = 0, 0
	if m.isSlow(rate) {
		return ErrSlow
	}
	return nil
}
