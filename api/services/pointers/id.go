package pointers

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"vertebra/api/framework/alias"
	"vertebra/storage/record"
)

const maxIDBytes = 64

// idPattern is the syntax of IDs, as error messages quote it.
const idPattern = `^(?=.{1,64}$)[A-Za-z0-9\.]+-[A-Za-z0-9]+[A-Za-z0-9\_\-]*$`

// ErrNoID means that no ID could be generated, because the random source failed or the producer's code is too long.
var ErrNoID = errors.New("pointers: cannot generate an ID")

// ID identifies a pointer, and has the form <producer>-<local>. Create one with ParseID or NewID.
type ID string

// ParseID reports whether s matches idPattern, and returns it as an ID.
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

// Producer returns the part before the first hyphen: the owning organisation, as ODS or ODS.EXT.
func (id ID) Producer() string {
	producer, _, _ := strings.Cut(string(id), "-")
	return producer
}

// pathID parses the ID in a URL path. It accepts ODS|EXT for ODS.EXT, because the national service uses both. It
// rejects only an ID that is too long or has no producer; other malformed IDs are simply not found.
func pathID(s string) (ID, error) {
	producer, local, ok := strings.Cut(s, "-")
	if !ok || producer == "" || len(s) > maxIDBytes {
		return "", reject(400, "invalid", CodeInvalidParameter, "Invalid path parameter (id: "+mismatch(idPattern)+")", "id")
	}
	return ID(strings.Replace(producer, "|", ".", 1) + "-" + local), nil
}

// idKind separates the aliases of pointers from those of other services.
const idKind = "pointer"

// name returns the name of the ID's alias.
func (id ID) name() alias.Name { return alias.Name{Kind: idKind, ID: string(id)} }

// uuidBytes is the length of a UUID's text.
const uuidBytes = 36

// NewID generates an ID from the producer's code and a UUID, such that its alias is in the patient's slot. One
// transaction can then write both the pointer and the alias, and the ID is looked up like one that a client chose.
func NewID(random io.Reader, producer string, person record.Subject) (ID, error) {
	if len(producer)+1+uuidBytes > maxIDBytes {
		return "", ErrNoID
	}
	name, err := alias.NewIDInSlot(random, idKind, producer+"-", person)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoID, err)
	}
	return ID(name.ID), nil
}
