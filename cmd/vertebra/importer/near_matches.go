package importer

import (
	"context"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/framework/matching"
	"vertebra/api/server/offline"
	"vertebra/storage/record"
)

const (
	// postcodeBytes is the length of the hash that stands for a postcode in a key of byPostcode.
	postcodeBytes = 8
	// recordsSuffix ends the key of a patient's records in byBirth. The keys of the near matches end in the other NHS
	// number and the postcode instead, and so come just before.
	recordsSuffix = "~"
)

func appendBirthKey(key []byte, birth string, subject record.Subject, suffix string) []byte {
	return append(append(append(key, birth...), subject...), suffix...)
}

// resident is a patient at one postcode.
type resident struct {
	subject record.Subject
	matching.Resident
}

// sortByPostcode passes a patient's details on to the search for near matches, once for each postcode. A patient who
// can have none still counts towards a crowded postcode.
func (w *worker) sortByPostcode(subject record.Subject, versions []offline.Version) error {
	r, err := w.engine.Resident(versions)
	if err != nil {
		return err
	}
	var restricted uint64
	if r.Restricted {
		restricted = 1
	}
	for _, postcode := range r.Postcodes {
		w.key = append(binary.BigEndian.AppendUint64(w.key[:0], xxhash.Sum64String(postcode)), subject...)
		w.value = binary.AppendVarint(binary.AppendUvarint(w.value[:0], restricted), int64(r.BirthOrder))
		for _, text := range [...]string{r.Name.Family, r.Name.Given, r.Name.Further, r.Gender, r.Birth, postcode} {
			w.value = record.AppendBytes(w.value, text)
		}
		if err := addGrouped(w.spools[byPostcode], postcodeBytes, w.key, w.value); err != nil {
			return err
		}
	}
	return nil
}

// decodeResident decodes an entry of byPostcode.
func decodeResident(key, value []byte) (resident, error) {
	d := record.Decoder{Rest: value}
	text := func() string { return string(d.Bytes()) }
	r := resident{record.Subject(key[postcodeBytes:]), matching.Resident{
		Restricted: d.Uvarint() == 1, BirthOrder: int(d.Varint()),
		Name:   matching.Name{Family: text(), Given: text(), Further: text()},
		Gender: text(), Birth: text(), Postcodes: []string{text()},
	}}
	if d.Bad {
		return resident{}, record.ErrCorrupt
	}
	return r, nil
}

// pair finds the near matches in a partition of byPostcode, and adds them to byBirth.
func (w *worker) pair(ctx context.Context, n int) error {
	var residents []resident // of the current postcode; one more than the limit shows that it is crowded
	visit := func(key, value []byte) error {
		if len(residents) > matching.MaxResidents {
			return nil
		}
		r, err := decodeResident(key, value)
		residents = append(residents, r)
		return err
	}
	return readGroups(w.spools[byPostcode], n, postcodeBytes, visit, func() error {
		all := residents
		residents = residents[:0]
		if len(all) > matching.MaxResidents {
			return nil
		}
		for i := range all {
			for j := range i {
				if !matching.IsNearMatch(all[i].Resident, all[j].Resident) {
					continue
				}
				if err := w.addNearMatch(all[i], all[j]); err != nil {
					return err
				}
				if err := w.addNearMatch(all[j], all[i]); err != nil {
					return err
				}
			}
		}
		return ctx.Err()
	})
}

func (w *worker) addNearMatch(of, other resident) error {
	w.key = appendBirthKey(w.key[:0], of.Birth, of.subject, string(other.subject)+of.Postcodes[0])
	return addGrouped(w.spools[byBirth], dateBytes, w.key, nil)
}
