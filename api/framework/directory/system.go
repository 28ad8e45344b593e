package directory

import (
	"slices"
	"strings"

	"github.com/google/uuid"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// DocumentInteraction is the interaction that reads the document behind a pointer.
const DocumentInteraction = "urn:nhs:names:services:nrl:DocumentReference.content.read"

// System is a computer system that an operator has registered.
type System struct {
	ASID         string `json:"asid"`
	ODS          string `json:"ods"`
	PartyKey     string `json:"partyKey,omitempty"`
	Manufacturer string `json:"manufacturer,omitempty"`
	// Application is the application whose pointer permissions apply to the system.
	Application string `json:"application,omitempty"`
	// FQDN is the DNS name in the system's client certificate.
	FQDN string `json:"fqdn,omitempty"`
	// If set, Timeout (in seconds) and Concurrency replace the proxy's default limits for requests to the system.
	Timeout      int           `json:"timeout,omitempty"`
	Concurrency  int           `json:"concurrency,omitempty"`
	Interactions []Interaction `json:"interactions,omitempty"`
}

// Interaction is a kind of request that a system may send. If Address is set, the system also receives it there.
type Interaction struct {
	ID      string `json:"id"`
	Address string `json:"address,omitempty"`
}

// CanonicalInteraction returns the ID by which interactions are compared. Clients look up DocumentInteraction without
// its suffix.
func CanonicalInteraction(id string) string {
	if id == strings.TrimSuffix(DocumentInteraction, ".read") {
		return DocumentInteraction
	}
	return id
}

// Interaction returns the system's entry for an interaction, and reports whether it has one.
func (s System) Interaction(id string) (Interaction, bool) {
	id = CanonicalInteraction(id)
	i := slices.IndexFunc(s.Interactions, func(in Interaction) bool { return CanonicalInteraction(in.ID) == id })
	if i < 0 {
		return Interaction{}, false
	}
	return s.Interactions[i], true
}

// DeviceID returns the system's permanent UUID.
func (s System) DeviceID() string { return s.EndpointID("") }

// EndpointID returns the permanent UUID of the system's endpoint for an interaction.
func (s System) EndpointID(interaction string) string {
	name := "urn:vertebra:system:" + s.ASID + ":" + CanonicalInteraction(interaction)
	return uuid.NewSHA1(uuid.NameSpaceURL, []byte(name)).String()
}

// IsASID reports whether text is an accredited system ID, which has 12 digits.
func IsASID(text string) bool { return len(text) == 12 && strings.Trim(text, "0123456789") == "" }

// SystemKey returns the key of a system.
func SystemKey(asid string) record.Key {
	return record.Key{Subject: Subject, Table: record.DirectorySystems, Rest: asid}
}

// IndexKey returns the key of a record in the table of indexes and counters.
func IndexKey(rest string) record.Key {
	return record.Key{Subject: Subject, Table: record.DirectoryIndexes, Rest: rest}
}

// IndexKeys returns the keys of the empty records through which a system is found.
func (s System) IndexKeys() (keys []record.Key) {
	if s.ODS != "" {
		keys = append(keys, IndexKey("ods "+s.ODS+" "+s.ASID))
	}
	if s.PartyKey != "" {
		keys = append(keys, IndexKey("party "+s.PartyKey+" "+s.ASID))
	}
	return keys
}

// ReadSystem reads a system from a view of the control group. It returns the zero value for an unknown ASID.
func ReadSystem(r record.Reader, asid string) (System, error) {
	if !IsASID(asid) {
		return System{}, nil
	}
	s, _, err := txn.Table[System]{}.Get(r, SystemKey(asid))
	return s, err
}

// SystemsOf returns an organisation's systems, ordered by ASID.
func SystemsOf(r record.Reader, code string) ([]System, error) {
	return indexedSystems(r, "ods "+strings.ToUpper(code)+" ")
}

// SystemsWithPartyKey returns the systems that have a party key, ordered by ASID.
func SystemsWithPartyKey(r record.Reader, key string) ([]System, error) {
	return indexedSystems(r, "party "+key+" ")
}

func indexedSystems(r record.Reader, prefix string) (systems []System, _ error) {
	if len(prefix) > record.MaxRestBytes {
		return nil, nil
	}
	for entry, err := range r.ScanFrom(Subject, record.DirectoryIndexes, prefix) {
		asid, within := strings.CutPrefix(entry.Key.Rest, prefix)
		if err != nil || !within {
			return systems, err
		}
		s, err := ReadSystem(r, asid)
		if err != nil {
			return nil, err
		}
		// A point-in-time restore can remove a system and leave its index entries.
		if slices.Contains(s.IndexKeys(), entry.Key) {
			systems = append(systems, s)
		}
	}
	return systems, nil
}
