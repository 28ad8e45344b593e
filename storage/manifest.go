package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
)

// A database that opens reads its list of tables up to the first record that is not whole,
// and takes that for the one that was being written when the power went. In the
// middle of the list, or in what is noted as synced, it is damage, and the rest of the list is
// tables that the database would forget, and delete.

// verifyManifest looks at the list that a database opens with. Another one was about to take its
// place when the power went, and may be there in any part.
func verifyManifest(fs FS, folder, path string) error {
	found, err := pebble.Peek(path, fs)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return orDamage(folder, err)
	}
	if !found.Exists {
		return nil
	}
	file := found.ManifestFilename
	content, err := ReadFile(fs, file)
	if errors.Is(err, os.ErrNotExist) {
		return nil // who opens the database says so
	}
	if err != nil {
		return orDamage(folder, err)
	}
	end := wholeRecords(content)
	if end < len(content) && followed(content[end:], end) {
		return &DamageError{folder, file, "a record is not what its checksum says, and others follow it"}
	}
	notes, err := notesOf(fs, file)
	if err != nil {
		return orDamage(folder, err)
	}
	for _, synced := range notes {
		if end < synced {
			return &DamageError{folder, file, "a record that was synced is missing, or is not what its checksum says"}
		}
	}
	return nil
}

// wholeRecords is where the last record ends that can be read.
func wholeRecords(content []byte) (end int) {
	records := record.NewReader(bytes.NewReader(content), 0)
	for {
		r, err := records.Next()
		if err != nil {
			return end
		}
		if _, err := io.Copy(io.Discard, r); err != nil {
			return end
		}
		end = int(records.Offset())
	}
}

// The chunks of the list: checksum, length, type, then the bytes; in blocks of 32 KiB.
const (
	wholeChunk  = 1 // a record
	firstChunk  = 2 // the first of a record's
	chunkHeader = 7
	blockBytes  = 32 << 10
	// checksumDelta is what the database adds to a checksum that is stored.
	checksumDelta = 0xa282ead8
)

// followed reports whether a chunk that is whole and begins a record lies anywhere behind a place.
// The others may be of the record that was being written: its pages get to the disk in any order.
func followed(rest []byte, from int) bool {
	table := crc32.MakeTable(crc32.Castagnoli)
	torn := 0 // where the record begins that was being written: in the next block, where no header fits this one
	if left := blockBytes - from%blockBytes; left < chunkHeader {
		torn = left
	}
	for at := torn + 1; at+chunkHeader <= len(rest); at++ {
		length := int(binary.LittleEndian.Uint16(rest[at+4:]))
		kind := rest[at+6]
		end := at + chunkHeader + length
		if kind != wholeChunk && kind != firstChunk || length == 0 || end > len(rest) || (from+at)/blockBytes != (from+end-1)/blockBytes {
			continue
		}
		sum := crc32.Checksum(rest[at+6:end], table)
		if (sum>>15|sum<<17)+checksumDelta == binary.LittleEndian.Uint32(rest[at:]) {
			return true
		}
	}
	return false
}
