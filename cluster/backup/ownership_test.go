package backup

import (
	"errors"
	"maps"
	"testing"

	"vertebra/cluster/backup/archive"
)

func TestNewClaimExcludesFormerLeaderAndClone(t *testing.T) {
	group, at := memoryGroup{}, emptyArchive(t)
	former := idleRun(t, group, at)
	check(t, takeOver(t.Context(), former))
	clone := idleRun(t, maps.Clone(group), at)
	check(t, takeOver(t.Context(), idleRun(t, group, at)))
	if err := at.CheckClaim(t.Context(), former.writer); !errors.Is(err, archive.ErrSuperseded) {
		t.Errorf("former leader: %v", err)
	}
	_, err := clone.service.owner.issueClaim(t.Context(), 2) // the same serial number, with another token
	check(t, err)
	if err := takeOver(t.Context(), clone); !errors.Is(err, errForeign) {
		t.Errorf("clone: %v", err)
	}
}

func TestCloneBehindArchiveStaysExcluded(t *testing.T) {
	r := idleRun(t, memoryGroup{}, emptyArchive(t))
	check(t, takeOver(t.Context(), r))
	check(t, r.service.owner.checkNotBehind(t.Context(), r.at, r.writer, cutAt(10, "")))
	behind := r.service.owner.checkNotBehind(t.Context(), r.at, r.writer, cutAt(11, ""))
	if later := takeOver(t.Context(), r); !errors.Is(behind, errForeign) || !errors.Is(later, errForeign) {
		t.Errorf("got %v, and later %v", behind, later)
	}
}

func TestEmptyMountPointIsNotClaimed(t *testing.T) {
	r := idleRun(t, memoryGroup{}, emptyArchive(t))
	_, err := r.service.owner.updateOwnership(t.Context(), func(o *ownership) { o.Archive, o.Cluster = r.location, r.at.ID })
	check(t, err)
	if err := takeOver(t.Context(), r); !errors.Is(err, errUnmarked) {
		t.Errorf("got %v", err)
	}
}
