package archive

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// The records of a home's chain in record.AuditChains, other than its links. Their names sort after those of links.
const (
	headRest = "head"
	// The timers that seal and move volumes. Their bodies hold their progress.
	sealRest, moveRest = "seal", "move"
)

func chainKey(home record.Subject, rest string) record.Key {
	return record.Key{Subject: home, Table: record.AuditChains, Rest: rest}
}

func linkKey(home record.Subject, number uint64) record.Key {
	return chainKey(home, fmt.Sprintf("%016x", number))
}

// linkNumber returns the number of the link with a Key.Rest, or false if the record is not a link.
func linkNumber(rest string) (uint64, bool) {
	number, err := strconv.ParseUint(rest, 16, 64)
	return number, err == nil && rest == linkKey("", number).Rest
}

// manifestKey returns the key of a volume's manifest. Manifests sort by the time of their last block.
func manifestKey(home record.Subject, latest int64, number uint64) record.Key {
	rest := fmt.Sprintf("%016x/%016x", max(latest, 0), number)
	return record.Key{Subject: home, Table: record.AuditManifests, Rest: rest}
}

// parseManifestRest is the inverse of manifestKey.
func parseManifestRest(rest string) (latest int64, number uint64, ok bool) {
	_, err := fmt.Sscanf(rest, "%16x/%16x", &latest, &number)
	return latest, number, err == nil && manifestKey("", latest, number).Rest == rest
}

func pageKey(home record.Subject, number uint64, page int) record.Key {
	return record.Key{Subject: home, Table: record.AuditPages, Rest: fmt.Sprintf("%016x/%04x", number, page)}
}

// End identifies the last link of a chain at some time. The chain must contain that link ever after.
type End struct {
	Number uint64 `json:"number"`
	// Hash is hexadecimal.
	Hash string `json:"hash"`
}

func endOf(number uint64, link []byte) End {
	sum := sha256.Sum256(link)
	return End{number, hex.EncodeToString(sum[:])}
}

// isIn reports whether a home's chain contains the link. Every chain contains the zero End.
func (e End) isIn(v record.Reader, home record.Subject) (bool, error) {
	if e == (End{}) {
		return true, nil
	}
	rec, found, err := v.Get(linkKey(home, e.Number))
	return found && endOf(e.Number, rec.Body) == e, err
}

// chainAnchorKey returns the key under which the control group records the End of a home's chain.
func chainAnchorKey(home record.Subject) record.Key {
	return record.Key{Subject: record.ControlPrefix + "audit/chains", Table: record.AuditChains, Rest: string(home)}
}

// head is the record that leads to the end of a chain.
type head struct {
	End
	// Volume is the number of the last link that sealed a volume.
	Volume uint64 `json:"volume"`
}

// errHeadBehind means that a chain has links beyond its head. They are never overwritten.
var errHeadBehind = errors.New("archive: the head of a chain was changed; run vertebra audit verify --cluster")

// appendLink signs l as the next link of the transaction's home, and returns its number.
func appendLink(tx *txn.Tx, keys *audit.Keys, l audit.Link, postings ...record.Posting) (uint64, error) {
	home := tx.Subject()
	h, _, _, err := backend.Read[head](tx, chainKey(home, headRest))
	if err != nil {
		return 0, err
	}
	l.Number = h.Number + 1
	previous, _ := hex.DecodeString(h.Hash) // verification reports a wrong hash
	copy(l.Previous[:], previous)
	if tx.Version(linkKey(home, l.Number)) != 0 {
		return 0, errHeadBehind
	}
	body := keys.SignLink(home, &l)
	tx.Put(record.Write{Key: linkKey(home, l.Number), Body: body, Postings: postings})
	h.End = endOf(l.Number, body)
	if l.Kind == audit.LinkVolume {
		h.Volume = l.Number
	}
	return l.Number, putJSON(tx, chainKey(home, headRest), h)
}

func putJSON(tx *txn.Tx, key record.Key, value any, postings ...record.Posting) error {
	body, err := json.Marshal(value)
	tx.Put(record.Write{Key: key, Body: body, Postings: postings})
	return err
}

// readJSON reads a JSON record linearizably. It returns the zero value if there is none.
func readJSON[T any](ctx context.Context, c backend.Cluster, key record.Key) (value T, err error) {
	err = backend.WithView(ctx, c, key.Subject, base.Freshness{}, func(v backend.View) (err error) {
		value, _, _, err = backend.Read[T](v, key)
		return err
	})
	return value, err
}

// volumeState holds the attributes of a manifest, and of the link of an expired volume.
type volumeState struct {
	// If set, the pages are in the object Object of the place with this ID, and no longer in the store.
	Place  string `json:"place,omitempty"`
	Object string `json:"object,omitempty"`
	// Expiry is the number of the link that records the volume's expiry.
	Expiry uint64 `json:"expiry,omitempty"`
}

func stateOf(rec record.Record) (s volumeState, err error) {
	if len(rec.Attributes) > 0 && json.Unmarshal(rec.Attributes, &s) != nil {
		return s, fmt.Errorf("archive: the state of a volume: %w", audit.ErrCorrupt)
	}
	return s, nil
}

// putState rewrites a record with a new state.
func putState(tx *txn.Tx, rec record.Record, s volumeState, postings ...record.Posting) error {
	attributes, err := json.Marshal(s)
	tx.Put(record.Write{Key: rec.Key, Attributes: attributes, Body: slices.Clone(rec.Body), Postings: postings})
	return err
}

// clusterKeys returns the keys of a cluster's replicated log.
func clusterKeys(ctx context.Context, c backend.Cluster) (*audit.Keys, error) {
	secret, err := Secret(ctx, c, rand.Reader)
	if err != nil {
		return nil, err
	}
	return audit.NewKeys(secret)
}
