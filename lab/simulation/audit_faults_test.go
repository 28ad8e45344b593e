package simulation

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"vertebra/cluster/faultpoint"
)

const (
	// uploadAwaited does nothing itself. Its Point disrupts the next node that uploads a volume.
	uploadAwaited = "audit upload awaited"
	// These two leave reads alone, because a node that cannot read the archive starts no upload.
	uploadsRejected     = "audit uploads rejected"
	uploadResponsesLost = "audit upload responses lost"
	// volumeUploaded is reached when the archive has an object whose volume is still in the shard.
	volumeUploaded faultpoint.Point = "audit: volume uploaded"
)

// auditFaults returns the faults that only plans with an audit archive have. They are not among faultKinds, because
// every kind there changes the plans of all seeds.
func auditFaults() []faultKind {
	return []faultKind{
		{name: uploadAwaited, longest: 8 * time.Second, run: func(injection) bool { return true }},
		requestFault(uploadsRejected, func(*rand.Rand) archiveConditions {
			return archiveConditions{rejectsVolumes: true}
		}),
		requestFault(uploadResponsesLost, func(*rand.Rand) archiveConditions {
			return archiveConditions{losesResponses: true}
		}),
	}
}

// addAuditArchive gives a plan an audit archive, and inserts faults of the archive directly before half of the others.
// It has its own random numbers, so the rest of the plan does not depend on it.
func (p *plan) addAuditArchive() {
	d, kinds := newRand(p.Seed, "audit"), slices.Concat(faultKinds(), auditFaults())
	p.Shape.AuditSpeedup = oneOf(d, 120, 360, 360)
	for i := len(p.Faults) - 1; i >= 0; i-- {
		if d.IntN(2) == 0 {
			continue
		}
		name := oneOf(d, uploadAwaited, uploadAwaited, uploadAwaited, uploadsRejected, uploadResponsesLost,
			archiveAway, archiveSlow, archiveErrors, archiveWrong)
		kind := kinds[slices.IndexFunc(kinds, func(k faultKind) bool { return k.name == name })]
		f := fault{
			Kind: name, After: p.Faults[i].After, Lasts: upTo(d, kind.longest).Round(time.Millisecond),
			Machine: 1 + d.IntN(p.Shape.Nodes), Seed: d.Uint64(),
		}
		if name == uploadAwaited {
			f.Point = volumeUploaded
		}
		p.Faults[i].After = upTo(d, 3*time.Second).Round(time.Millisecond)
		p.Faults = slices.Insert(p.Faults, i, f)
	}
}

// An audit archive adds its own faults to a seed's plan, and leaves the shape and the other faults as they are.
func TestAnAuditArchiveOnlyAddsToAPlan(t *testing.T) {
	added := map[string]bool{}
	for seed := range uint64(20) {
		o := planOptions{lasts: 2 * time.Minute, storms: true, splits: true}
		without := o.draw(seed)
		o.audit = true
		with := o.draw(seed)
		if with.Shape.AuditSpeedup == 0 || without.Shape.AuditSpeedup != 0 {
			t.Fatalf("seed %d has the shapes %+v and %+v", seed, with.Shape, without.Shape)
		}
		with.Shape.AuditSpeedup = 0
		var kept []fault
		for _, f := range with.Faults {
			if next := len(kept); next < len(without.Faults) && f.Kind == without.Faults[next].Kind {
				f.After = without.Faults[next].After
				kept = append(kept, f)
			} else {
				added[f.Kind] = true
			}
		}
		with.Faults = kept
		if !reflect.DeepEqual(with, without) {
			t.Fatalf("seed %d gives %+v, want %+v", seed, with, without)
		}
	}
	for _, name := range []string{
		uploadAwaited, uploadsRejected, uploadResponsesLost, archiveAway, archiveSlow, archiveErrors, archiveWrong,
	} {
		if !added[name] {
			t.Errorf("no plan has the fault %q", name)
		}
	}
}
