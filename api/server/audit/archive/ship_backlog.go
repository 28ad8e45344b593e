package archive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"vertebra/api/server/audit"
)

const (
	// retryTimeout limits the retry of a stalled home's write, which delays the next round. Every patientRetry-th retry
	// has all of shipTimeout, in case its shard is only slow.
	retryTimeout = shipEvery * 3 / 4
	patientRetry = 10
	// catchUpTime is how long unfinished rounds may delay a new one.
	catchUpTime = shipEvery
)

// round is a range of the log whose blocks are written together.
type round struct {
	// The round covers the sequence numbers in (after, through].
	after, through uint64
	doublings      uint8 // see audit.Round
	// missing lists the homes that may lack their blocks. It is unknown until the blocks have been built.
	missing []homeID
	built   bool
}

// failedWrite is the write that stalled a home.
type failedWrite struct {
	addressedBlock
	err error
}

// load reads the unfinished rounds from the log, unless they are known.
func (s *Shipper) load() error {
	if s.loaded {
		return nil
	}
	rounds, err := s.Log.UnfinishedRounds()
	if err != nil {
		return err
	}
	after, _ := s.Log.ShippingProgress()
	s.unfinished, s.stalled, s.loaded = nil, map[homeID]failedWrite{}, true
	for _, r := range rounds {
		s.unfinished = append(s.unfinished, round{after: after, through: r.Through, doublings: r.Doublings})
		after = r.Through
	}
	return nil
}

func (s *Shipper) isStalled(home homeID) bool { return s.stalled[home].err != nil }

// stallError returns the error of a stalled home, or nil if there is none.
func (s *Shipper) stallError() error {
	if len(s.stalled) == 0 {
		return nil
	}
	first := slices.MinFunc(slices.Collect(maps.Keys(s.stalled)), compareHomes)
	return fmt.Errorf("shard %d: %w", s.Cluster.Shard(s.homes[first]), s.stalled[first].err)
}

// catchUp retries the stalled homes, and continues the unfinished rounds in all others, oldest first. It reports
// whether it ran out of time.
func (s *Shipper) catchUp(ctx context.Context) (more bool, err error) {
	s.retryStalled(ctx)
	deadline := time.Now().Add(catchUpTime)
	isReady := func(home homeID) bool { return !s.isStalled(home) }
	for i := range s.unfinished {
		r := &s.unfinished[i]
		if r.built && !slices.ContainsFunc(r.missing, isReady) {
			continue
		}
		if more = time.Now().After(deadline); more || ctx.Err() != nil {
			break
		}
		lines, err := s.oldest.between(s.Log, r.after, r.through)
		if err == nil {
			_, err = s.writeRound(ctx, r, lines)
		}
		if err != nil {
			return false, err
		}
	}
	if !more {
		s.oldest = logCursor{}
	}
	return more, s.markShipped()
}

// retryStalled repeats the failed writes concurrently. A home that accepts its write is no longer stalled.
func (s *Shipper) retryStalled(ctx context.Context) {
	if len(s.stalled) == 0 {
		return
	}
	timeout := retryTimeout
	if s.retries++; s.retries%patientRetry == 0 {
		timeout = shipTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	homes := slices.Collect(maps.Keys(s.stalled))
	errs := make([]error, len(homes))
	var writing sync.WaitGroup
	for i, home := range homes {
		writing.Go(func() { errs[i] = s.writeBlock(ctx, s.stalled[home].addressedBlock) })
	}
	writing.Wait()
	for i, home := range homes {
		if errs[i] == nil {
			delete(s.stalled, home)
		}
	}
}

// markShipped advances the log's shipped mark to the first round that is still unfinished.
func (s *Shipper) markShipped() error {
	n := 0
	for n < len(s.unfinished) && s.unfinished[n].built && len(s.unfinished[n].missing) == 0 {
		n++
	}
	if n == 0 {
		return nil
	}
	if err := s.Log.MarkShipped(s.unfinished[n-1].through); err != nil {
		return err
	}
	s.unfinished = s.unfinished[n:]
	return nil
}

// logCursor reads consecutive ranges of a log. It keeps what Log.Read returns beyond a range, because reading that again
// would start at the beginning of the segment.
type logCursor struct {
	// lines holds the entries in (after, read].
	lines       []audit.Line
	after, read uint64
}

// next returns about shipLines entries after a sequence number, or all if there are fewer, and the end of their range.
func (c *logCursor) next(log *audit.Log, after uint64) (lines []audit.Line, through uint64, err error) {
	err = c.fill(log, after, func() bool { return len(c.lines) >= shipLines })
	return c.lines, c.read, err
}

// between returns the entries in (after, through].
func (c *logCursor) between(log *audit.Log, after, through uint64) ([]audit.Line, error) {
	if err := c.fill(log, after, func() bool { return c.read >= through }); err != nil {
		return nil, err
	}
	return c.drop(through), nil
}

// fill moves the cursor to a sequence number, and reads until it has enough or the log ends.
func (c *logCursor) fill(log *audit.Log, after uint64, enough func() bool) error {
	if after < c.after || after > c.read {
		*c = logCursor{after: after, read: after}
	} else if after > c.after {
		c.drop(after)
	}
	for !enough() {
		some, through, err := log.Read(c.read)
		if err != nil || through == c.read {
			return err
		}
		c.read = through
		if len(c.lines) == 0 {
			c.lines = some // avoid a copy in the common case
		} else {
			c.lines = append(c.lines, some...)
		}
	}
	return nil
}

// drop removes and returns the entries up to a sequence number.
func (c *logCursor) drop(through uint64) (dropped []audit.Line) {
	n := slices.IndexFunc(c.lines, func(l audit.Line) bool { return l.Number > through })
	c.after = through
	if n < 0 {
		dropped, c.lines = c.lines, nil
	} else {
		dropped, c.lines = c.lines[:n], c.lines[n:]
	}
	return dropped
}
