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

// KeyBytes is the length of a domain's key, which consists of two AES-256 keys.
const KeyBytes = 64

// The errors of key management.
var (
	// ErrBadDomain is returned for an invalid domain name or key length.
	ErrBadDomain = errors.New("deidentify: the name of a domain must have 1 to 64 letters, digits, hyphens and full stops")
	// ErrUnknownDomain is returned for a domain that does not exist.
	ErrUnknownDomain = errors.New("deidentify: unknown domain")
	// ErrTooManyKeys is returned when the next key version would not fit in a byte.
	ErrTooManyKeys = errors.New("deidentify: the domain has had 255 keys, which is the limit")
)

// isDomain reports whether s can name a domain.
func isDomain(s string) bool {
	ok := func(c rune) bool {
		return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '.'
	}
	return s != "" && len(s) <= 64 && strings.IndexFunc(s, func(c rune) bool { return !ok(c) }) < 0
}

// KeysKey returns the record key of a domain's keys, which are in the control group.
func KeysKey(domain string) record.Key {
	return domainKeys.Key(record.Subject(record.ControlPrefix+"pseudonyms/"+domain), "")
}

const directCareRest = "direct-care"

// directCareKey returns the key of the record that exists while a domain is registered for direct care.
func directCareKey(domain string) record.Key {
	return domainKeys.Key(KeysKey(domain).Subject, directCareRest)
}

// setDirectCare registers a domain for direct care, or ends that.
func setDirectCare(tx *txn.Tx, domain string, forCare bool) {
	key := directCareKey(domain)
	switch registered := tx.Version(key) != 0; {
	case forCare && !registered:
		tx.Put(record.Write{Key: key, Body: []byte("true")})
	case registered && !forCare:
		tx.Delete(key)
	}
}

// storedKey is one version of a domain's key.
type storedKey struct {
	Key  []byte `json:"key"`
	Made int64  `json:"made"` // microseconds of cluster time
}

// AddKey creates a domain, or with rotate adds a key to an existing one. Creating an existing domain does nothing, so
// concurrent attempts are safe. key must be KeyBytes random bytes.
func AddKey(tx *txn.Tx, domain string, key []byte, now time.Time, rotate bool) error {
	if !isDomain(domain) || len(key) != KeyBytes {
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

// Domain creates and decrypts the pseudonyms of one domain. It is safe for concurrent use.
type Domain struct {
	name string
	// versions holds the ciphers of each key, oldest first.
	versions []map[Type]*siv
	// ids is the HMAC key for resource IDs. It derives from the first key, so a rotation does not change them.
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

// encoding needs no escaping in JSON, URLs or file names.
var encoding = base64.RawURLEncoding

// AppendPseudonym appends a value's pseudonym under the newest key. It reports false if the value is invalid for its
// type.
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

// Name returns the domain's name.
func (d *Domain) Name() string { return d.name }

// OfNumber returns the pseudonym of an NHS number.
func (d *Domain) OfNumber(n fhir.Number) string {
	pseudonym, _ := d.AppendPseudonym(nil, NHSNumber, string(n))
	return string(pseudonym)
}

// ID returns an irreversible replacement for a resource ID, as 32 hexadecimal digits.
func (d *Domain) ID(resourceType, id string) string {
	mac := hmac.New(sha256.New, d.ids[:])
	mac.Write([]byte(resourceType + "/" + id))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// maxPseudonymBytes is the length of the longest pseudonym.
const maxPseudonymBytes = 140

// Reidentify decrypts a pseudonym. It reports false unless the pseudonym belongs to this domain and type.
func (d *Domain) Reidentify(t Type, pseudonym string) (string, bool) {
	if len(pseudonym) > maxPseudonymBytes {
		return "", false
	}
	sealed, err := encoding.Strict().DecodeString(pseudonym)
	// Even a strict decoder skips line breaks, which would give a pseudonym many valid forms.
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
	return t.canonical(strings.TrimSuffix(strings.TrimRight(string(plain), "\x00"), "\x80")) // remove the padding
}

// People returns the NHS numbers behind a request's pseudonyms, or nil for other types.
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
