package datadir

import (
	"os"
	"strings"
	"testing"
)

func TestCheckUser(t *testing.T) {
	for _, c := range []struct {
		owner, self int
		allowed     bool
	}{{0, 0, true}, {54321, 54321, true}, {0, 54321, true}, {54321, 0, false}, {54321, 54322, false}} {
		if err := checkUser("data", c.owner, c.self); (err == nil) != c.allowed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAnotherUsersDirectoryIsLeftAlone(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chown(dir, 54321, -1); err != nil {
		t.Skip("only root can give a directory to another user")
	}
	_, recovering := OpenStopped(dir, nil)
	_, _, restoring := BeginRestore(nil, dir, nil, Restore{})
	for _, err := range []error{recovering, restoring} {
		if err == nil || !strings.Contains(err.Error(), "sudo -u ") {
			t.Errorf("got %v, want an error that names the owner", err)
		}
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("created %v", files)
	}
}
