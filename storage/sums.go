package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// sumsFile holds checksums of the files other than sstables, written on a clean shutdown and verified by Open.
//
// Pebble reads its manifest and WAL up to the first bad checksum and treats the rest as a torn write, so a corrupt byte
// could silently discard an acknowledged entry or a vote. After a crash there is no sumsFile, and detection relies on
// verifyManifest and on pebble's own check for valid WAL records after a bad one.
const sumsFile = "sums"

const maxSumsBytes = 1 << 20

// writeSums writes the checksums of a closed store's files.
func writeSums(fs FS, dir string) error {
	var text strings.Builder
	for _, folder := range []string{StateDir, LogDir} {
		// A removed file that returned after a power loss would look as if it came from another store.
		if err := syncDir(fs, fs.PathJoin(dir, folder)); err != nil {
			return fmt.Errorf("storage: checksums: %w", noSpace(err))
		}
		if err := eachSummed(fs, fs.PathJoin(dir, folder), func(path string) error {
			sum, size, err := sumOf(fs, path)
			fmt.Fprintf(&text, "%016x %d %s/%s\n", sum, size, folder, fs.PathBase(path))
			return err
		}); err != nil {
			return fmt.Errorf("storage: checksums: %w", noSpace(err))
		}
	}
	content := fmt.Appendf(nil, "%s%016x\n", text.String(), xxhash.Sum64String(text.String()))
	if err := WriteFile(fs, fs.PathJoin(dir, sumsFile), content); err != nil {
		return fmt.Errorf("storage: checksums: %w", noSpace(err))
	}
	return nil
}

// eachSummed visits the files of a database that sumsFile covers.
func eachSummed(fs FS, folder string, visit func(path string) error) error {
	names, err := fs.List(folder)
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") || name == "LOCK" {
			continue
		}
		if err := visit(fs.PathJoin(folder, name)); err != nil {
			return err
		}
	}
	return nil
}

func sumOf(fs FS, path string) (sum uint64, size int64, err error) {
	f, err := fs.Open(path)
	if err != nil {
		return 0, 0, err
	}
	h := xxhash.New()
	size, err = io.Copy(h, f)
	return h.Sum64(), size, errors.Join(err, f.Close())
}

// verifySums verifies the checksums written by a clean shutdown; known is false if there are none. If both databases
// are corrupt it reports the log, because a caller that discarded only the state would go on to trust the log.
func verifySums(fs FS, dir string) (known bool, err error) {
	content, err := ReadFile(fs, fs.PathJoin(dir, sumsFile))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, orDamage(LogDir, err)
	}
	const lineBytes = 17
	if len(content) < lineBytes || len(content) > maxSumsBytes {
		return false, nil // unusable; fall back to the checks after a crash
	}
	text, last := content[:len(content)-lineBytes], content[len(content)-lineBytes:]
	if !bytes.Equal(last, fmt.Appendf(nil, "%016x\n", xxhash.Sum64(text))) {
		return false, nil
	}
	for line := range strings.Lines(string(text)) {
		if wrong := verifySum(fs, dir, line); wrong != nil {
			err = wrong // the log's files come last
		}
	}
	if err == nil {
		err = verifyNoExtraFiles(fs, dir, text)
	}
	return true, err
}

// verifyNoExtraFiles rejects marker and WAL files that did not exist when the store was closed. Pebble uses the newest
// manifest that it finds, so a backup copied over an existing directory would otherwise silently open with that
// directory's previous data.
func verifyNoExtraFiles(fs FS, dir string, text []byte) error {
	for _, folder := range []string{StateDir, LogDir} {
		err := eachSummed(fs, fs.PathJoin(dir, folder), func(path string) error {
			name := fs.PathBase(path)
			decides := strings.HasPrefix(name, "marker.") || strings.HasSuffix(name, ".log")
			if decides && !bytes.Contains(text, fmt.Appendf(nil, " %s/%s\n", folder, name)) {
				return fmt.Errorf("%w: %s", ErrCopiedOver, path)
			}
			return nil
		})
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

func verifySum(fs FS, dir, line string) error {
	var want uint64
	var size int64
	var name string
	if _, err := fmt.Sscanf(line, "%x %d %s", &want, &size, &name); err != nil {
		return fmt.Errorf("storage: checksums: %w", err)
	}
	folder, base, _ := strings.Cut(name, "/")
	path := fs.PathJoin(dir, folder, base)
	sum, found, err := sumOf(fs, path)
	if err != nil {
		return orDamage(folder, err)
	}
	if sum != want || found != size {
		return &DamageError{folder, path, "the file has changed since the store was closed"}
	}
	return nil
}

// verifyClosed checks a store before it is opened: against its checksums after a clean shutdown, and otherwise by
// inspecting the manifests.
func verifyClosed(fs FS, dir string, readOnly bool) error {
	known, err := verifySums(fs, dir)
	if err != nil {
		return err
	}
	if !known {
		for _, folder := range []string{StateDir, LogDir} {
			if err := verifyManifest(fs, folder, fs.PathJoin(dir, folder)); err != nil {
				return err
			}
		}
	}
	path := fs.PathJoin(dir, sumsFile)
	if _, err := fs.Stat(path); readOnly || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := errors.Join(fs.Remove(path), syncDir(fs, dir)); err != nil { // before the first change
		return fmt.Errorf("storage: checksums: %w", err)
	}
	return nil
}
