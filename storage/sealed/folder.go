package sealed

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Usage summarises the key versions used by a set of files.
type Usage struct {
	// Files counts files by key version.
	Files map[Version]int
	// Plain counts unencrypted files, and PlainFile names one of them.
	Plain     int
	PlainFile string
	// Damaged lists the files with a corrupt header.
	Damaged []string
	// Missing names one file for each version that is not in the keyring.
	Missing map[Version]string
	// wrongKey names, for each version, one file that does not appear to be encrypted under any key in the keyring.
	wrongKey map[Version]string
}

// Usage reads the header of every file in the given directory trees. Missing directories are treated as empty.
func (fs *FS) Usage(folders ...string) (Usage, error) { return usage(fs.FS, fs.keys, folders) }

// usage implements [FS.Usage]. If keys is nil, every encrypted file's version is reported as missing.
func usage(below vfs.FS, keys *Keyring, folders []string) (Usage, error) {
	u := Usage{Files: map[Version]int{}, Missing: map[Version]string{}, wrongKey: map[Version]string{}}
	fs := New(below, keys, Options{})
	err := walk(below, folders, func(name string) error { return u.addFile(fs, name) })
	return u, err
}

func (u *Usage) addFile(fs *FS, name string) error {
	h, err := fs.headerOf(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil // removed concurrently
	}
	if err != nil || h == (header{}) {
		return err
	}
	if !h.hasMagic() {
		if fs.keys != nil && errors.Is(fs.notSealed(&h), ErrHeader) {
			u.Damaged = append(u.Damaged, name)
			return nil
		}
		u.Plain++
		u.PlainFile = name
		return nil
	}
	switch _, err := fs.keys.open(&h); {
	case errors.Is(err, ErrHeader):
		u.Damaged = append(u.Damaged, name)
		if held := fs.keys.held.Load(); held.aeads[h.version()] != nil && !held.sealed(&h) {
			u.wrongKey[h.version()] = name
		}
	case err != nil:
		u.Missing[h.version()] = name
	default:
		u.Files[h.version()]++
	}
	return nil
}

// Check verifies that the directories can be read with keys, which may be nil. It modifies nothing. It returns
// [ErrNoKey], [ErrWrongKey] or [ErrVersionMissing] if the keys are unsuitable, and [ErrNotEncrypted] if keys is set, adopt is
// false and a file is unencrypted. If the keys are correct, it returns the files that are unreadable because of a
// corrupt header.
func Check(below vfs.FS, keys *Keyring, adopt bool, folders ...string) (damaged []string, err error) {
	u, err := usage(below, keys, folders)
	if err != nil {
		return nil, err
	}
	if keys == nil {
		for _, name := range u.Missing {
			return nil, inFile(name, ErrNoKey)
		}
		return nil, nil
	}
	for v, name := range u.Missing {
		return nil, inFile(name, fmt.Errorf("%w: %d; available versions: %v", ErrVersionMissing, v, keys.Versions()))
	}
	for v, name := range u.wrongKey {
		if u.Files[v] == 0 { // corruption would not affect every file
			return nil, inFile(name, fmt.Errorf("%w: version %d", ErrWrongKey, v))
		}
	}
	if u.Plain > 0 && !adopt {
		return nil, inFile(u.PlainFile, ErrNotEncrypted)
	}
	return u.Damaged, nil
}

// walk visits every non-empty file in the directory trees in name order, which skips pebble's lock files. Files removed
// concurrently may be omitted.
func walk(fs vfs.FS, folders []string, visit func(name string) error) error {
	for _, folder := range folders {
		names, err := fs.List(folder)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		slices.Sort(names) // an in-memory directory lists in random order
		for _, name := range names {
			path := fs.PathJoin(folder, name)
			info, err := fs.Stat(path)
			switch {
			case errors.Is(err, os.ErrNotExist):
			case err != nil:
				return err
			case info.IsDir():
				err = walk(fs, []string{path}, visit)
			case info.Size() > 0:
				err = visit(path)
			}
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
