package lz

// MaxSize is the maximum length of a message, a base or a dictionary.
const MaxSize = 1 << 20

// The kinds of operation. They are stored, so they never change.
const (
	opEnd = iota
	opCopy
	opResume
	opSkip
	opLowerUUID
	opUpperUUID
	opBase64

	kindBits = 3
)

const (
	// maxDepth is how often blocks can nest.
	maxDepth = 2
	// shortAddresses is the size of the address space up to which an address has two bytes.
	shortAddresses = 1 << 16
	// uuidLayout has a dash wherever a UUID has one.
	uuidLayout = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
	uuidBytes  = 16

	lowerDigits = "0123456789abcdef"
	upperDigits = "0123456789ABCDEF"
)

// uuidPairs returns the offset in a UUID of the two digits of each byte.
func uuidPairs() [uuidBytes]uint8 {
	return [...]uint8{0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34}
}
