package textlines

import (
	"regexp"
	"strings"
)

// continuation matches a continuation byte of UTF-8 that was read as Windows-1252 or Latin-1. notCaron leaves out the
// two capitals that follow Ä in real names.
const (
	notCaron     = `[\x{80}-\x{bf}€‚ƒ„…†‡ˆ‰‹Œ‘’“”•–—˜™š›œžŸ]`
	continuation = `(?:` + notCaron + `|[ŠŽ])`
)

// encodedTwice matches one such Latin letter or punctuation mark, or two letters of another script. One of the latter
// could be real text, as in JOSÉ’S.
var encodedTwice = regexp.MustCompile(`(?:[ÂÃÅ]|[a-z]Ì|á[¸¹º»]|ï[»¿])` + continuation + `|Ä` + notCaron +
	`|È[˜™š›\x{98}-\x{9b}]|Ê[»¼]|Æ[¡°]|â[€\x{80}]|(?:[Æ-ß]` + continuation + `|[à-ï]` + continuation + `{2}){2}`)

// IsEncodedTwice reports whether an earlier conversion has read text in UTF-8 as Windows-1252 or Latin-1, which turns
// é into Ã©.
func IsEncodedTwice(text string) bool {
	const lead = 0xc3 // the first byte of each letter from À to ÿ
	return strings.IndexByte(text, lead) >= 0 && encodedTwice.MatchString(text)
}
