package shard

import (
	"testing"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cluster/transfer"
)

func TestCopyProgress(t *testing.T) {
	var c copyProgress
	var at replicaPosition
	now := time.Unix(1e9, 0)
	expect := func(what string, want placement.Copy, from uint64) {
		t.Helper()
		if got, claim := c.observe(now, at); got != want || claim.From != from {
			t.Errorf("%s: got %+v and a claim from %d, want %+v and %d", what, got, claim.From, want, from)
		}
	}
	pulled := func(bytes uint64, err error) (abandoned bool) {
		return c.note(now, transfer.Progress{Index: 120, Bytes: bytes, Received: bytes, BytesTotal: 1000, LastErr: err})
	}
	pass := func(d time.Duration) { now = now.Add(d) }

	c.begin(now, 100)
	expect("begun", placement.Copy{Phase: placement.CopyWaiting}, 100)
	c.connected()
	pass(2 * time.Hour)
	expect("a long scan", placement.Copy{Phase: placement.CopyPreparing}, 100)
	pulled(0, nil)
	for bytes := uint64(10); bytes <= 400; bytes += 10 {
		pass(time.Minute)
		pulled(bytes, nil)
	}
	receiving := placement.Copy{Phase: placement.CopyReceiving, Bytes: 400, BytesTotal: 1000, SecondsLeft: 3600}
	expect("ten bytes a minute", receiving, 100)
	if pulled(400, transfer.ErrLost) {
		t.Error("one failure abandons the pull")
	}
	pass(CopyStallTimeout + time.Second)
	if !pulled(400, transfer.ErrBusy) {
		t.Error("a stalled pull continues")
	}
	expect("stalled", placement.Copy{Phase: placement.CopyWaiting, Stalled: true, Bytes: 400, BytesTotal: 1000}, 0)
	c.end(now, false)
	c.begin(now, 100)
	expect("a retry is no progress", placement.Copy{Phase: placement.CopyWaiting, Stalled: true, Bytes: 400, BytesTotal: 1000}, 0)
	if c.note(now, transfer.Progress{LastErr: transfer.ErrBusy}) {
		t.Error("a retry is abandoned before it can try a second source")
	}
	pulled(1000, nil)
	c.end(now, true)

	catchingUp := placement.Copy{Phase: placement.CopyCatchingUp, Bytes: 1000, BytesTotal: 1000, EntriesBehind: 900}
	at = replicaPosition{logged: 100, applied: 120, announced: 1000}
	expect("installed", catchingUp, 100)
	pass(time.Minute)
	at = replicaPosition{logged: 520, applied: 500, announced: 1100}
	catchingUp.EntriesBehind, catchingUp.SecondsLeft = 600, 120
	expect("gaining 300 entries a minute", catchingUp, 500)
	pass(CopyStallTimeout + time.Second)
	catchingUp.Stalled, catchingUp.SecondsLeft = true, 0
	expect("stalled while catching up", catchingUp, 0)
	at.current = true
	expect("caught up", placement.Copy{}, 0)
}

func TestOnlyTheClaimOfACopyOutlastsSilence(t *testing.T) {
	var claims copyClaims
	now := time.Unix(1e9, 0)
	for _, step := range []struct {
		name  string
		after time.Duration
		claim *CopyClaim
		want  bool
	}{
		{"lagging", 0, &CopyClaim{From: 5}, false},
		{"silent while lagging", 0, nil, false},
		{"installed before raft has recorded it", 0, &CopyClaim{Copying: true}, true},
		{"silent while copying", CopyStallTimeout, nil, true},
		{"restarted while catching up", 0, &CopyClaim{From: 5}, true},
		{"silent for too long", CopyStallTimeout + time.Second, nil, false},
		{"copying again", 0, &CopyClaim{From: 5, Copying: true}, true},
		{"stalled", 0, &CopyClaim{Behind: true}, false},
	} {
		now = now.Add(step.after)
		if got := claims.update(now, "member", step.claim); got != step.want {
			t.Errorf("%s: copying is %v", step.name, got)
		}
	}
}

func TestALargePartIsProgressWhileItArrives(t *testing.T) {
	var c copyProgress
	now := time.Unix(1, 0)
	c.begin(now, 100)
	for i, arriving := range []uint64{4, 8, 12, 12, 12} { // the last two are retries that get no further
		now = now.Add(CopyStallTimeout * 2 / 3)
		c.note(now, transfer.Progress{Index: 120, BytesTotal: 1000, Arriving: arriving})
		if status, _ := c.observe(now, replicaPosition{}); status.Stalled != (i == 4) {
			t.Errorf("report %d: stalled is %v", i, status.Stalled)
		}
	}
}
