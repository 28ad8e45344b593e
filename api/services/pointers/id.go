package pointers

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"vertebra/api/framework/alias"
	"vertebra/storage/record"
)

// maxIDBytes bounds an id (contract 2.4).
const maxIDBytes = 64

// idPattern is how the interface spells the rule for ids.
const idPattern = `^(?=.{1,64}$)[A-Za-z0-9\.]+-[A-Za-z0-9]+[A-Za-z0-9\_\-]*$`

// ErrNoID is returned when no id could be drawn for a person: the source of
// randomness is none, or the producer's code is too long.
var ErrNoID = errors.New("pointers: no id drawn")

// ID is a pointer's id: <producer>-<local>. Make one with ParseID or NewID.
type ID string

// ParseID returns s as an id, or false when it does not fit idPattern.
func ParseID(s string) (ID, bool) {
	producer, local, ok := strings.Cut(s, "-")
	if !ok || len(s) > maxIDBytes || producer == "" || local == "" || !isAlphanumeric(local[0]) {
		return "", false
	}
	for i := range len(producer) {
		if !isAlphanumeric(producer[i]) && producer[i] != '.' {
			return "", false
		}
	}
	for i := range len(local) {
		if !isAlphanumeric(local[i]) && local[i] != '-' && local[i] != '_' {
			return "", false
		}
	}
	return ID(s), true
}

func isAlphanumeric(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// Producer is the organisation that the id belongs to, ODS or ODS.EXT: what stands
// before the first hyphen.
func (id ID) Producer() string {
	producer, _, _ := strings.Cut(string(id), "-")
	return producer
}

// pathID reads an id out of a path. ODS|EXT is taken for ODS.EXT, since the public
// service's own ids are written both ways (contract 2.4). What is no id at all has
// no producer and is refused; what merely names nothing is looked for and not found.
func pathID(s string) (ID, error) {
	producer, local, ok := strings.Cut(s, "-")
	if !ok || producer == "" || len(s) > maxIDBytes {
		return "", refuse(400, "invalid", CodeInvalidParameter, "Invalid path parameter (id: "+mismatch(idPattern)+")", "id")
	}
	return ID(strings.Replace(producer, "|", ".", 1) + "-" + local), nil
}

// idKind tells pointers' ids from those of other services.
const idKind = "pointer"

// name is the id as aliases know it.
func (id ID) name() alias.Name { return alias.Name{Kind: idKind, ID: string(id)} }

// uuidBytes is the length of a UUID's text.
const uuidBytes = 36

// NewID draws an id for a pointer about a person: the producer's code and a UUID whose
// alias falls into the person's slot. So the id routes at once like any other, by its own
// hash, pointer and alias are written in one mutation, and nothing in it tells a server's id
// from a client's.
func NewID(random io.Reader, producer string, person record.Subject) (ID, error) {
	if len(producer)+1+uuidBytes > maxIDBytes {
		return "", ErrNoID
	}
	name, err := alias.DrawAtHome(random, idKind, producer+"-", person)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoID, err)
	}
	return ID(name.ID), nil
}
