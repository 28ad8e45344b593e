package demographics

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Person is the input of PersonWrites.
type Person struct {
	Number  fhir.Number
	Version uint64
	// Body is the stored Patient: JSON, with meta.versionId equal to Version.
	Body     []byte
	Register Register
	Status   people.Status
	// Now determines which names, addresses and contact points are indexed as history. If it is zero, no period has
	// ended.
	Now time.Time
	// Before and RegisterBefore are the records being replaced, or zero.
	Before, RegisterBefore record.Record
	// tidy means that Body and Register are already normalised.
	tidy bool
	// If keepsFormer is set, the values that Body replaces in Before are added to the history in Register.
	keepsFormer bool
}

// Register holds the values stored beside a Patient, which no response includes. A search matches History on request,
// and never matches Hidden.
type Register struct {
	History Values `json:"history,omitzero"`
	Hidden  Values `json:"hidden,omitzero"`
	// If set, DeathFrom is the merged number from which the Patient has inherited its death.
	DeathFrom fhir.Number `json:"deathFrom,omitempty"`
}

// Values are former or hidden values, as FHIR JSON: HumanName, Address and
// ContactPoint objects, gender codes and dates.
type Values struct {
	Name      []json.RawMessage `json:"name,omitempty"`
	Address   []json.RawMessage `json:"address,omitempty"`
	Telecom   []json.RawMessage `json:"telecom,omitempty"`
	Gender    []string          `json:"gender,omitempty"`
	BirthDate []string          `json:"birthDate,omitempty"`
}

// MaxFormer limits each list of a Register. The oldest entries are dropped first.
const MaxFormer = 100

// maxFormerBytes limits the size of each list, so that the register and the Patient always fit in one mutation.
const maxFormerBytes = 64 << 10

// IsZero reports whether v is empty.
func (v Values) IsZero() bool {
	return len(v.Name)+len(v.Address)+len(v.Telecom)+len(v.Gender)+len(v.BirthDate) == 0
}

// IsZero reports whether r is empty.
func (r Register) IsZero() bool { return r.History.IsZero() && r.Hidden.IsZero() && r.DeathFrom == "" }

// AppendBinary appends the stored form of the register to b. It is JSON, which is easy to inspect and is not decoded by
// reads.
func (r Register) AppendBinary(b []byte) ([]byte, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return b, fmt.Errorf("demographics: encode register: %w", err)
	}
	return append(b, text...), nil
}

// DecodeRegister reverses Register.AppendBinary. Empty input is an empty register. Every update of a patient with a
// history calls it, so it avoids the reflection of encoding/json.
func DecodeRegister(b []byte) (r Register, err error) {
	if len(b) == 0 {
		return r, nil
	}
	if b[0] != '{' || !gjson.ValidBytes(b) {
		return r, errors.New("demographics: a stored register is not a JSON object")
	}
	for name, value := range fhir.RawFields(b) {
		switch string(name) {
		case "history":
			r.History = valuesFromJSON(value)
		case "hidden":
			r.Hidden = valuesFromJSON(value)
		case "deathFrom":
			r.DeathFrom = fhir.Number(fhir.RawText(value))
		}
	}
	return r, nil
}

func valuesFromJSON(object []byte) (v Values) {
	for name, list := range fhir.RawFields(object) {
		for item := range fhir.RawItems(list) {
			switch string(name) {
			case "name":
				v.Name = append(v.Name, bytes.Clone(item))
			case "address":
				v.Address = append(v.Address, bytes.Clone(item))
			case "telecom":
				v.Telecom = append(v.Telecom, bytes.Clone(item))
			case "gender":
				v.Gender = append(v.Gender, fhir.RawText(item))
			case "birthDate":
				v.BirthDate = append(v.BirthDate, fhir.RawText(item))
			}
		}
	}
	return v
}

// PersonWrites returns the writes that store p: first the Patient with its attributes, search document and postings,
// and then the register, if any. They must be applied together, on condition that the records being replaced are
// unchanged.
//
// Every change to a Patient goes through this function, which keeps the index consistent with the record.
func PersonWrites(p Person) ([]record.Write, error) {
	attributes, err := Attributes(p.Body, p.Status)
	if err != nil {
		return nil, err
	}
	writes := make([]record.Write, 1, 2)
	writes[0] = record.Write{
		Key: people.Key(p.Number), Version: p.Version, KeepHistory: true, Attributes: attributes, Body: p.Body,
	}
	if p.keepsFormer {
		change, err := people.NewChange(p.Before, writes[0])
		if err != nil {
			return nil, err
		}
		p.Register = nextRegister(p.Register, change.Before.Fields, change.After.Fields)
	}
	// The register is always written with the Patient, and shares its version.
	register := record.Write{Key: record.Key{Subject: record.Subject(p.Number), Table: record.Register}}
	if !p.Register.IsZero() {
		register.Version = p.Version
		if register.Body, err = p.Register.AppendBinary(nil); err != nil {
			return nil, err
		}
	}
	if p.canReuseDocument(attributes, register.Body) {
		writes[0].SameDocument = p.Before.SameDocument
	} else {
		writes[0].Document = PersonDocument(p)
		err = addPostings(&writes[0])
	}
	if !p.Register.IsZero() || p.RegisterBefore.Version != 0 {
		writes = append(writes, register)
	}
	return writes, err
}

// nextRegister returns the register after an update. A name, address or contact point becomes history if it was removed
// or a searchable value changed; so does a replaced gender or birth date. Items are identified by their object IDs.
func nextRegister(old Register, was, is people.Fields) Register {
	next := old
	if next.DeathFrom != "" && was.Death() != is.Death() {
		next.DeathFrom = ""
	}
	h := &next.History
	h.Name = former(h.Name, was.Name, is.Name, "family", "given")
	h.Address = former(h.Address, was.Address, is.Address, "postalCode", "line")
	h.Telecom = former(h.Telecom, was.Telecom, is.Telecom, "value")
	h.Gender = formerText(h.Gender, was.Gender, is.Gender)
	h.BirthDate = formerText(h.BirthDate, was.BirthDate, is.BirthDate)
	return next
}

// former appends to old the items of a list that were removed, or changed in the given fields.
func former(old []json.RawMessage, before, after []byte, members ...string) []json.RawMessage {
	next := old[:len(old):len(old)]
	if bytes.Equal(before, after) {
		return newest(next)
	}
	was, is := gjson.ParseBytes(before), gjson.ParseBytes(after)
	each(was, func(item gjson.Result) {
		if item.IsObject() && !holds(is, item, members) {
			next = append(next, json.RawMessage(item.Raw))
		}
	})
	return newest(next)
}

// newest returns the longest suffix of items within MaxFormer and maxFormerBytes.
func newest(items []json.RawMessage) []json.RawMessage {
	from, size := len(items), 0
	for from > max(0, len(items)-MaxFormer) && size+len(items[from-1]) <= maxFormerBytes {
		from--
		size += len(items[from])
	}
	return items[from:]
}

func holds(list, item gjson.Result, members []string) bool {
	found := false
	list.ForEach(func(_, other gjson.Result) bool {
		found = other.Get("id").String() == item.Get("id").String() &&
			!slices.ContainsFunc(members, func(m string) bool { return item.Get(m).Raw != other.Get(m).Raw })
		return !found
	})
	return found
}

func formerText(old []string, before, after []byte) []string {
	was := gjson.ParseBytes(before).String()
	if was == "" || was == gjson.ParseBytes(after).String() {
		return old
	}
	next := append(old[:len(old):len(old)], was)
	return next[max(0, len(next)-MaxFormer):]
}
