package record

// MaxRestBytes is the maximum length of Key.Rest.
const MaxRestBytes = 256

// MaxPostingBytes is the maximum length of a posting's value. The value becomes part of a database key, and the
// database keeps a key in memory for each block.
const MaxPostingBytes = 1024

// Table identifies a kind of record. Table numbers are stored on disk and must never be changed or reused.
type Table uint8

// The tables, with the meaning of Key.Subject and Key.Rest in each.
const (
	// Demographics holds Patient resources. Rest is empty.
	Demographics Table = 1
	// Register holds previous and hidden demographic values, which are not in the Patient resource but which a trace
	// may match. Rest is empty, or "l" for the lines that loads have applied to the patient.
	Register Table = 2
	// RelatedPersons holds a patient's related persons. Rest is the object ID.
	RelatedPersons Table = 3
	// Coverages holds a patient's European Health Insurance Card data. Rest is empty.
	Coverages Table = 4
	// Claims holds short-lived locks on an identity while a patient is being created. Subject is the hash of the
	// identity; Rest is empty.
	Claims Table = 5
	// Applications holds registered applications. Subject is derived from the API key.
	Applications Table = 6
	// Tokens holds issued access tokens. Subject is the hash of the token.
	Tokens Table = 7
	// Settings holds the cluster's own state, such as its clock. Rest is the setting's name.
	Settings Table = 8
	// Seeds records the synthetic patients with which a sandbox was seeded. Subject names the seed.
	Seeds Table = 9
	// Pointers holds references to patient records kept in other systems. Rest is the pointer's ID.
	Pointers Table = 10
	// PointerPermissions lists the pointer types that an organisation may see through an application. Subject is the
	// hash of both, in the control group.
	PointerPermissions Table = 13
	// Aliases maps a client-chosen record ID to its patient. Subject is derived from the service and the ID; Rest is
	// empty.
	Aliases Table = 14
	// AliasFences stops aborted attempts and repeated loads from creating a record. Subject is the patient; Rest is the
	// Subject of the ID's alias, with a prefix for a load. That with an empty Rest changes with each conditional create.
	AliasFences Table = 15
	// MergedNumbers lists the NHS numbers that were merged into a patient's. Rest is empty.
	MergedNumbers Table = 16
	// IdentityOperations holds the back office's operations with their progress. Subject is derived from the operation's
	// ID, which is Rest. Under a patient's subject it holds the follow-up tasks of deaths and unmerges.
	IdentityOperations Table = 17
	// IdentityNotes holds what the back office has decided about an NHS number. Rest names the kind of note.
	IdentityNotes Table = 18
	// Summaries holds a patient's current summary as a FHIR Bundle, with earlier summaries as its history. Rest is
	// empty.
	Summaries Table = 20
	// SummaryStates holds the access permission for a patient's summary and identifies the current one. Rest is empty.
	SummaryStates Table = 21
	// SummaryEvents records that a summary was uploaded or replaced. Rest is the summary's identifier.
	SummaryEvents Table = 22
	// SummaryAlerts holds privacy alerts about a patient. Rest ends in the log index.
	SummaryAlerts Table = 23
	// ChangeOrders names the NHS number under which a merged patient's changes are decided, and holds the unfinished
	// steps of the latest one. Rest is empty.
	ChangeOrders Table = 24
	// ResearchErasures schedules the erasure of a patient's research-only Activities. Rest is empty.
	ResearchErasures Table = 29
	// Prescriptions holds each prescription with all its issues and its event log. Rest is the prescription ID without
	// the check character.
	Prescriptions Table = 30
	// PrescriptionDocuments holds the messages submitted for a prescription. Rest is the prescription's Rest followed
	// by the kind of document.
	PrescriptionDocuments Table = 31
	// PrescriptionReleases holds the result of each nominated release. Subject is derived from the response ID; Rest is
	// empty.
	PrescriptionReleases Table = 32
	// PrescriptionUpdates holds status updates from pharmacies, including those for unknown prescriptions. Subject is
	// the patient; Rest is the prescription's key and the update's ID.
	PrescriptionUpdates Table = 33
	// RegistrationTasks holds applications to a practice and record transfers, with history. Rest is the Task's ID. The
	// record with an empty Rest changes whenever an application is added.
	RegistrationTasks Table = 34
	// RegistrationNotices holds the versions of a Task that are too large to deliver inline. Rest is the ID and version.
	RegistrationNotices Table = 35
	// Implants holds DeviceUseStatement resources, with history. Rest is the resource ID. The record with an empty Rest
	// changes with each of them.
	Implants Table = 36
	// Results lists a patient's laboratory results. Rest is the result's ID, or "#" and the hash of its identifier, or
	// "#=" and the ID of a correction that overtook its original. The version of the record with an empty Rest counts the
	// results.
	Results Table = 37
	// ResultDocuments holds every version of a laboratory result's document. Rest is the ID and version.
	ResultDocuments Table = 38
	// InvitationPreferences holds the invitations that a patient declines, with history. Rest is empty.
	InvitationPreferences Table = 39
	// Subscriptions holds event subscriptions. Subject is the patient if the subscription names one, and otherwise a
	// subject in the control group. Rest is the subscription ID.
	Subscriptions Table = 40
	// SubscriptionAliases maps a subscription ID to its patient. Subject is derived from the ID and lies in the
	// patient's slot; Rest is empty.
	SubscriptionAliases Table = 41
	// SubscriptionOwners lists subscriptions by owner. Subject is derived from the owner, in the control group; Rest is
	// the subscription ID.
	SubscriptionOwners Table = 42
	// SubscriptionQueues maps a queue and an event type to the subscription that uses them. It is in the control group;
	// Rest is the hash of both.
	SubscriptionQueues Table = 43
	// Systems maps an accredited system ID (ASID) to its owner. Subject is the ASID, in the control group; Rest is
	// empty.
	Systems Table = 44
	// EventStages holds the lifecycle stage of each event type, as one record in the control group.
	EventStages Table = 45
	// Areas maps postcodes and practices to areas. It is in the control group; Rest is a postcode prefix or a practice.
	Areas Table = 46
	// EventParts holds the pieces of published messages that are too large for one event. Subject is that of the event;
	// Rest is the event ID and the piece number.
	EventParts Table = 47
	// Hooks holds the delivery status of each webhook. Subject is derived from the subscription; Rest is empty.
	Hooks Table = 48
	// HookQueues holds pending webhook deliveries. Rest ends in the log index.
	HookQueues Table = 49
	// Mailboxes holds registered mailboxes. Subject is the mailbox ID, in the control group.
	Mailboxes Table = 50
	// MailboxAddresses is the directory of all mailboxes, under one subject in the control group. Rest is the
	// organisation and the mailbox ID.
	MailboxAddresses Table = 51
	// Messages holds mailbox messages, including the content of small ones. Subject is the recipient's mailbox; Rest is
	// the message ID.
	Messages Table = 52
	// Inboxes lists the messages waiting in a mailbox, in order of arrival. Rest is the log index.
	Inboxes Table = 53
	// SentMessages holds the sender's tracking record for each message. Subject is the sender's mailbox; Rest is the
	// message ID.
	SentMessages Table = 54
	// SentLocalIDs indexes sent messages by the sender's local ID. Rest is a hash of the local ID, and the message ID.
	SentLocalIDs Table = 55
	// MessageChunks holds the chunks of large messages. Subject identifies the message's content and lies in the
	// mailbox's slot; Rest is the chunk number.
	MessageChunks Table = 56
	// MessagePieces holds the pieces of each chunk. Rest identifies the chunk, the upload attempt and the piece.
	MessagePieces Table = 57
	// MailboxNonces records used nonces. Subject is the mailbox; Rest is the hour and a hash of the nonce. The record
	// with an empty Rest drives the removal of expired ones.
	MailboxNonces Table = 58
	// MailboxTasks holds a message's follow-up tasks in other shards. Rest is the message ID.
	MailboxTasks Table = 59
	// Preferences holds a patient's data-sharing preference as a FHIR Consent, with history. Rest is empty.
	Preferences Table = 60
	// PreferenceIDs maps a preference ID to its patient. Subject is derived from the ID and lies in the patient's slot;
	// Rest is empty.
	PreferenceIDs Table = 61
	// ProxyRoles holds the roles of the proxies who act for a patient, with history. Rest is the role's ID. The version
	// of the record with an empty Rest counts them. The Rest "death" schedules the end of all of them.
	ProxyRoles Table = 62
	// ProxyRequests holds requests for proxy access. Subject is the patient; Rest is the ID of the proposed role.
	ProxyRequests Table = 63
	// SafeguardingPlans holds child protection plans. Rest is the plan's type and its local authority.
	SafeguardingPlans Table = 64
	// SafeguardingAccesses records the most recent queries for a patient's plans. Rest is empty.
	SafeguardingAccesses Table = 65
	// PseudonymKeys holds the keys of each pseudonym domain. Subject names the domain, in the control group; Rest is
	// "direct-care" for the record that exempts it from opt-outs, and otherwise empty.
	PseudonymKeys Table = 67
	// Reidentifications logs requests to reverse pseudonyms. Subject is the domain; Rest ends in the log index.
	Reidentifications Table = 68
	// UsedAssertions records signed assertions that have been exchanged for a token. Subject is derived from the
	// assertion's issuer and ID; Rest is empty.
	UsedAssertions Table = 70
	// Issuers holds registered identity providers. Subject is derived from the provider's name, in the control group;
	// Rest is empty.
	Issuers Table = 71
	// Organisations holds registered organisations and their systems. Subject is the ODS code, in the control group;
	// Rest is empty.
	Organisations Table = 72
	// Sessions holds the sessions of users authenticated by an identity provider. Subject is derived from the session,
	// in the control group; Rest is empty.
	Sessions Table = 73
	// AuditLogs holds the public key and the last known entry of each node's audit log. Subject is the node and its
	// incarnation, in the control group; Rest is empty. One further record lists the counts of audit homes.
	AuditLogs Table = 74
	// AuditBlocks holds blocks of one node's audit entries for the patients of one shard. Subject lies in that shard;
	// Rest identifies the node's log and the entry numbers.
	AuditBlocks Table = 75
	// AuditSecrets holds the secret that seals the cluster's audit logs, as one record in the control group.
	AuditSecrets Table = 76
	// RateLimits holds request rate limits. Subject identifies the cluster or an application, in the control group;
	// Rest is empty.
	RateLimits Table = 78
	// AuditIndexes indexes a shard's AuditBlocks by patient. Subject is that of the blocks. Rest is empty for the
	// index's header, and otherwise names a part of the index.
	AuditIndexes Table = 79
	// Immunisations holds FHIR Immunization resources, with history. Rest is the resource ID.
	Immunisations Table = 80
	// ImmunisationIdentifiers maps a supplier's identifier to one of a patient's vaccinations. Rest is the identifier's
	// hash. The version of the record with an empty Rest counts the patient's vaccinations.
	ImmunisationIdentifiers Table = 81
	// VaccineTypes holds the vaccine types added by operators, as one record in the control group.
	VaccineTypes Table = 82
	// CardKeys holds the keys that sign vaccination certificates, as one record in the control group.
	CardKeys Table = 83
	// NewbornResults holds the results of each newborn screening, with history. Rest is a hash of the publisher, the
	// kind of screening and its identifier. The version of the record with an empty Rest counts the screenings.
	NewbornResults Table = 84
	// HealthcareServices is the directory of services that accept referrals, under one subject in the control group.
	// Rest is an ID, an identifier or an organisation, with a prefix that distinguishes them.
	HealthcareServices Table = 85
	// Endpoints holds the mailboxes of healthcare services. It is keyed like HealthcareServices.
	Endpoints Table = 86
	// Referrals holds the state of each referral or booking. Rest is its ID. The record with an empty Rest changes
	// whenever one is added for the patient.
	Referrals Table = 87
	// ReferralContents holds a referral's ServiceRequest or Appointment. Rest is the referral's ID and the version with
	// which the resource was sent.
	ReferralContents Table = 88
	// ReferralMessages holds the messages about a referral. Rest is the referral's ID, the message ID and, for a large
	// message, the part number.
	ReferralMessages Table = 89
	// CareContacts lists a patient's contacts with care services in the last 30 days. Rest is empty.
	CareContacts Table = 90
	// TimeSlots holds the appointment slots that a service offers. Subject is derived from the service; Rest is the
	// slot's ID. The record with an empty Rest counts them.
	TimeSlots Table = 91
	// BookingFences fences aborted bookings, so that they can no longer be made. Rest is the booking's ID.
	BookingFences Table = 92
	// ReferralTasks holds the follow-up tasks in other shards that result from changing a referral. Rest names the
	// task.
	ReferralTasks Table = 93
	// ReferralRequests maps a request ID to the request that used it. Subject is derived from the caller and the ID;
	// Rest is empty.
	ReferralRequests Table = 94
	// ValidationOverrides lists the rules of form that only warn for an application. It is in the control group.
	ValidationOverrides Table = 95
	// DirectoryOrganisations holds the organisations of the ODS files, under one subject in the control group. Rest is
	// the ODS code.
	DirectoryOrganisations Table = 97
	// DirectorySystems holds registered systems and their addresses, under the same subject. Rest is the ASID.
	DirectorySystems Table = 98
	// DirectoryIndexes counts the records of those two tables, and indexes systems by organisation and party key.
	DirectoryIndexes Table = 99
	// DeathRegistrations holds death registrations and their matching status. Subject is derived from the registration
	// number; Rest is empty.
	DeathRegistrations Table = 100
	// DeathRegistrationIDs identifies the registration on which a patient's recorded death is based. Rest is empty.
	DeathRegistrationIDs Table = 101
	// ServiceCapacities holds the capacity that a provider last set for a service. Subject is that of
	// HealthcareServices; Rest is the service's ID.
	ServiceCapacities Table = 102
	// DirectoryPostcodes holds the positions of postcode districts and sectors. Subject is that of
	// DirectoryOrganisations; Rest is the district or sector.
	DirectoryPostcodes Table = 103
	// Traces holds the progress of a mailbox's batch trace. Subject is derived from the mailbox; Rest is empty.
	Traces Table = 105
	// TraceParts holds the rows of a batch trace's response. Subject is as in Traces; Rest is the part number.
	TraceParts Table = 106
	// Quality holds the data-quality issues of a patient's record. Rest is empty.
	Quality Table = 110
	// QualityQueues lists loaded patients that await a duplicate check. Subject is derived from their slot. Rest is
	// empty for the queue's head and ends in the log index for an entry.
	QualityQueues Table = 111
	// QualitySummaries holds the issue counts for all patients, as one record.
	QualitySummaries Table = 112
	// PinnedMoments holds JSON-encoded [Moment] values whose record versions must not be garbage collected. It is in the
	// control group, and each record's writer must delete it.
	PinnedMoments Table = 114
	// BulkJobs holds the progress of export and invitation jobs. Subject is derived from the job, in the control group;
	// Rest is empty. An additional record lists the running jobs.
	BulkJobs Table = 115
	// BulkPieces holds the pieces of a job's output files. Subject identifies a file segment; Rest is the piece number.
	BulkPieces Table = 116
	// BulkNotes holds other job data in the control group. A job's subject has its request and the output of each step.
	// A shared subject lists completed exports by time.
	BulkNotes Table = 117
	// BulkMembers lists the patients included in an export, in batches. Subject is derived from the export; Rest is the
	// last patient in the batch.
	BulkMembers Table = 118
	// Groups holds cohorts. Subject is derived from the application, in the control group; Rest is the group's ID or
	// the hash of its name. The record with an empty Rest counts them.
	Groups Table = 119
	// Communications holds a patient's invitations. Rest is the hash of the category followed by the hash of the round.
	// The record keyed by the category alone changes whenever an invitation is added.
	Communications Table = 120
	// Activities holds resources that providers have submitted about a patient. Rest is the resource ID. Attributes
	// holds the resource type, a zero byte and the provider's ODS code.
	Activities Table = 121
	// ActivityOwners maps a submitted resource to its patient. Subject identifies a partition of an organisation's
	// resources; Rest is a prefix of the identifier and its hash. A record with a patient as Subject and the resource
	// ID as Rest is a fence: the resource no longer belongs to that patient.
	ActivityOwners Table = 122
	// Submissions holds the progress of an organisation's submission. Subject is derived from the organisation; Rest is
	// empty.
	Submissions Table = 123
	// Unmatched holds submitted lines that match no patient. It is keyed like ActivityOwners.
	Unmatched Table = 124
	// Removals records the deletion of a patient's resources. Rest is the resource type and ID.
	Removals Table = 125
	// AuditChains holds a hash chain over sealed audit blocks, under the subject of their AuditBlocks, as do the next two.
	// Rest is a link's number, or names the chain's head or one
	// of its timers. The control group has the end of each chain, and the plan for moving old entries to an archive.
	AuditChains Table = 150
	// AuditManifests describes each volume of sealed blocks. Rest is the volume's end time and the number of its link.
	AuditManifests Table = 151
	// AuditPages holds the volumes that have not moved to an archive. Rest is the link's number and the page number.
	AuditPages Table = 152
	// Erasures holds an [Erasure] for each erased person, and the backup destinations that have received them. It is in
	// the control group.
	Erasures Table = 155
	// LegalHolds lists the legal holds on a patient's records, under each of their NHS numbers. Rest is empty.
	LegalHolds Table = 156
	// Retention holds the retention periods that operators have set, and the progress of the jobs that expire and erase
	// records. It is in the control group.
	Retention Table = 157
	// Revocations holds the revoked certificates of prescribers, and their CAs. It is in the control group.
	Revocations Table = 158
	// PatientLists holds a patient's memberships of the lists of applications, with the list in Rest. In the control group
	// it holds the names of each application's lists.
	PatientLists Table = 159
	// Protections holds a note of each [Protection] under the subject of its record, with a digest of the record's key in
	// Rest, and then the protection itself under [ProtectionRegister].
	Protections Table = 160
	// LastTable is the highest table owned by a service. A node serves remote reads only for tables up to its own
	// release's LastTable, so a higher table would appear empty during a rolling upgrade.
	LastTable = Protections

	// OutboxCursors holds the position of the last event that a shard's outbox has delivered. Subject is internal to
	// the shard; Rest is empty. This table and the next five belong to package cluster.
	OutboxCursors Table = 244
	// OutboxMarks holds the position of the last event that a target has received from a shard. Subject is the
	// target's; Rest is the shard.
	OutboxMarks Table = 245
	// OutboxTargets lists the targets to which a shard currently cannot deliver. Subject is internal to the shard and
	// derived from the target; Rest is empty.
	OutboxTargets Table = 246
	// OutboxQueue holds the deliveries waiting for such a target. Rest is the event's position.
	OutboxQueue Table = 247
	// DeadLetters holds abandoned deliveries. Subject is as in OutboxTargets; Rest is the event's position.
	DeadLetters Table = 248
	// ShardComposites records which added composite indexes and which backfills are complete in a shard. Subjects are
	// internal to the shard; Rest is empty.
	ShardComposites Table = 249

	// Documents holds search documents. Package storage writes each one together with the record that it describes.
	// A document's Key.Rest is that record's table followed by the record's own Key.Rest.
	Documents Table = 250
	// Outcomes holds the [Outcome] of each request, for idempotent retries. Rest is the RequestID.
	Outcomes Table = 251
	// Events holds the events emitted by mutations. Rest ends in the log index.
	Events Table = 252
)

// IsQueue reports whether the table is a queue. Its records are created only by an [Append] with an empty Rest and can
// then only be deleted, so a new record sorts after every earlier one.
func (t Table) IsQueue() bool { return t == Inboxes || t == HookQueues }

// FeedsRecallIndex reports whether the table records products given to a patient, and so feeds the recall index.
// Each node derives the documents for that index itself, so every change to such a record is added to the index queue.
func (t Table) FeedsRecallIndex() bool {
	return t == Immunisations || t == Prescriptions || t == Activities || t == Implants
}

// Key names a record. All records of a subject share a slot and therefore a shard.
type Key struct {
	Subject Subject
	Table   Table
	Rest    string
}

// Slot returns the slot of the key's subject.
func (k Key) Slot() Slot { return k.Subject.Slot() }

// Record is one version of a record as it was written.
type Record struct {
	Key Key
	// Version counts the changes to the record, and is the ETag that clients see. It starts at 1 unless the record was
	// loaded with a version.
	Version uint64
	// Index is the log index of the entry that wrote this version.
	Index uint64
	// Inherited means that the version is from an era before that of Index, and has only been rewritten since.
	Inherited bool
	// Time is the cluster time of the write, in Unix microseconds.
	Time int64
	// SameDocument is the value to use as Write.SameDocument when replacing this version without changing its search
	// document. It is set only for reads inside a transaction, and is 0 if the document must be regenerated.
	SameDocument uint64
	// Attributes holds metadata, such as field offsets and status, that lets the owning service respond without
	// decoding Body. It is opaque outside the api packages.
	Attributes []byte
	// Body is the record's content. For a FHIR resource it is the JSON sent to clients.
	Body []byte
}
