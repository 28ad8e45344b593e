package phonetic

// soundexDigits has the digit of each letter from A to Z. A vowel has 0. H and W have a hyphen.
const soundexDigits = "0123012-02245501262301-202"

// Soundex returns the first letter of a word and three digits for its next consonants, or "" for an empty word.
func Soundex(word string) string {
	if word == "" {
		return ""
	}
	code := [codeLength]byte{word[0], '0', '0', '0'}
	previous := soundexDigits[word[0]-'A']
	for i, n := 1, 1; i < len(word) && n < codeLength; i++ {
		digit := soundexDigits[word[i]-'A']
		if digit == '-' {
			continue // unlike a vowel, H or W does not separate two consonants with one digit
		}
		if digit != '0' && digit != previous {
			code[n] = digit
			n++
		}
		previous = digit
	}
	return string(code[:])
}
