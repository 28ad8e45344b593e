package datadir

import (
	"path/filepath"

	"vertebra/storage"
)

// Home returns a text that identifies the files of the open directory, and differs for a copy that was made file by file.
// It describes the directory of the log, which lasts as long as the identity and which no change of keys replaces. It
// omits the device number, which can change at a reboot.
func (d *Dir) Home() (string, error) {
	path := filepath.Join(d.config.Dir, storage.LogDir)
	info, err := d.below.Stat(path)
	if err != nil {
		return "", err
	}
	return "file " + fileIdentity(path, info), nil
}
