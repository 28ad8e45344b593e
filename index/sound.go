package index

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"vertebra/index/phonetic"
)

// maxSoundBytes limits how much of a name is encoded. It is ample for a four-character code.
const maxSoundBytes = 64

// PhoneticCodes returns up to three lower-case phonetic codes for a name: its Double Metaphone codes, then its Soundex code.
// Two names sound alike if they share a code. A name with no Latin letters has none.
//
// The algorithms complement each other. Double Metaphone matches Knight with Night and Catherine with Kathryn, while
// Soundex defines the homophones that a demographic search must match, such as Smith and Smythe. Their codes cannot
// collide: Soundex is a letter and three digits, and the only digit in Double Metaphone is 0, for "th".
//
// The result is shared and must not be modified.
func PhoneticCodes(name string) []string {
	if len(name) > maxSoundBytes {
		return encodeSounds(name)
	}
	place := &recentSounds[xxhash.Sum64String(name)%uint64(len(recentSounds))]
	entry := place.Load()
	if entry == nil || entry.name != name {
		entry = &nameSounds{strings.Clone(name), slices.Clip(encodeSounds(name))}
		place.Store(entry)
	}
	return entry.codes
}

// recentSounds caches the codes of names by their hash. A few thousand names cover most people, and a write or a search
// encodes even a rare name several times.
var recentSounds [1 << 14]atomic.Pointer[nameSounds]

type nameSounds struct {
	name  string
	codes []string
}

func encodeSounds(name string) []string {
	letters := strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' {
			return r - 'a' + 'A'
		}
		return -1
	}, Fold(name))
	if letters == "" {
		return nil
	}
	letters = letters[:min(len(letters), maxSoundBytes)]
	primary, alternate := phonetic.DoubleMetaphone(letters)
	codes := make([]string, 0, 3)
	for _, code := range []string{primary, alternate, phonetic.Soundex(letters)} {
		code = strings.ToLower(code)
		if code != "" && !slices.Contains(codes, code) {
			codes = append(codes, code)
		}
	}
	return codes
}

// SoundsLike reports whether two names share a code of Sound.
func SoundsLike(a, b string) bool {
	codes := PhoneticCodes(b)
	return slices.ContainsFunc(PhoneticCodes(a), func(code string) bool { return slices.Contains(codes, code) })
}
