package record

// MaxRestBytes bounds the part of a key behind table and subject.
const MaxRestBytes = 256

// MaxPostingBytes bounds a posting's value: it is part of a key, and keys of a store
// are held in memory by the block.
const MaxPostingBytes = 1024

// Table says what kind of record a key names. The numbers are on disk: they are
// never reused and never renumbered.
type Table uint8

// The tables. Which service owns one, and what its Rest means, is said here and
// nowhere else.
const (
	// Demographics: a person's Patient resource. Rest is empty.
	Demographics Table = 1
	// Register: what is known of a person beside the Patient resource: previous
	// and hidden values that a trace may match. Rest is empty.
	Register Table = 2
	// RelatedPersons: one related person. Rest is the object id.
	RelatedPersons Table = 3
	// Coverages: a person's EHIC data. Rest is empty.
	Coverages Table = 4
	// Claims: a short hold on an identity while a person is created. Subject is
	// the hash of the identity, Rest is empty.
	Claims Table = 5
	// Applications: a registered application. Subject is the API key.
	Applications Table = 6
	// Tokens: an issued access token. Subject is the hash of the token.
	Tokens Table = 7
	// Settings: what the cluster itself keeps, such as its clock. Rest names it.
	Settings Table = 8
	// Seeds: whom a sandbox made up when it was seeded. Subject names it.
	Seeds Table = 9
	// Pointers: a pointer to a record about a person that is held elsewhere. Rest is the
	// pointer's id.
	Pointers Table = 10
	// PointerPermissions: which types of pointer an organisation may see through an
	// application. Subject is the hash of both, in the control group.
	PointerPermissions Table = 13
	// Aliases: whom the record of an id is about that a client chose. Subject stands for the
	// id and the service whose id it is, Rest is empty.
	Aliases Table = 14
	// AliasRefusals: attempts to make a record that will never succeed. Subject is the person,
	// Rest is the Subject of the id's alias.
	AliasRefusals Table = 15
	// MergedNumbers: the numbers that were merged into a person's. Rest is empty.
	MergedNumbers Table = 16
	// Summaries: a person's current summary, a FHIR Bundle. Its history is the summaries
	// that it replaced. Rest is empty.
	Summaries Table = 20
	// SummaryStates: who may see a person's summary, and which one is current. Rest is empty.
	SummaryStates Table = 21
	// SummaryEvents: a mark that a summary was uploaded, or replaced. Rest is its identifier.
	SummaryEvents Table = 22
	// SummaryAlerts: privacy alerts about a person. Rest ends in the log index.
	SummaryAlerts Table = 23
	// Prescriptions: one prescription, all issues and its log. Rest is its id without the check
	// character.
	Prescriptions Table = 30
	// PrescriptionDocuments: what was sent about a prescription. Rest is the prescription's and
	// what it is.
	PrescriptionDocuments Table = 31
	// PrescriptionReleases: what one nominated release gives. Subject stands for the id of its
	// answer, Rest is empty.
	PrescriptionReleases Table = 32
	// PrescriptionUpdates: what a pharmacy's app said of a prescription, known here or not.
	// Subject is the patient, Rest the prescription's key and the id of what was said.
	PrescriptionUpdates Table = 33
	// Subscriptions: a standing request to be told of events. Subject is the person whom it
	// names, or one of the control group for all others; Rest is its id.
	Subscriptions Table = 40
	// SubscriptionAliases: whom the subscription of an id is about. Subject stands for the id,
	// in the person's slot; Rest is empty.
	SubscriptionAliases Table = 41
	// SubscriptionOwners: an owner's subscriptions. Subject stands for the owner, in the
	// control group; Rest is the subscription's id.
	SubscriptionOwners Table = 42
	// SubscriptionQueues: which subscription uses a queue for an event type. Rest is the hash
	// of both, in the control group.
	SubscriptionQueues Table = 43
	// Systems: whose system an ASID is. Subject is the ASID, in the control group; Rest is empty.
	Systems Table = 44
	// EventStages: where event types are in their lives. One record of the control group.
	EventStages Table = 45
	// Areas: which areas postcodes and practices are in. Rest is the postcode's start or the
	// practice, in the control group.
	Areas Table = 46
	// EventParts: a piece of a published message too large for an event. Subject is the event's;
	// Rest is the event's id and the piece's number.
	EventParts Table = 47
	// Hooks: how sending to a URL stands. Subject stands for the subscription; Rest is empty.
	Hooks Table = 48
	// HookQueues: what waits to be sent to a URL. Rest ends in the log index.
	HookQueues Table = 49
	// Mailboxes: a registered mailbox. Subject is its id, in the control group.
	Mailboxes Table = 50
	// MailboxAddresses: all mailboxes. One subject in the control group; Rest is the
	// organisation and the mailbox's id.
	MailboxAddresses Table = 51
	// Messages: a message to a mailbox, small ones with their content. Subject is the
	// mailbox, Rest the message's id.
	Messages Table = 52
	// Inboxes: what waits in a mailbox, in the order of arrival. Rest is the log index.
	Inboxes Table = 53
	// SentMessages: a message as its sender can follow it. Subject is the sender's mailbox,
	// Rest the message's id.
	SentMessages Table = 54
	// SentLocalIDs: a message by the sender's own id for it. Rest is a hash of that and the
	// message's id.
	SentLocalIDs Table = 55
	// MessageChunks: one chunk of a large message. Subject is the message's content, which is
	// in the mailbox's slot; Rest is the chunk's number.
	MessageChunks Table = 56
	// MessagePieces: a piece of a chunk. Rest is chunk, attempt and piece.
	MessagePieces Table = 57
	// MailboxNonces: that a nonce was used. Subject is the mailbox, Rest the hour and a hash
	// of the nonce; the one with an empty Rest sweeps the others.
	MailboxNonces Table = 58
	// MailboxErrands: what is to be done about a message beyond its shard. Rest is its id.
	MailboxErrands Table = 59
	// Preferences: whether a person's data may be shared, a FHIR Consent, with its history.
	// Rest is empty.
	Preferences Table = 60
	// PreferenceIDs: whose preference an id is. Subject stands for the id, in the person's
	// slot; Rest is empty.
	PreferenceIDs Table = 61
	// SafeguardingPlans: a person's child protection plans. Rest is the plan's type and its
	// local authority.
	SafeguardingPlans Table = 64
	// SafeguardingAccesses: who last asked for a person's plans. Rest is empty.
	SafeguardingAccesses Table = 65
	// PseudonymKeys: the keys of one domain of pseudonyms. Subject names the domain, in the
	// control group; Rest is empty.
	PseudonymKeys Table = 67
	// Reidentifications: who turned pseudonyms back into what they stand for. Subject is the
	// domain; Rest ends in the log index.
	Reidentifications Table = 68
	// UsedAssertions: the ids of signed assertions that a token was given out for. Subject
	// stands for the assertion's issuer and id; Rest is empty.
	UsedAssertions Table = 70
	// Issuers: a registered identity provider. Subject stands for its name, in the control
	// group; Rest is empty.
	Issuers Table = 71
	// Organisations: a registered organisation and its systems. Subject is its ODS code, in
	// the control group; Rest is empty.
	Organisations Table = 72
	// Sessions: a user whom an identity provider vouched for. Subject stands for the session,
	// in the control group; Rest is empty.
	Sessions Table = 73
	// AuditLogs: a node's audit log: its public key and the last line that is known to be in
	// it. Subject is the node with its incarnation, in the control group; Rest is empty.
	AuditLogs Table = 74
	// AuditBlocks: accesses to people of a shard, as one node answered them. Subject is one of
	// the shard's; Rest is the node's log and the numbers.
	AuditBlocks Table = 75
	// AuditSecrets: what the cluster's audit logs are sealed with. One record of the control
	// group.
	AuditSecrets Table = 76
	// RateLimits: how often callers may call. Subject is the cluster's or an application's, in the
	// control group; Rest is empty.
	RateLimits Table = 78
	// AuditIndexes: in which AuditBlocks of a shard people are. Subject is that of the blocks; Rest is empty for
	// what the index has, or names a part of it.
	AuditIndexes Table = 79
	// Immunisations: one vaccination of a person, a FHIR Immunization, with its history. Rest is its id.
	Immunisations Table = 80
	// ImmunisationIdentifiers: which of a person's vaccinations has a supplier's identifier. Rest is the
	// identifier's hash; the version of the record with an empty Rest counts the person's vaccinations.
	ImmunisationIdentifiers Table = 81
	// VaccineTypes: the vaccine types that operators have added. One record of the control group.
	VaccineTypes Table = 82
	// HealthcareServices: the register of services that take referrals. One subject in the control group; Rest is an
	// id, an identifier or an organisation, behind a word that says which.
	HealthcareServices Table = 85
	// Endpoints: the mailboxes of these services. Subject and Rest as before.
	Endpoints Table = 86
	// Referrals: the state of one referral or booking of a person. Rest is its id; the record with an empty Rest changes
	// whenever there is one more.
	Referrals Table = 87
	// ReferralContents: its ServiceRequest or Appointment. Rest is the id and the version that it was sent with.
	ReferralContents Table = 88
	// ReferralMessages: a message about it. Rest is the id and the message's own, and for a part of a large one its number.
	ReferralMessages Table = 89
	// CareContacts: where a person has sought help in the last 30 days. Rest is empty.
	CareContacts Table = 90
	// TimeSlots: a time that a service offers. Subject stands for the service, Rest is the slot's id; the record with an empty
	// Rest counts them.
	TimeSlots Table = 91
	// BookingRefusals: a booking of a person that must not be made any more. Rest is its id.
	BookingRefusals Table = 92
	// ReferralErrands: what a change of a person's referrals leaves to be done in another shard. Rest names it.
	ReferralErrands Table = 93
	// ReferralRequests: which request a request id was used for. Subject stands for the caller and the id; Rest is empty.
	ReferralRequests Table = 94
	// DeathRegistrations: a registrar's registration of a death, and how matching it stands. Subject
	// stands for its number; Rest is empty.
	DeathRegistrations Table = 100
	// DeathRegistrationIDs: which registration a person's death stands by. Rest is empty.
	DeathRegistrationIDs Table = 101
	// Traces: how far a mailbox's batch trace has come. Subject stands for the mailbox; Rest is empty.
	Traces Table = 105
	// TraceParts: rows of its reply. Subject as before; Rest is the part's number.
	TraceParts Table = 106
	// Quality: what is wrong with a person's record. Rest is empty.
	Quality Table = 110
	// QualityQueues: loaded people whose duplicates are still to be looked for. Subject stands for
	// their slot; Rest is empty for the queue's head, and ends in the log index for an entry.
	QualityQueues Table = 111
	// QualitySummaries: the count of all people's issues. One record.
	QualitySummaries Table = 112
	// KeptMoments: a Moment in JSON whose versions must not be collected. In the control group; its writer removes it.
	KeptMoments Table = 114
	// BulkJobs: how far an extract or a call has come. Subject stands for the job, in the control group; Rest is empty. One
	// more record lists those that run.
	BulkJobs Table = 115
	// BulkPieces: a piece of a job's file. Subject stands for a segment of it; Rest is the piece's number.
	BulkPieces Table = 116
	// BulkNotes: what else is kept of jobs in the control group. Under a job's subject, what was asked for and what each turn has
	// made; under one for all, the extracts that were completed, by their time.
	BulkNotes Table = 117
	// BulkMembers: some of the people that an extract had. Subject stands for the extract; Rest is the last of them.
	BulkMembers Table = 118
	// Groups: a cohort. Subject stands for the application, in the control group; Rest is the group's id, or the hash of its name,
	// and the record with an empty Rest counts them.
	Groups Table = 119
	// Communications: an invitation of a person. Rest is the hash of its category, then that of its round; the record with the first
	// alone changes whenever there is one more.
	Communications Table = 120
	// Activities: a resource that a provider has submitted about a person. Rest is its id; Attributes are its type, a zero byte and
	// the provider's ODS code.
	Activities Table = 121
	// ActivityOwners: whom such a resource is about. Subject stands for a part of an organisation's resources; Rest is the beginning
	// of the identifier, and its hash. With a person as Subject and the id as Rest: a fence, which says that the resource has left.
	ActivityOwners Table = 122
	// Submissions: how far an organisation's submission has come. Subject stands for the organisation; Rest is empty.
	Submissions Table = 123
	// Unmatched: a submitted line whose person is not found. Subject and Rest are those of its owner.
	Unmatched Table = 124
	// Removals: that a resource of a person was deleted. Rest is its type and id.
	Removals Table = 125
	// LastTable is the highest of the tables that services own. A node sends others the records of
	// the tables up to its own build's: during an upgrade one above it would seem to be empty.
	LastTable = Removals

	// OutboxCursors: up to which event a shard's outbox has delivered. Subject is the shard's
	// own, Rest is empty. This and the next five belong to package cluster.
	OutboxCursors Table = 244
	// OutboxMarks: up to which event of a shard a target has been given. Subject is the
	// target's, Rest the shard.
	OutboxMarks Table = 245
	// OutboxTargets: a target that a shard cannot deliver to now. Subject is the shard's own
	// and stands for the target, Rest is empty.
	OutboxTargets Table = 246
	// OutboxQueue: what waits for such a target. Rest is the event's place.
	OutboxQueue Table = 247
	// DeadLetters: what was given up. Subject as before, Rest the event's place.
	DeadLetters Table = 248
	// ShardComposites: which composites that were added to what records are found by all records
	// of a shard have, and which backfills are done. Subjects are the shard's own, Rest is empty.
	ShardComposites Table = 249

	// Documents: the compact search record of another record. Written by storage
	// beside the record that it describes; Rest is that record's table and Rest.
	Documents Table = 250
	// Outcomes: the first answer to a request. Rest is the RequestID.
	Outcomes Table = 251
	// Events: facts that a mutation made. Rest ends in the log index.
	Events Table = 252
)

// IsQueue reports whether records of a table are only made by an Append without a Rest of its own, and only taken out
// after that: new ones stand behind all that were ever there.
func (t Table) IsQueue() bool { return t == Inboxes || t == HookQueues }

// IsRecalled reports whether the records of a table say what a person was given. Each node finds them by documents that it makes
// of them itself, so every change of one is in the index queue.
func (t Table) IsRecalled() bool { return t == Immunisations || t == Prescriptions || t == Activities }

// Key names one record. Everything about one subject has the same slot and so
// lives in one shard.
type Key struct {
	Subject Subject
	Table   Table
	Rest    string
}

// Slot is the slot of the key's subject.
func (k Key) Slot() Slot { return k.Subject.Slot() }

// Record is one version of a record as it was written.
type Record struct {
	Key Key
	// Version is the record's own counter, the ETag that clients see. The first is 1
	// unless the record came with one.
	Version uint64
	// Index is the log index of the entry that wrote this version.
	Index uint64
	// Time is the cluster time of the write, in microseconds since 1970.
	Time int64
	// SameDocument is what the Write that replaces this version may have as its own
	// SameDocument. Only who decides is told; 0 where the search record has to be made again.
	SameDocument uint64
	// Attributes is what the owning service must know to answer without decoding
	// Body: offsets of members, status. Opaque below api.
	Attributes []byte
	// Body is what goes out: for FHIR resources the JSON.
	Body []byte
}
