package placement

// Kind classifies a [Problem] for metrics and alerts. The values are stable, and the texts of problems are not.
type Kind string

// The kinds of outage.
const (
	// KindNoMajority means that too few voters of a shard can commit.
	KindNoMajority Kind = "no_majority"
	// KindNoLeader means that a shard has a majority but no leader.
	KindNoLeader Kind = "no_leader"
	// KindClusterUnknown means that the reporting node does not know the cluster's nodes and shards yet.
	KindClusterUnknown Kind = "cluster_unknown"
)

// The kinds of risk. Some of them are only notes where they cannot affect a shard, or are not yet urgent.
const (
	// KindShardDegraded means that a shard tolerates fewer failures than it should.
	KindShardDegraded Kind = "shard_degraded"
	// KindNodeDown means that a node does not respond, or is lost.
	KindNodeDown Kind = "node_down"
	// KindCentreDown means that no node of a data centre responds.
	KindCentreDown Kind = "centre_down"
	// KindReadOnly means that a node's disk is full or failing.
	KindReadOnly Kind = "read_only"
	// KindDiskStalled means that a voter is waiting for its disk.
	KindDiskStalled Kind = "disk_stalled"
	// KindVoterBehind means that a voter responds but does not keep up.
	KindVoterBehind Kind = "voter_behind"
	// KindClock means that a node's clock is minutes away from those of most others.
	KindClock Kind = "clock"
	// KindLinkCut means that two running nodes cannot connect to each other.
	KindLinkCut Kind = "link_cut"
	// KindLinkNarrow means that a link could not also carry the traffic of a stopped node.
	KindLinkNarrow Kind = "link_narrow"
	// KindPlacementBlocked means that no node can take a replica that a shard needs.
	KindPlacementBlocked Kind = "placement_blocked"
	// KindMoveHeld means that a move cannot take its next step.
	KindMoveHeld Kind = "move_held"
	// KindSearchIndex means that no running replica of a shard has a complete search index.
	KindSearchIndex Kind = "search_index"
	// KindSecondCluster means that a node of another cluster gossips with this one.
	KindSecondCluster Kind = "second_cluster"
	// KindDiverged means that a node has kept writes that its shards have lost.
	KindDiverged Kind = "diverged"
	// KindReverted means that two nodes reject each other, because a directory is older than the other has seen it.
	KindReverted Kind = "reverted"
	// KindCertificateFile means that a node cannot use all of a certificate, CRL or key file.
	KindCertificateFile Kind = "certificate_file"
	// KindCertificateExpiry means that a certificate or CRL expires soon.
	KindCertificateExpiry Kind = "certificate_expiry"
	// KindBackupFailed means that the last scheduled backup failed.
	KindBackupFailed Kind = "backup_failed"
	// KindBackupBehind means that the log does not reach the backup archive.
	KindBackupBehind Kind = "backup_behind"
	// KindBackupVerification means that the newest backup failed its verification.
	KindBackupVerification Kind = "backup_verification"
	// KindBackupNotPruned means that the backup archive holds expired data.
	KindBackupNotPruned Kind = "backup_not_pruned"
	// KindBackupArchive means that the backup archive is corrupt or otherwise needs attention.
	KindBackupArchive Kind = "backup_archive"
	// KindErasure means that a restore has not applied an erasure, or would not apply it.
	KindErasure Kind = "erasure"
	// KindAuditArchive means that old audit entries cannot be archived or read.
	KindAuditArchive Kind = "audit_archive"
	// KindReadsNotLocal means that a node cannot rely on its clocks, so that its reads ask their leaders. It is always a
	// note.
	KindReadsNotLocal Kind = "reads_not_local"
	// KindOther stands for the kind of a problem that has none: most notes, and the problems of an older node.
	KindOther Kind = "other"
)

// Kinds returns the kinds of problem that have a severity, which must be Outage or Risk.
func Kinds(severity Severity) []Kind {
	if severity == Outage {
		return []Kind{KindNoMajority, KindNoLeader, KindClusterUnknown}
	}
	return []Kind{
		KindShardDegraded, KindNodeDown, KindCentreDown, KindReadOnly, KindDiskStalled, KindVoterBehind, KindClock,
		KindLinkCut, KindLinkNarrow, KindPlacementBlocked, KindMoveHeld, KindSecondCluster, KindDiverged, KindReverted,
		KindCertificateFile, KindCertificateExpiry, KindBackupFailed, KindBackupBehind, KindBackupVerification,
		KindBackupNotPruned, KindBackupArchive, KindErasure, KindAuditArchive, KindSearchIndex, KindOther,
	}
}
