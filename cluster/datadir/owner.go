package datadir

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"vertebra/storage"
)

// CheckOwner returns an error if dir belongs to another user, whose node could not open the files that this process
// would create there. The owner is that of the store if there is one, because a mount point often has a different one.
func CheckOwner(fs storage.FS, dir string) error {
	for _, path := range []string{filepath.Join(dir, storage.LogDir), dir} {
		if info, err := fs.Stat(path); err == nil {
			return checkUser(dir, ownerOf(info), os.Geteuid())
		}
	}
	return nil // opening the store creates the directory or reports the error
}

// checkUser accepts a directory of root from any user: root can open any file, and container platforms provide
// volumes that belong to root and are writable by a group.
func checkUser(dir string, owner, self int) error {
	if owner == self || owner == 0 {
		return nil
	}
	name := fmt.Sprintf("'#%d'", owner)
	if u, err := user.LookupId(strconv.Itoa(owner)); err == nil {
		name = u.Username
	}
	return fmt.Errorf("%s belongs to the user %s, whose node could not open files written by another user: "+
		"run this command with sudo -u %[2]s", dir, name)
}
