package shard

// The cluster version determines which features may appear in the log. A release reads all versions up to its newest,
// and writes only the version that every node supports. Releases can therefore be mixed during an upgrade. New features
// are enabled once the last node is upgraded, after which older releases cannot join.
const (
	VersionFirst = iota + 1
	// VersionSameDocument added record.Write.SameDocument.
	VersionSameDocument
	// VersionReadLeases added read leases, which every leader must honour.
	VersionReadLeases
	// VersionCovers added record.Posting.Covers.
	VersionCovers
	// VersionReindexes added record.Write.Reindexes.
	VersionReindexes
	// VersionMerges records each patient merge on the surviving patient.
	VersionMerges
	// VersionCompressed added compressed log entries.
	VersionCompressed
	// VersionNarrows added the index terms that narrow broad searches.
	VersionNarrows
	// VersionNotices added the exchange of Config.Notices between nodes.
	VersionNotices
	// VersionAuditIndex added record.AuditIndexes, which the writer of an AuditBlock must take into account.
	VersionAuditIndex
	// VersionHistory added CallHistory.
	VersionHistory
	// VersionHookReasons stores since when and why a webhook has been failing.
	VersionHookReasons
	// VersionSessionEnds makes every node honour the revocation of a user's sessions.
	VersionSessionEnds
	// VersionRestrictions carries a merged patient's restrictions over to the surviving record.
	VersionRestrictions
	// VersionMessagePeople stores which patients a service message concerns.
	VersionMessagePeople
	// VersionFirstSignals added events in the version 1 signal format.
	VersionFirstSignals
	// VersionMessagePlaces stores a message's inbox position and the content type of its combined chunks.
	VersionMessagePlaces
	// VersionStatedRoles makes every node reject a healthcare worker's token that has no role.
	VersionStatedRoles
	// VersionNormalisedPatients normalises loaded patients regardless of the file format, and indexes the digits of their phone
	// numbers.
	VersionNormalisedPatients
	// VersionImmunisations added the vaccination tables.
	VersionImmunisations
	// VersionMatching added matching searches, death registrations and batch traces.
	VersionMatching
	// VersionBackups added CallBackup, and pauses webhooks after a restore.
	VersionBackups
	// VersionReferrals added the referral and booking tables, and large service notices.
	VersionReferrals
	// VersionSplits added the split commands, and splits in the placement.
	VersionSplits
	// VersionQuality updates a patient's data-quality issues in every mutation that writes the Patient.
	VersionQuality
	// VersionBulk added exports, groups, calls, submissions and recalls, and records resource deletions.
	VersionBulk
	// VersionUnusual added a posting that marks a Patient that cannot be listed as stored.
	VersionUnusual
	// VersionPostcodeSectors added areas that are stored by postcode sector, and subscriptions without a service type.
	VersionPostcodeSectors
	// VersionUnidentified added referrals, bookings and vaccinations without an NHS number.
	VersionUnidentified
	// VersionNumericLots makes every node keep a dispensed lot or code that is sent as a JSON number.
	VersionNumericLots
	// VersionJournal ships the logs of all shards in one archive object, and added settings to the backup schedule.
	VersionJournal
	// VersionDataCentres added maintenance windows, and changes to the role of a data centre in a running cluster.
	VersionDataCentres
	// VersionDirectory added the directory of organisations and systems, and the retrieval proxy.
	VersionDirectory
	// VersionOwnRecords added proxy roles, certificate keys, GP registration, the registries and research-only records.
	VersionOwnRecords
	// VersionIdentity added the back office's operations on identities, the number that each write was sent for, and
	// validation overrides.
	VersionIdentity
	// VersionChoice added the search for services, e-referrals and clinical audits.
	VersionChoice
	// VersionPostingDirectory makes each node keep a directory of its postings, which older releases would not update.
	VersionPostingDirectory
	// VersionScale added compressed records, hints for remote views, more audit homes, shard IDs above 1,023, and
	// storage.IndexUpdate.SameTerms.
	VersionScale
	// VersionRelease5 covers everything new in release 0.5 that all nodes must do alike.
	VersionRelease5

	VersionNewest = VersionRelease5
)
