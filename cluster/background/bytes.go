package background

import (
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
	// sendCost is the same for encrypting and sending a byte that has been prepared.
	sendCost = 2 * time.Nanosecond
	// copyBurst is how much unused time the copy rate makes up for later.
	copyBurst = 50 * time.Millisecond
	// copyDebt bounds how long callers are delayed by bytes that others took without waiting in full.
	copyDebt = time.Second
	// copyRatePerCore is the part of the copy rate, in bytes per second, for which a copy gets a core.
	copyRatePerCore = 32 << 20
)

// SetCopyRate limits the bytes per second of all callers of WaitBytes and WaitToSend together. Zero or less means no
// limit. The rate protects disks and networks, and therefore also applies to an idle node.
func (s *Scheduler) SetCopyRate(bytesPerSecond int64) {
	s.copies.SetRate(bytesPerSecond)
	s.copyRate.Store(bytesPerSecond)
}

// CopyRate returns the rate that SetCopyRate has set.
func (s *Scheduler) CopyRate() int64 { return s.copyRate.Load() }

// CopyCores returns the number of cores that a copy may use to reach the copy rate. The share still limits their
// total.
func (s *Scheduler) CopyCores() int {
	if s == nil {
		return 1
	}
	rate := s.copyRate.Load()
	if rate <= 0 {
		return s.cores
	}
	return int(min((rate-1)/copyRatePerCore+1, int64(s.cores)))
}

// WaitBytes waits until both the copy rate and the share allow work on the given number of bytes, but no longer than
// limit. It returns an error only if ctx has ended.
func (s *Scheduler) WaitBytes(ctx context.Context, kind Kind, bytes int, limit time.Duration) error {
	return s.waitBytes(ctx, kind, bytes, byteCost, limit)
}

// WaitToSend is like WaitBytes, for bytes whose preparation a [Worker] has already paid for.
func (s *Scheduler) WaitToSend(ctx context.Context, kind Kind, bytes int) error {
	return s.waitBytes(ctx, kind, bytes, sendCost, NoLimit)
}

func (s *Scheduler) waitBytes(ctx context.Context, kind Kind, bytes int, costPerByte, limit time.Duration) error {
	if s == nil || bytes == 0 {
		return context.Cause(ctx)
	}
	began := time.Now()
	wait := min(s.copies.Reserve(began, bytes), limit)
	if err := s.SpendWithin(ctx, kind, time.Duration(bytes)*costPerByte, limit); err != nil {
		return err
	}
	if wait -= time.Since(began); wait >= time.Millisecond {
		pacing.Sleep(ctx, wait)
	}
	return context.Cause(ctx)
}
