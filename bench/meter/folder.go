package meter

import (
	"io/fs"
	"path/filepath"
)

// DirSize returns the total size of the files below dir. It tolerates concurrent changes.
func DirSize(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // gone
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
