package record

import (
	"crypto/sha256"
	"encoding/json"
	"slices"
	"time"
)

// Protection is a version of a record that has taken something away, such as a restriction, an opt-out or a revocation.
// It is stored as JSON in the control group until every backup destination has it, so that a restore of an older backup
// can apply it again.
type Protection struct {
	Subject string `json:"subject"`
	Table   Table  `json:"table"`
	Rest    []byte `json:"rest,omitempty"`
	// Version is 0 if the record was deleted.
	Version uint64 `json:"version,omitempty"`
	// Index and Time are those of the change, in its own shard.
	Index      uint64    `json:"index"`
	Time       time.Time `json:"time"`
	Attributes []byte    `json:"attributes,omitempty"`
	Body       []byte    `json:"body,omitempty"`
	// If set, SharedWith lists other subjects of the same person, and the protection applies to those instead. Subject,
	// Index and Time are then those of the change that extended it to them: the protection itself, or a merge.
	SharedWith []string `json:"sharedWith,omitempty"`
}

// ProtectionRegister is the subject to which protections are appended, in table [Protections].
const ProtectionRegister Subject = ControlPrefix + "protections"

// NewProtection returns the protection that a version of a record is.
func NewProtection(rec Record) Protection {
	return Protection{
		Subject: string(rec.Key.Subject), Table: rec.Key.Table, Rest: []byte(rec.Key.Rest),
		Version: rec.Version, Index: rec.Index, Time: time.UnixMicro(rec.Time).UTC(),
		Attributes: slices.Clone(rec.Attributes), Body: slices.Clone(rec.Body),
	}
}

// IsShared reports whether the protection applies to the subjects in SharedWith.
func (p Protection) IsShared() bool { return len(p.SharedWith) > 0 }

// Subjects returns Subject, followed by SharedWith.
func (p Protection) Subjects() []Subject {
	all := []Subject{Subject(p.Subject)}
	for _, subject := range p.SharedWith {
		all = append(all, Subject(subject))
	}
	return all
}

// Key returns the key of the protection's record.
func (p Protection) Key() Key {
	return Key{Subject: Subject(p.Subject), Table: p.Table, Rest: string(p.Rest)}
}

// Record returns the version of the record.
func (p Protection) Record() Record {
	return Record{
		Key: p.Key(), Version: p.Version, Index: p.Index, Time: p.Time.UnixMicro(),
		Attributes: p.Attributes, Body: p.Body,
	}
}

// Targets returns the version of the record under each subject to which the protection applies.
func (p Protection) Targets() []Record {
	if !p.IsShared() {
		return []Record{p.Record()}
	}
	targets := make([]Record, len(p.SharedWith))
	for i, subject := range p.SharedWith {
		targets[i] = p.Record()
		targets[i].Key.Subject = Subject(subject)
	}
	return targets
}

// ProtectionNote returns the write of a note in table [Protections]. Its body is a table, followed by the Rest of a
// record under the same subject.
func ProtectionNote(of Key, due time.Time) Write {
	body := append([]byte{byte(of.Table)}, of.Rest...)
	digest := sha256.Sum256(body) // the body may be too long for a key
	key := Key{Subject: of.Subject, Table: Protections, Rest: string(digest[:16])}
	return Write{Key: key, Body: body, Postings: []Posting{Due(due)}}
}

// HandoverNote returns the write of a note that has the running cluster apply a shared protection. It names table
// [Protections], and has the protection's JSON in place of a Rest.
func (p Protection) HandoverNote(under Subject) (Write, error) {
	encoded, err := json.Marshal(p)
	return ProtectionNote(Key{Subject: under, Table: Protections, Rest: string(encoded)}, p.Time), err
}
