package background

import (
	"cmp"
	"context"
	"math"
	"time"

	"vertebra/consensus/pacing"
)

// NoLimit lets WaitBytes wait for as long as the copy rate requires.
const NoLimit time.Duration = math.MaxInt64

const (
	// byteCost estimates the CPU time to read, encode and send one byte of records: a core handles 20 MB a second.
	byteCost = 50 * time.Nanosecond
	// sendCost is the same for encrypting and sending a byte that has been prepared: a core handles 1 GB a second.
	sendCost = time.Nanosecond
	// copyBurst is how much unused time the copy rate makes up for later.
	copyBurst = 50 * time.Millisecond
	// copyDebt bounds how long callers are delayed by bytes that others took without waiting in full.
	copyDebt = time.Second
	// scrubShare is the part of a set copy rate that a scrub keeps while snapshot transfers need it.
	scrubShare = 0.05
	// copyRatePerCore is the part of the copy rate, in bytes per second, for which a copy gets a core.
	copyRatePerCore = 32 << 20
)

// SetCopyRate limits the bytes per second of all callers of WaitBytes and WaitToSend together. A negative rate means no
// limit. With zero, WaitBytes has [BaseCopyRate], and WaitToSend has the rate that [Scheduler.AdaptSendRate] finds. The
// rates protect disks and networks, and therefore also apply to an idle node.
func (s *Scheduler) SetCopyRate(bytesPerSecond int64) {
	s.copies.SetRate(cmp.Or(bytesPerSecond, BaseCopyRate))
	s.copyRate.Store(bytesPerSecond)
}

// CopyRate returns the rate that now applies to WaitToSend, which is negative if there is no limit.
func (s *Scheduler) CopyRate() int64 { return cmp.Or(s.copyRate.Load(), s.sends.current()) }

// CopyCores returns the number of cores that a copy may use to reach the copy rate. The share still limits their
// total.
func (s *Scheduler) CopyCores() int {
	if s == nil {
		return 1
	}
	rate := s.CopyRate()
	if rate < 0 {
		return s.cores
	}
	return int(min((rate-1)/copyRatePerCore+1, int64(s.cores)))
}

// WaitBytes waits until both the copy rate and the share allow work on the given number of bytes, but no longer than
// limit. It returns an error only if ctx has ended.
func (s *Scheduler) WaitBytes(ctx context.Context, kind Kind, bytes int, limit time.Duration) error {
	if s == nil || bytes == 0 {
		return context.Cause(ctx)
	}
	wait := s.copies.Reserve(time.Now(), bytes)
	// Callers take turns, so a scrub's large pieces would leave a transfer of small tables only a fraction of the rate.
	if rate := s.copyRate.Load(); kind == Scrub && rate > 0 && s.isSending() {
		wait = max(wait, time.Duration(float64(bytes)/(scrubShare*float64(rate))*float64(time.Second)))
	}
	return s.pay(ctx, kind, time.Duration(bytes)*byteCost, wait, limit)
}

// WaitToSend is like WaitBytes, for bytes whose preparation a [Worker] has already paid for.
func (s *Scheduler) WaitToSend(ctx context.Context, kind Kind, bytes int) error {
	if s == nil || bytes == 0 {
		return context.Cause(ctx)
	}
	reserve := s.copies.Reserve
	if s.copyRate.Load() == 0 {
		reserve = s.sends.reserve
	}
	wait := reserve(time.Now(), bytes)
	s.sendingUntil.Store(int64(time.Since(s.started) + wait + idleAfter))
	return s.pay(ctx, kind, time.Duration(bytes)*sendCost, wait, NoLimit)
}

// isSending reports whether a snapshot transfer is in progress.
func (s *Scheduler) isSending() bool { return int64(time.Since(s.started)) < s.sendingUntil.Load() }

// pay waits until the share has paid for cost and the given wait for a rate has passed, but no longer than limit.
func (s *Scheduler) pay(ctx context.Context, kind Kind, cost, wait, limit time.Duration) error {
	began := time.Now()
	if err := s.SpendWithin(ctx, kind, cost, limit); err != nil {
		return err
	}
	if wait = min(wait, limit) - time.Since(began); wait >= time.Millisecond {
		pacing.Sleep(ctx, wait)
	}
	return context.Cause(ctx)
}
