package audit

import (
	"encoding/binary"
	"errors"
	"unicode/utf8"

	"vertebra/storage/record"
)

// Entry is one access: who asked for what about whom, and what was answered.
type Entry struct {
	// Time is when it was answered, in microseconds of the cluster's clock since 1970.
	Time int64
	// Mode is how the caller was identified; "" when nobody was.
	Mode         string
	Application  string
	User         string
	Role         string
	Organisation string
	// Patient is the caller's own number in patient access.
	Patient            string
	Service, Operation string
	// Changes: the operation is one that may change something.
	Changes bool
	// Kinds are the kinds of record that a Locator read returned. It is empty for all other operations.
	Kinds Kinds
	// Subjects are the people whose data the operation looked at or asked for.
	Subjects []record.Subject
	// Request is the request's own id, Source the address that it came from, and Reason
	// the purpose that it gave; each as sent, or "".
	Request, Source, Reason string
	// Status is the HTTP status of the answer, Code what an error was called.
	Status int
	Code   string
}

// Record is an entry with its place in a log: log and number name it for ever.
type Record struct {
	Log    string
	Number uint64
	Entry
}

const (
	// maxText bounds each text of an entry, which clients choose: what is longer is cut off.
	maxText = 256
	// maxSubjects bounds the people of one frame; an access to more takes more frames.
	maxSubjects = 64
	// entryVersion is the form of an entry's bytes.
	entryVersion = 1
)

// ErrCorrupt: bytes that are not what this package writes.
var ErrCorrupt = errors.New("audit: corrupt")

// appendText appends a text, cut.
func appendText[T ~string](b []byte, s T) []byte {
	end := min(len(s), maxText)
	for end > 0 && end < len(s) && !utf8.RuneStart(s[end]) { // no character is cut in two
		end--
	}
	return record.AppendBytes(b, s[:end])
}

// The texts of an entry, and where among them those are that it is found by.
const (
	entryTexts      = 12
	textApplication = 1
	textUser        = 2
	textPatient     = 5
)

// texts are the texts of an entry in the order in which they are written.
func (e *Entry) texts() [entryTexts]*string {
	return [...]*string{&e.Mode, &e.Application, &e.User, &e.Role, &e.Organisation, &e.Patient,
		&e.Service, &e.Operation, &e.Request, &e.Source, &e.Reason, &e.Code}
}

// appendEntry appends the encoding of e, without its time and with the given subjects in place of its own.
func appendEntry(b []byte, e *Entry, subjects []record.Subject) []byte {
	flags := byte(e.Kinds) &^ 1
	if e.Changes {
		flags |= 1
	}
	b = append(b, entryVersion, flags)
	for _, s := range e.texts() {
		b = appendText(b, *s)
	}
	b = binary.AppendUvarint(b, uint64(max(e.Status, 0)))
	b = binary.AppendUvarint(b, uint64(len(subjects)))
	for _, s := range subjects {
		b = appendText(b, s)
	}
	return b
}

// cutEntry decodes an entry that appendEntry encoded.
func cutEntry(b []byte) (e Entry, err error) {
	c := record.Cutter{Rest: b}
	version, flags := c.Byte(), c.Byte()
	e.Changes, e.Kinds = flags&1 != 0, Kinds(flags&^1)
	for _, s := range e.texts() {
		*s = string(c.Bytes())
	}
	e.Status = int(min(c.Uvarint(), 999))
	n := c.Uvarint()
	if n > uint64(len(c.Rest)) {
		return Entry{}, ErrCorrupt
	}
	for range n {
		e.Subjects = append(e.Subjects, record.Subject(c.Bytes()))
	}
	if version != entryVersion || c.Bad || len(c.Rest) > 0 {
		return Entry{}, ErrCorrupt
	}
	return e, nil
}
