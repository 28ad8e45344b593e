package deidentify

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// KeyBytes is the length of a domain's key: two of AES-256.
const KeyBytes = 64

// Errors about a domain's keys. No text of them has a key.
var (
	// ErrBadDomain is returned for a domain that cannot be.
	ErrBadDomain = errors.New("deidentify: a domain is 1 to 64 letters, digits, hyphens and full stops")
	// ErrUnknownDomain is returned for a domain that was not made.
	ErrUnknownDomain = errors.New("deidentify: unknown domain")
	// ErrTooManyKeys is returned for a rotation beyond the version that a pseudonym can name.
	ErrTooManyKeys = errors.New("deidentify: the domain has had 255 keys")
)

// IsDomain reports whether s can name a domain.
func IsDomain(s string) bool {
	ok := func(c rune) bool {
		return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '.'
	}
	return s != "" && len(s) <= 64 && strings.IndexFunc(s, func(c rune) bool { return !ok(c) }) < 0
}

// KeysKey names the record of a domain's keys, in the control group.
func KeysKey(domain string) record.Key {
	return domainKeys.Key(record.Subject(record.ControlPrefix+"pseudonyms/"+domain), "")
}

// storedKey is one version of a domain's key.
type storedKey struct {
	Key  []byte `json:"key"`
	Made int64  `json:"made"` // microseconds of cluster time
}

// AddKey decides that a domain has a key more, which new pseudonyms are made with; those
// of older keys still open. Without rotate it does so only where the domain has none, so
// that two nodes which make it at once make one. key is fresh from a source of
// randomness and KeyBytes long.
func AddKey(tx *txn.Tx, domain string, key []byte, now time.Time, rotate bool) error {
	if !IsDomain(domain) || len(key) != KeyBytes {
		return ErrBadDomain
	}
	if !rotate && tx.Version(KeysKey(domain)) != 0 {
		return nil
	}
	keys, version, err := domainKeys.Get(tx, KeysKey(domain))
	switch {
	case err != nil:
		return err
	case rotate && version == 0:
		return ErrUnknownDomain
	case len(keys) == math.MaxUint8:
		return ErrTooManyKeys
	}
	domainKeys.Put(tx, KeysKey(domain), append(keys, storedKey{key, now.UnixMicro()}))
	return nil
}

// domainKeys stores the keys of each domain, oldest first.
var domainKeys = txn.Table[[]storedKey]{ID: record.PseudonymKeys, Decode: func(rec record.Record) ([]storedKey, error) {
	keys, err := txn.DecodeJSON[[]storedKey](rec)
	if len(keys) == 0 || slices.ContainsFunc(keys, func(k storedKey) bool { return len(k.Key) != KeyBytes }) {
		return nil, txn.ErrCorrupt
	}
	return keys, err
}}

// Domain makes and opens the pseudonyms of one domain. It is safe for concurrent use.
type Domain struct {
	name string
	// versions are the ciphers of each type by version of the key, the first at 0.
	versions []map[Type]*siv
	// ids is the key of resources' ids. It comes from the first key, so that they stay the same after a rotation.
	ids [sha256.Size]byte
}

// NewDomain returns the domain whose keys are in the body of KeysKey's record.
func NewDomain(name string, body []byte) (*Domain, error) {
	keys, err := domainKeys.Value(record.Record{Key: KeysKey(name), Body: body})
	if err != nil {
		return nil, err
	}
	d := &Domain{name: name, ids: sha256.Sum256(slices.Concat([]byte("ids/"), keys[0].Key))}
	for i, k := range keys {
		ciphers := map[Type]*siv{}
		for _, t := range types() {
			if ciphers[t], err = newSIV(k.Key, []byte(name), []byte(t), []byte{byte(i + 1)}); err != nil {
				return nil, txn.ErrCorrupt
			}
		}
		d.versions = append(d.versions, ciphers)
	}
	return d, nil
}

// encoding is of pseudonyms: it needs no escape in JSON, URLs and file names.
var encoding = base64.RawURLEncoding

// AppendPseudonym appends the pseudonym of a value, which the newest key makes; false
// when the value is none of the type.
func (d *Domain) AppendPseudonym(dst []byte, t Type, value string) ([]byte, bool) {
	value, ok := t.canonical(value)
	if !ok {
		return dst, false
	}
	var plain, sealed [128]byte
	version := len(d.versions)
	text := d.versions[version-1][t].seal(append(sealed[:0], byte(version)), padded(plain[:0], value))
	return encoding.AppendEncode(dst, text), true
}

// Name is the domain's.
func (d *Domain) Name() string { return d.name }

// OfNumber is the pseudonym of an NHS number.
func (d *Domain) OfNumber(n fhir.Number) string {
	pseudonym, _ := d.AppendPseudonym(nil, NHSNumber, string(n))
	return string(pseudonym)
}

// ID is what stands for a resource's id in a release: 32 hexadecimal digits, which cannot be turned back.
func (d *Domain) ID(resourceType, id string) string {
	mac := hmac.New(sha256.New, d.ids[:])
	mac.Write([]byte(resourceType + "/" + id))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// maxPseudonymBytes is the length of the longest pseudonym.
const maxPseudonymBytes = 140

// Reidentify returns the value that a pseudonym stands for; false for what was not made
// of that type in this domain.
func (d *Domain) Reidentify(t Type, pseudonym string) (string, bool) {
	if len(pseudonym) > maxPseudonymBytes {
		return "", false
	}
	sealed, err := encoding.Strict().DecodeString(pseudonym)
	// Line ends are skipped even by a strict decoder: a pseudonym would have many spellings.
	if err != nil || len(sealed) == 0 || strings.ContainsAny(pseudonym, "\r\n") {
		return "", false
	}
	version := int(sealed[0])
	if version == 0 || version > len(d.versions) {
		return "", false
	}
	plain, ok := d.versions[version-1][t].open(sealed[1:])
	if !ok {
		return "", false
	}
	return t.canonical(strings.TrimSuffix(strings.TrimRight(string(plain), "\x00"), "\x80")) // without what padded added
}

// People are those whom the pseudonyms of a request stand for; none where they are not of NHS
// numbers.
func (d *Domain) People(q Request) (people []fhir.Number) {
	if q.Type != NHSNumber {
		return nil
	}
	for _, pseudonym := range q.Values {
		if number, ok := d.Reidentify(q.Type, pseudonym); ok {
			people = append(people, fhir.Number(number))
		}
	}
	return people
}

// Rekey turns a pseudonym of one domain into that of another, or of an old key into one of
// the newest, without the value leaving this function; false as Reidentify's. No route
// leads here: linking domains is for the service alone.
func Rekey(from, to *Domain, t Type, pseudonym string) (string, bool) {
	value, ok := from.Reidentify(t, pseudonym)
	if !ok {
		return "", false
	}
	made, ok := to.AppendPseudonym(nil, t, value)
	return string(made), ok
}
