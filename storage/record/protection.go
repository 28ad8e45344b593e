package record

import (
	"encoding/json"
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
}

// ProtectionRegister is the subject to which protections are appended, in table [Protections].
const ProtectionRegister Subject = ControlPrefix + "protections"

// EncodeProtection returns the JSON of the protection that a version of a record is.
func EncodeProtection(rec Record) ([]byte, error) {
	return json.Marshal(Protection{
		Subject: string(rec.Key.Subject), Table: rec.Key.Table, Rest: []byte(rec.Key.Rest),
		Version: rec.Version, Index: rec.Index, Time: time.UnixMicro(rec.Time).UTC(),
		Attributes: rec.Attributes, Body: rec.Body,
	})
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
