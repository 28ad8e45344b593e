package sealed

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Usage is which versions of the key the files of some folders need.
type Usage struct {
	// Files counts files by the version that protects them.
	Files map[Version]int
	// Plain counts those that are not encrypted, PlainFile is one of them.
	Plain     int
	PlainFile string
	// Damaged are those whose header is damaged.
	Damaged []string
	// Missing is a file for each version that is not among the keys.
	Missing map[Version]string
	// refused is a file for each version whose key did not open it, and no other key has sealed.
	refused map[Version]string
}

// Usage looks at the headers of all files in the folders, and below them. Folders that
// are not there have no files.
func (fs *FS) Usage(folders ...string) (Usage, error) { return usage(fs.FS, fs.keys, folders) }

// usage works without keys too: then every file that is encrypted lacks its version.
func usage(below vfs.FS, keys *Keyring, folders []string) (Usage, error) {
	u := Usage{Files: map[Version]int{}, Missing: map[Version]string{}, refused: map[Version]string{}}
	fs := New(below, keys, Options{})
	err := walk(below, folders, func(name string) error { return u.look(fs, name) })
	return u, err
}

func (u *Usage) look(fs *FS, name string) error {
	h, err := fs.headerOf(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil // removed meanwhile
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
			u.refused[h.version()] = name
		}
	case err != nil:
		u.Missing[h.version()] = name
	default:
		u.Files[h.version()]++
	}
	return nil
}

// Check says whether a folder can be opened with these keys, nil for none, and changes
// nothing. ErrNoKey, ErrWrongKey and ErrVersionMissing are about the keys; ErrPlain is
// about a folder that is not encrypted while there are keys, unless adopt. It returns
// the files whose header is damaged: the keys are right then, and the files lost.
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
		return nil, inFile(name, fmt.Errorf("%w: %d; there are %v", ErrVersionMissing, v, keys.Versions()))
	}
	for v, name := range u.refused {
		if u.Files[v] == 0 { // damage is not in all of them
			return nil, inFile(name, fmt.Errorf("%w: version %d", ErrWrongKey, v))
		}
	}
	if u.Plain > 0 && !adopt {
		return nil, inFile(u.PlainFile, ErrPlain)
	}
	return u.Damaged, nil
}

// walk visits all files in folders and below them, but the locks of pebble, which
// are empty, each folder in the order of its names. What is removed meanwhile may be left out.
func walk(fs vfs.FS, folders []string, visit func(name string) error) error {
	for _, folder := range folders {
		names, err := fs.List(folder)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		slices.Sort(names) // as a folder in memory lists them, they come in any order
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
