package record

import "time"

// Erasure records that a person was erased. It is stored as JSON in the control group and at every backup destination,
// so that a restore of an older backup can erase the person again.
type Erasure struct {
	// ID is a UUID.
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	// Subjects are the person's subjects when they were erased.
	Subjects []string `json:"subjects"`
}

// ErasureRegister is the subject of the erasures in table [Erasures], whose Rest is their ID. They never change. The
// record with an empty Rest is rewritten with each of them, so its log index is that of the newest.
const ErasureRegister Subject = ControlPrefix + "erasures"

// RestoredErasures is the subject of the erasures that a restore has found and the cluster has yet to apply. Each of its
// records in table [Erasures] is a JSON list of them. No patient may be served while there is one.
const RestoredErasures Subject = ControlPrefix + "erasures/restored"

// UncheckedErasuresKey returns the key of the text that says why a restore could not read all erasures.
func UncheckedErasuresKey() Key {
	return Key{Subject: ControlPrefix + "erasures/unchecked", Table: Erasures}
}

// ErasureDestination is an archive in which the cluster has stored a backup, and therefore records every erasure.
type ErasureDestination struct {
	Archive string `json:"archive"`
	// Cluster is the ID of the cluster that used it. A restored cluster has another ID, and drops the destination.
	Cluster string `json:"cluster"`
	// Index is the log index of the newest erasure that the archive has. It has all earlier ones too.
	Index uint64 `json:"index,omitempty"`
	// Problem is the error of the last attempt to record one.
	Problem string `json:"problem,omitempty"`
	// If set, Forgotten is when an operator declared the archive gone. A later backup there undoes that.
	Forgotten time.Time `json:"forgotten,omitzero"`
}

// ErasureDestinationsKey returns the key of the JSON list of destinations.
func ErasureDestinationsKey() Key {
	return Key{Subject: ControlPrefix + "erasures/destinations", Table: Erasures}
}
