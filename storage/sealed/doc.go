// Package sealed provides encryption at rest as a wrapper around pebble's vfs.FS.
//
// Each file is encrypted under its own random data key with AES-256 in counter mode, which allows random reads and
// appends. A 96-byte header holds a magic string, the version of the store key, and the data key, encrypted under that
// store key with AES-256-GCM. Sizes and offsets seen by callers exclude the header. File and directory names are not
// encrypted.
//
// The package provides confidentiality: an attacker with the disk but not the store key learns only file names, sizes
// and times. It does not provide integrity, because counter mode is unauthenticated. A modified header is detected, but
// modified contents are detected only by the application's own checksums, which an attacker could forge.
//
// A [Keyring] holds the versions of the store key. New files use the newest version. [FS.Reseal] re-encrypts files that
// use an older one, so that it can be destroyed, and [FS.Usage] reports which versions are still needed.
//
// All types are safe for concurrent use, except that open files follow the rules of vfs.File.
package sealed
