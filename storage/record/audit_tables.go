package record

// The tables of the sealed audit log. Subject is that of the [AuditBlocks] from which the records were made.
const (
	// AuditChains holds a hash chain over sealed audit blocks. Rest is a link's number, or names the chain's head or one
	// of its timers. The control group has the end of each chain, and the plan for moving old entries to an archive.
	AuditChains Table = 150
	// AuditManifests describes each volume of sealed blocks. Rest is the volume's end time and the number of its link.
	AuditManifests Table = 151
	// AuditPages holds the volumes that have not moved to an archive. Rest is the link's number and the page number.
	AuditPages Table = 152
)
