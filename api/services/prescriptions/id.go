package prescriptions

import (
	"errors"
	"strings"
)

// ID is the short form of a prescription's id, in upper case:
// XXXXXX-YYYYYY-ZZZZZC, of which C is a check character (contract 2.2).
type ID string

// Errors of ParseID. Neither repeats the id.
var (
	// ErrIDFormat: the text is no short-form id.
	ErrIDFormat = errors.New("prescriptions: not a prescription id")
	// ErrIDCheck: its check character is another.
	ErrIDCheck = errors.New("prescriptions: wrong check character")
)

// idLength and keyLength are the lengths of a short form with its check character and
// without; the hyphens stand behind six and thirteen characters.
const (
	idLength  = 20
	keyLength = 19
)

// checkAlphabet gives the check values 0 to 36 their characters. The last is no digit of
// base 36, which is why an id in a URL may need escaping.
const checkAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ+"

// ParseID reads a short-form id, in either case. The error is ErrIDFormat or ErrIDCheck.
func ParseID(text string) (ID, error) {
	id := strings.ToUpper(text)
	if len(text) != idLength || len(id) != idLength { // the capital of a letter like ı is shorter
		return "", ErrIDFormat
	}
	for i := range id {
		if !idCharacter(i, id[i]) {
			return "", ErrIDFormat
		}
	}
	if CheckCharacter(id[:keyLength]) != id[keyLength] {
		return "", ErrIDCheck
	}
	return ID(id), nil
}

// idCharacter reports whether c may stand at place i: six digits of base 16, six of an
// organisation's code, five of base 16, the check character.
func idCharacter(i int, c byte) bool {
	digit := c >= '0' && c <= '9'
	switch {
	case i == 6 || i == 13:
		return c == '-'
	case i == keyLength:
		return digit || c >= 'A' && c <= 'Z' || c == '+'
	case i > 6 && i < 13:
		return digit || c >= 'A' && c <= 'Z'
	}
	return digit || c >= 'A' && c <= 'F'
}

// CheckCharacter returns the check character of an id without it. Hyphens do not count.
func CheckCharacter(key string) byte {
	t := 0
	for i := range key {
		if key[i] != '-' {
			t = (t + strings.IndexByte(checkAlphabet, key[i])) * 2 % len(checkAlphabet)
		}
	}
	return checkAlphabet[(len(checkAlphabet)+1-t)%len(checkAlphabet)]
}

// Key is the id without its check character: what a prescription is kept under.
func (id ID) Key() string { return string(id[:min(keyLength, len(id))]) }

// String returns the id as it is written.
func (id ID) String() string { return string(id) }
