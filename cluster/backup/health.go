package backup

import (
	"maps"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/backup/archive"
)

// health is what the goroutines of a run know about its archive. The restorable time advances only while the monitor's
// last check is recent, and is withdrawn as soon as any of them finds damage.
type health struct {
	mu sync.Mutex
	// newest is the last cut written. shipped is the time up to which it has every write, which is later when idle.
	newest  archive.Moment
	shipped time.Time
	// trustedUntil is when the last successful check expires, by the machine's clock.
	trustedUntil time.Time
	// damage concerns newest. A damaged chain stays here until a backup replaces it.
	damage   archive.Damage
	risks    [riskKinds]string
	progress Progress
}

// The sources of risks. Each has at most one message at a time.
const (
	riskOwnership = iota
	riskConflict
	riskUnchecked
	riskRetention
	riskKinds
)

// update runs a change under the lock.
func (h *health) update(change func(*health)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(h)
}

func (h *health) setRisk(kind int, text string) { h.update(func(h *health) { h.risks[kind] = text }) }

// reset forgets the newest cut, so that nothing is reported as restorable.
func (h *health) reset() {
	h.update(func(h *health) {
		h.newest, h.trustedUntil, h.progress.Restorable = archive.Moment{}, time.Time{}, time.Time{}
	})
}

// wrote records that a cut in the archive has every write up to the given time.
func (h *health) wrote(m archive.Moment, upTo, now time.Time) {
	h.update(func(h *health) {
		h.newest, h.shipped = m, upTo
		h.reassess(now)
	})
}

// trust records that a backup's chains were found intact.
func (h *health) trust(backup string, now time.Time, period time.Duration) {
	h.update(func(h *health) {
		if h.newest.Backup.ID == backup {
			h.trustedUntil = now.Add(period)
			h.reassess(now)
		}
	})
}

// addDamage records damage, and reports whether any of it is new and concerns the newest cut.
func (h *health) addDamage(found archive.Damage, now time.Time) (isNew bool) {
	h.update(func(h *health) {
		known := h.damage
		h.damage = maps.Clone(found)
		maps.Copy(h.damage, known)
		h.reassess(now)
		isNew = len(h.damage) > len(known)
	})
	return isNew
}

// reassess derives the restorable time. The caller holds the lock.
func (h *health) reassess(now time.Time) {
	maps.DeleteFunc(h.damage, func(key string, _ error) bool {
		uses := func(s archive.ShardCut) bool { return s.Chain == key }
		return key != archive.JournalDamage && !slices.ContainsFunc(h.newest.Cut.Shards, uses)
	})
	if len(h.damage) > 0 {
		h.progress.Restorable = time.Time{}
	} else if now.Before(h.trustedUntil) {
		h.progress.Restorable = h.shipped
	}
}

// current returns the newest cut, which has no shards if there is none, and its known damage.
func (h *health) current() (archive.Moment, archive.Damage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.newest, maps.Clone(h.damage)
}

func (h *health) report() Progress {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.progress
	if err := h.damage.Err(); err != nil {
		p.Risks = append(p.Risks, "the newest backup cannot be restored until the archive is repaired: "+err.Error())
	}
	for _, text := range h.risks {
		if text != "" {
			p.Risks = append(p.Risks, text)
		}
	}
	return p
}
