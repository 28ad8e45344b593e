package audit

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"vertebra/storage/record"
)

// Entry records one access: the caller, the operation, the patients and the outcome.
type Entry struct {
	// Time is the time of the response on the cluster's clock, in Unix microseconds.
	Time int64
	// Mode is the caller's access mode, or "" if the caller was not authenticated.
	Mode         string
	Application  string
	User         string
	Role         string
	Organisation string
	// Patient is the caller's own number in patient access.
	Patient            string
	Service, Operation string
	// Changes is true if the operation can modify data.
	Changes bool
	// If set, Change is the number that joins the entry to the receipts of its change. The entries of a batch share one
	// for each operation. It requires cluster version 45.
	Change uint64
	// Kinds are the kinds of record that a Locator read returned. It is empty for all other operations.
	Kinds Kinds
	// Subjects lists the patients whose data was read or requested.
	Subjects []record.Subject
	// If set, About is the patient whom the request concerned. It read the other subjects only on the way.
	About record.Subject
	// Request is the request ID, Source the client's address, and Reason the stated purpose. Each may be empty.
	Request, Source, Reason string
	// Status is the HTTP status of the response, and Code its error code.
	Status int
	Code   string
}

// modeProxy is the Mode of a proxy's entry.
const modeProxy = "proxy"

// SetProxy marks an access as made by a proxy, and lists the patient among its subjects. Patient then holds the proxy's
// own number, and Role the number of the patient for whom they act.
func (e *Entry) SetProxy(proxy, patient string) {
	e.Mode, e.Patient, e.Role = modeProxy, proxy, patient
	if !slices.Contains(e.Subjects, record.Subject(patient)) {
		e.Subjects = append(slices.Clip(e.Subjects), record.Subject(patient))
	}
}

// Record is an entry with its permanent identity: the log's name and its sequence number.
type Record struct {
	Log    string
	Number uint64
	Entry
}

const (
	// maxText is the length at which an entry's strings are truncated, because clients control them.
	maxText = 256
	// maxSubjects limits the patients in one frame. An entry with more is split across frames.
	maxSubjects = 64
	// entryVersion is the encoding of an entry without a Change. That of numberedVersion continues with the number.
	entryVersion, numberedVersion = 1, 2
	// aboutMark encloses About, which is stored in front of Source. Most entries have none, and no address has the mark.
	aboutMark = "\x00"
)

// ErrCorrupt is returned for data that cannot be decoded.
var ErrCorrupt = errors.New("audit: corrupt")

// appendText appends a length-prefixed string, truncated to maxText.
func appendText[T ~string](b []byte, s T) []byte {
	end := min(len(s), maxText)
	for end > 0 && end < len(s) && !utf8.RuneStart(s[end]) { // cut at a character boundary
		end--
	}
	return record.AppendBytes(b, s[:end])
}

// The number of strings in an entry, and the positions of those used for indexing.
const (
	entryTexts      = 12
	textApplication = 1
	textUser        = 2
	textPatient     = 5
)

// texts returns the entry's strings in encoding order.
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
	version := byte(entryVersion)
	if e.Change != 0 {
		version = numberedVersion
	}
	b = append(b, version, flags)
	for _, s := range e.texts() {
		if s == &e.Source && e.About != "" {
			b = appendText(b, aboutMark+string(e.About)+aboutMark+e.Source)
		} else {
			b = appendText(b, *s)
		}
	}
	b = binary.AppendUvarint(b, uint64(max(e.Status, 0)))
	b = binary.AppendUvarint(b, uint64(len(subjects)))
	for _, s := range subjects {
		b = appendText(b, s)
	}
	if e.Change != 0 { // it comes last, so that consecutive entries keep their common prefix
		b = binary.BigEndian.AppendUint64(b, e.Change)
	}
	return b
}

// decodeEntry decodes an entry that appendEntry encoded.
func decodeEntry(b []byte) (e Entry, err error) {
	c := record.Decoder{Rest: b}
	version, flags := c.Byte(), c.Byte()
	e.Changes, e.Kinds = flags&1 != 0, Kinds(flags&^1)
	for _, s := range e.texts() {
		*s = string(c.Bytes())
	}
	if rest, marked := strings.CutPrefix(e.Source, aboutMark); marked {
		about, source, _ := strings.Cut(rest, aboutMark)
		e.About, e.Source = record.Subject(about), source
	}
	e.Status = int(min(c.Uvarint(), 999))
	n := c.Uvarint()
	if n > uint64(len(c.Rest)) {
		return Entry{}, ErrCorrupt
	}
	for range n {
		e.Subjects = append(e.Subjects, record.Subject(c.Bytes()))
	}
	if version == numberedVersion {
		e.Change = readChange(&c)
	} else if version != entryVersion {
		c.Fail()
	}
	if c.Bad || len(c.Rest) > 0 {
		return Entry{}, ErrCorrupt
	}
	return e, nil
}

// readChange reads the number of a change, which is never zero. It has a fixed width, because a node's numbers differ
// only in their last bytes and so compress well.
func readChange(d *record.Decoder) uint64 {
	var number [8]byte
	copy(number[:], d.Take(len(number)))
	if number == [8]byte{} {
		d.Fail()
	}
	return binary.BigEndian.Uint64(number[:])
}
