package record

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

// Erasure records that a person was erased. It is stored as JSON in the control group and at every backup destination,
// so that a restore of an older backup can erase the person again.
type Erasure struct {
	// ID is a UUID.
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	// Subjects are the person's subjects when they were erased.
	Subjects []string `json:"subjects"`
	// Separated maps the subjects of other people, who may once have been merged with this one, to their confidentiality
	// codes. A restore to the time of such a merge separates them again.
	Separated map[string]string `json:"separated,omitempty"`
}

// ErasureRegister is the subject of the erasures in table [Erasures], whose Rest is their ID. They never change. The
// record with an empty Rest is rewritten with each of them, so its log index is that of the newest.
const ErasureRegister Subject = ControlPrefix + "erasures"

// RegisteredErasure is an erasure with the log index at which it was last registered. No two have the same index.
type RegisteredErasure struct {
	Erasure
	Index uint64
}

// ReadErasures returns the register in the order of the log.
func ReadErasures(r Reader) (all []RegisteredErasure, _ error) {
	for rec, err := range r.ScanFrom(ErasureRegister, Erasures, "\x00") {
		e := RegisteredErasure{Index: rec.Index}
		if err == nil {
			err = json.Unmarshal(rec.Body, &e.Erasure)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	slices.SortFunc(all, func(a, b RegisteredErasure) int { return cmp.Compare(a.Index, b.Index) })
	return all, nil
}

// RestoredErasures is the subject of the erasures that a restore has found and the cluster has yet to apply. Each of its
// records in table [Erasures] is a JSON list of them. No patient may be served while there is one.
const RestoredErasures Subject = ControlPrefix + "erasures/restored"

// UncheckedErasuresKey returns the key of the text that says why a restore could not read all erasures.
func UncheckedErasuresKey() Key {
	return Key{Subject: ControlPrefix + "erasures/unchecked", Table: Erasures}
}

// ErasureDestination is an archive in which the cluster has stored a backup, and therefore records every erasure and
// every [Protection].
type ErasureDestination struct {
	Archive string `json:"archive"`
	// Cluster is the ID of the cluster that used it. A restored cluster has another ID, and drops the destination.
	Cluster string `json:"cluster"`
	// Index is the log index of the newest erasure that the archive has. It has all earlier ones too.
	Index uint64 `json:"index,omitempty"`
	// Protections identifies the newest entry of [ProtectionRegister] that the archive has, with all earlier ones.
	// LastObject names the object that holds it.
	Protections string `json:"protections,omitempty"`
	LastObject  string `json:"lastObject,omitempty"`
	// EarlierProtections and EarlierObject are their values before LastObject was written. The register keeps the later
	// entries, so that it can be written again.
	EarlierProtections string `json:"earlierProtections,omitempty"`
	EarlierObject      string `json:"earlierObject,omitempty"`
	// Problem is the error of the last attempt to write to the archive.
	Problem string `json:"problem,omitempty"`
	// If set, Forgotten is when an operator declared the archive gone. A later backup there undoes that.
	Forgotten time.Time `json:"forgotten,omitzero"`
}

// ErasureDestinationsKey returns the key of the JSON list of destinations.
func ErasureDestinationsKey() Key {
	return Key{Subject: ControlPrefix + "erasures/destinations", Table: Erasures}
}

// ErasureSweepKey returns the key of the JSON progress of the job that removes the traces of erased people. Its field
// "done" is the log index up to which the register has been swept.
func ErasureSweepKey() Key {
	return Key{Subject: ControlPrefix + "retention", Table: Retention, Rest: "sweep"}
}

// ExpungeFrom returns when the nodes begin to remove the person from their files: at the first midnight, in UTC, after
// the retained events have expired. All erasures of a day thus share one rewrite.
func (e Erasure) ExpungeFrom() time.Time {
	const day = 24 * time.Hour
	return e.Time.Truncate(day).Add(8 * day)
}

// ExpungeProgress says how far one node has removed erased people from its files.
type ExpungeProgress struct {
	// Server is the node with its incarnation. The progress does not apply to another data directory.
	Server string `json:"server"`
	// Index is the log index of the newest erasure that has left the files. All earlier ones have too.
	Index uint64 `json:"index,omitempty"`
	// If set, WaitsFor names what the next erasures wait for.
	WaitsFor string `json:"waitsFor,omitempty"`
}

// ExpungeProgressKey returns the key of a node's progress, which is JSON.
func ExpungeProgressKey(node string) Key {
	return Key{Subject: ControlPrefix + "erasures/expunged", Table: Erasures, Rest: node}
}
