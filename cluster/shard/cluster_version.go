package shard

// The cluster version says what may stand in the log. A build reads what all versions up to its
// newest write, and writes what every node of the cluster can read. So builds can be mixed while
// a cluster is upgraded, and what is new begins when the last node has the new build. From then
// on no older one is let in.
const (
	VersionFirst = iota + 1
	// VersionSameDocument brought record.Write.SameDocument.
	VersionSameDocument
	// VersionReadLeases brought read leases, which every leader has to heed.
	VersionReadLeases
	// VersionCovers brought record.Posting.Covers.
	VersionCovers
	// VersionReindexes brought record.Write.Reindexes.
	VersionReindexes
	// VersionMerges: from here on whoever merges two people notes that with the one who stays.
	VersionMerges
	// VersionCompressed brought compressed entries of the log.
	VersionCompressed
	// VersionNarrows brought the terms by which wide searches are narrowed.
	VersionNarrows
	// VersionNotices: from here on nodes tell each other what Config.Notices says.
	VersionNotices
	// VersionAuditIndex brought record.AuditIndexes: a writer of an AuditBlock heeds what the index has.
	VersionAuditIndex
	// VersionHistory brought CallHistory.
	VersionHistory
	// VersionHookReasons brought since when a webhook's URL fails, and why, to what is kept of it.
	VersionHookReasons
	// VersionSessionEnds: from here on every node heeds that a user's sessions were ended.
	VersionSessionEnds
	// VersionRestrictions: from here on a merge restricts the record that stays as much as the other.
	VersionRestrictions
	// VersionMessagePeople brought whom a message of the services is about to what is kept of it.
	VersionMessagePeople
	// VersionFirstSignals brought events in the form of version 1 signals.
	VersionFirstSignals
	// VersionMessagePlaces: from here on a message says where in the inbox it was, and of what type
	// its chunks are together.
	VersionMessagePlaces
	// VersionStatedRoles: from here on every node refuses a healthcare worker whose token has no role.
	VersionStatedRoles
	// VersionTidyPeople: from here on every load stores people in one form, whatever the form of the file, and
	// finds them by the digits of their phone numbers.
	VersionTidyPeople
	// VersionImmunisations brought the tables of vaccination records.
	VersionImmunisations
	// VersionMatching brought the searches of matching, registrations of deaths and batch traces.
	VersionMatching
	// VersionBackups brought CallBackup, and the pause of webhooks after a restore.
	VersionBackups
	// VersionReferrals brought the tables of referrals and bookings, and large notices of services.
	VersionReferrals
	// VersionSplits brought the commands that split a shard, and splits in the placement.
	VersionSplits
	// VersionQuality: from here on every mutation that writes a Patient keeps the record of its issues in step.
	VersionQuality
	// VersionBulk brought extracts, groups, calls, submissions and recalls, and from here on deletions of resources are noted.
	VersionBulk
	// VersionUnusual: from here on a Patient that cannot be listed as it is has a posting that says so.
	VersionUnusual
	// VersionPostcodeSectors added areas that are stored by postcode sector, and subscriptions without a service type.
	VersionPostcodeSectors
	// VersionUnidentified added referrals, bookings and vaccinations without an NHS number.
	VersionUnidentified
	// VersionNumericLots: from here on every node keeps a dispensed lot or code that is sent as a JSON number.
	VersionNumericLots

	VersionNewest = VersionNumericLots
)
