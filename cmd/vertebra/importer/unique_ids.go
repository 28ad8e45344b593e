package importer

import (
	"crypto/sha256"

	"vertebra/api/server/offline"
	"vertebra/storage/spool"
)

// idHashBytes is the length of the hash that stands for a record's ID.
const idHashBytes = 16

// takenReason is why a line in takenIDs is left out.
const takenReason = "its id belongs to a record of another patient"

// takenIDs holds the encoded positions of the lines whose ID an earlier line has used for another patient.
type takenIDs map[string]bool

// addID notes that the line at a position uses its ID, if it has one.
func addID(ids *spool.Spool, line offline.Line, at position) error {
	if line.ID == "" {
		return nil
	}
	hash := sha256.Sum256([]byte(line.ID))
	return ids.Add(0, at.append(hash[:idHashBytes]), []byte(line.Subject))
}

func readTakenIDs(ids *spool.Spool) (takenIDs, error) {
	taken := takenIDs{}
	var id [idHashBytes]byte
	var owner number
	err := ids.Read(0, func(key, subject []byte) error {
		if [idHashBytes]byte(key) != id {
			id, owner = [idHashBytes]byte(key), number(subject)
		}
		if number(subject) != owner {
			taken[string(key[idHashBytes:])] = true
		}
		return nil
	})
	return taken, err
}
