package prescriptions

import (
	"errors"
	"strings"
)

// ID is a short-form prescription ID in upper case: XXXXXX-YYYYYY-ZZZZZC, where C is a check character.
type ID string

// The errors of ParseID, which do not quote the ID.
var (
	// ErrIDFormat means that the text is not a short-form ID.
	ErrIDFormat = errors.New("prescriptions: not a prescription id")
	// ErrIDCheck means that the check character is wrong.
	ErrIDCheck = errors.New("prescriptions: wrong check character")
)

// The lengths of an ID with and without its check character.
const (
	idLength  = 20
	keyLength = 19
)

// checkAlphabet maps the check values 0 to 36 to characters. The plus sign must be escaped in a URL.
const checkAlphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ+"

// ParseID reads a short-form id, in either case. The error is ErrIDFormat or ErrIDCheck.
func ParseID(text string) (ID, error) {
	id := strings.ToUpper(text)
	if len(text) != idLength || len(id) != idLength { // ToUpper shortens letters such as ı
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

// idCharacter reports whether c is valid at index i. An ID has six hexadecimal digits, a six-character organisation
// code, five hexadecimal digits and the check character.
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

// CheckCharacter computes the check character for the rest of an ID. It ignores hyphens.
func CheckCharacter(key string) byte {
	t := 0
	for i := range key {
		if key[i] != '-' {
			t = (t + strings.IndexByte(checkAlphabet, key[i])) * 2 % len(checkAlphabet)
		}
	}
	return checkAlphabet[(len(checkAlphabet)+1-t)%len(checkAlphabet)]
}

// Key returns the ID without its check character, which is the storage key.
func (id ID) Key() string { return string(id[:min(keyLength, len(id))]) }

// String returns the full ID.
func (id ID) String() string { return string(id) }
