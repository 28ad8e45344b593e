package placement

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// format is the version of the control group records that this release writes. Newer formats are rejected. The cluster
// version prevents a node from writing a format that another node cannot read.
const format = 1

// Errors returned by the decoders.
var (
	// ErrFormat means that a newer release wrote the record.
	ErrFormat = errors.New("placement: record was written by a newer release")
	// ErrMalformed means that the record is invalid.
	ErrMalformed = errors.New("placement: malformed record")
)

// Keys of the records in the control group, without the control subject prefix. NodeKey is followed by the node ID.
const (
	PlacementKey = "placement"
	SettingsKey  = "placement-settings"
	NodeKey      = "node/"
)

// shardRecord is the stored form of a shard and its replicas. The records of a thousand shards must fit in one
// mutation.
type shardRecord struct {
	Shard
	Members  []Server `json:"voters"`
	Learners []Server `json:"learners,omitempty"`
	Leader   string   `json:"leader,omitempty"`
}

type placementRecord struct {
	Format   int           `json:"format"`
	Version  uint64        `json:"version"`
	NextMove uint64        `json:"nextMove"`
	Shards   []shardRecord `json:"shards"`
	Moves    []Move        `json:"moves,omitempty"`
	Splits   []Split       `json:"splits,omitempty"`
	Merges   []Merge       `json:"merges,omitempty"`
	Formed   int           `json:"formed,omitempty"`
	Retired  ShardID       `json:"retired,omitempty"`

	Vacancies []Vacancy `json:"vacancies,omitempty"`
}

type nodeRecord struct {
	Format int `json:"format"`
	Node
}

type settingsRecord struct {
	Format int `json:"format"`
	Settings
}

// EncodePlacement returns the stored form of p. The encoding is deterministic.
func EncodePlacement(p Placement) ([]byte, error) {
	r := placementRecord{Format: format, Version: p.Version, NextMove: p.NextMove, Moves: p.Moves, Splits: p.Splits}
	r.Merges, r.Formed, r.Retired, r.Vacancies = p.Merges, p.Formed, p.Retired, p.Vacancies
	for _, s := range p.Shards {
		shard := shardRecord{Shard: s, Leader: p.Leader(s.ID)}
		for _, replica := range p.ReplicasOf(s.ID) {
			if replica.Role == Voter {
				shard.Members = append(shard.Members, replica.Server)
			} else {
				shard.Learners = append(shard.Learners, replica.Server)
			}
		}
		r.Shards = append(r.Shards, shard)
	}
	return json.Marshal(r)
}

// DecodePlacement is the inverse of EncodePlacement. The error is ErrFormat or
// ErrMalformed.
func DecodePlacement(body []byte) (Placement, error) {
	var r placementRecord
	if err := decode(body, &r); err != nil {
		return Placement{}, err
	}
	p := Placement{Version: r.Version, NextMove: r.NextMove, Moves: r.Moves, Splits: r.Splits, Merges: r.Merges, Formed: r.Formed, Retired: r.Retired}
	p.Vacancies = r.Vacancies
	known := map[ShardID]bool{}
	for _, s := range r.Shards {
		if known[s.ID] || s.Low > s.High {
			return Placement{}, fmt.Errorf("%w: shard %d", ErrMalformed, s.ID)
		}
		known[s.ID] = true
		p.Shards = append(p.Shards, s.Shard)
		for _, server := range s.Members {
			p.Replicas = append(p.Replicas, Replica{s.ID, server, Voter})
		}
		for _, server := range s.Learners {
			p.Replicas = append(p.Replicas, Replica{s.ID, server, Learner})
		}
		if s.Leader != "" {
			p.Leaders = append(p.Leaders, Leader{s.ID, s.Leader})
		}
	}
	if i := slices.IndexFunc(p.Moves, func(m Move) bool { return !known[m.Shard] }); i >= 0 {
		return Placement{}, fmt.Errorf("%w: a move of shard %d", ErrMalformed, p.Moves[i].Shard)
	}
	slices.SortFunc(p.Replicas, compareReplicas)
	return p, nil
}

// EncodeNode returns the stored form of n, which omits the fields that come from gossip.
func EncodeNode(n Node) ([]byte, error) { return json.Marshal(nodeRecord{format, n}) }

// DecodeNode is the inverse of EncodeNode. The error is ErrFormat or ErrMalformed.
func DecodeNode(body []byte) (Node, error) {
	var r nodeRecord
	if err := decode(body, &r); err != nil {
		return Node{}, err
	}
	if r.ID == "" || r.Incarnation == "" || !slices.Contains([]State{Joining, Active, Draining, Lost, Removed}, r.State) {
		return Node{}, fmt.Errorf("%w: node %q is %q", ErrMalformed, r.ID, r.State)
	}
	return r.Node, nil
}

// EncodeSettings returns the stored form of s.
func EncodeSettings(s Settings) ([]byte, error) { return json.Marshal(settingsRecord{format, s}) }

// DecodeSettings is the inverse of EncodeSettings. The error is ErrFormat or
// ErrMalformed.
func DecodeSettings(body []byte) (Settings, error) {
	var r settingsRecord
	err := decode(body, &r)
	return r.Settings, err
}

// decode unmarshals a record. It checks the format first, because a newer format may have any shape. An unknown field
// is an error, since rewriting the record would drop it.
func decode(body []byte, into any) error {
	var head struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(body, &head); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if head.Format > format {
		return fmt.Errorf("%w: format %d, this build knows %d", ErrFormat, head.Format, format)
	}
	if head.Format < 1 {
		return fmt.Errorf("%w: format %d", ErrMalformed, head.Format)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return nil
}
