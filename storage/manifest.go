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

// Pebble reads its manifest up to the first incomplete record and assumes that a power loss tore that write. If the
// record is in the middle of the manifest, or is known to have been synced, it is corrupt instead, and pebble would
// forget and delete the tables listed after it. This file detects both cases.

// verifyManifest checks a database's current manifest. It ignores other manifests, which a power loss may have left
// incomplete.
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
		return nil // opening the database reports the error
	}
	if err != nil {
		return orDamage(folder, err)
	}
	end := wholeRecords(content)
	if end < len(content) && hasLaterRecord(content[end:], end) {
		return &DamageError{folder, file, "checksum mismatch in the middle of the manifest"}
	}
	notes, err := syncMarkers(fs, file)
	if err != nil {
		return orDamage(folder, err)
	}
	for _, synced := range notes {
		if end < synced {
			return &DamageError{folder, file, "a synced manifest record is missing or corrupt"}
		}
	}
	return nil
}

// wholeRecords returns the end offset of the last readable record.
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

// A manifest consists of 32 KiB blocks of chunks. Each chunk has a checksum, a length, a type and a payload.
const (
	wholeChunk  = 1 // a complete record
	firstChunk  = 2 // the first chunk of a record
	chunkHeader = 7
	blockBytes  = 32 << 10
	// checksumDelta is the constant that pebble adds to a stored checksum.
	checksumDelta = 0xa282ead8
)

// hasLaterRecord reports whether rest, which starts at file offset from, contains a valid chunk that begins a later record.
// Continuation chunks do not count: they may belong to the torn record, whose pages can reach the disk in any order.
func hasLaterRecord(rest []byte, from int) bool {
	table := crc32.MakeTable(crc32.Castagnoli)
	torn := 0 // start of the torn record, after any block padding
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
