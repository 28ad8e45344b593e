package faultpoint

import "context"

// Point names a place between two steps of an operation. Saved simulation plans refer to these names.
type Point string

// Hook is called on the goroutine that reaches a point. It may block.
type Hook func(Point)

type hookKey struct{}

// With returns a context in which [Reach] calls hook. If hook is nil, it returns ctx.
func With(ctx context.Context, hook Hook) context.Context {
	if hook == nil {
		return ctx
	}
	return context.WithValue(ctx, hookKey{}, hook)
}

// Reach calls the context's hook, if it has one.
func Reach(ctx context.Context, p Point) {
	if hook, ok := ctx.Value(hookKey{}).(Hook); ok {
		hook(p)
	}
}

// The points of splits and merges.
const (
	SplitSorted    Point = "split: batch sorted"
	SplitReady     Point = "split: replicas ready"
	OutboxDrained  Point = "split or merge: outbox drained"
	SplitCommitted Point = "split: committed"
	SplitOpening   Point = "split: new replica not yet recorded"
	MergeReady     Point = "merge: replicas ready"
	MergeFrozen    Point = "merge: frozen"
	MergeAbsorbing Point = "merge: about to absorb"
	MergeCommitted Point = "merge: committed"
	MergeErased    Point = "merge: absorbed shard erased"
)

// The points of backups.
const (
	CutHeld           Point = "backup: leaders held"
	BackupPartWritten Point = "backup: part written"
	BackupLogWritten  Point = "backup: log written"
	BackupCommitting  Point = "backup: about to commit"
	BackupCommitted   Point = "backup: committed"
	BackupPruning     Point = "backup: about to prune"
)

// The points of restores and recoveries.
const (
	RestoreBegun        Point = "restore: begun"
	RestoreBaseImported Point = "restore: base imported"
	RestoreLoaded       Point = "restore: shards loaded"
	RestoreAdopted      Point = "restore: control group rewritten"
	RestoreShardFounded Point = "restore: shard founded"
	RecoveryBegun       Point = "recovery: begun"
	RecoveryRefounded   Point = "recovery: shards refounded"
	RecoveryAdopted     Point = "recovery: control group rewritten"
)

// InSplit returns the points of a split.
func InSplit() []Point {
	return []Point{SplitSorted, SplitReady, OutboxDrained, SplitCommitted, SplitOpening}
}

// InMerge returns the points of a merge.
func InMerge() []Point {
	return []Point{MergeReady, OutboxDrained, MergeFrozen, MergeAbsorbing, MergeCommitted, MergeErased}
}

// InBackup returns the points of a backup.
func InBackup() []Point {
	return []Point{CutHeld, BackupPartWritten, BackupLogWritten, BackupCommitting, BackupCommitted, BackupPruning}
}

// InRestore returns the points of a restore.
func InRestore() []Point {
	return []Point{RestoreBegun, RestoreBaseImported, RestoreLoaded, RestoreAdopted, RestoreShardFounded}
}

// InRecovery returns the points of a recovery.
func InRecovery() []Point {
	return []Point{RecoveryBegun, RecoveryRefounded, RecoveryAdopted}
}
