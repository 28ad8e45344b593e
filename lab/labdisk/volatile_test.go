package labdisk

import (
	"errors"
	"io"
	"testing"
)

// Synced data survives a power loss. Unsynced data may be lost.
func TestALogKeepsWhatWasSynced(t *testing.T) {
	disk := NewVolatile()
	log, err := disk.Create("/1.log", "test")
	if err != nil {
		t.Fatal(err)
	}
	folder, err := disk.OpenDir("/")
	if err = errors.Join(err, folder.Sync()); err != nil {
		t.Fatal(err)
	}
	write := func(text string) func() error {
		return func() error { _, err := log.Write([]byte(text)); return err }
	}
	for i, step := range []struct {
		do           func() error
		least, whole string
	}{
		{write("one"), "", "one"},
		{log.SyncData, "one", "one"},
		{func() error { return errors.Join(write("two")(), log.Sync(), write("three")()) }, "onetwo", "onetwothree"},
		{log.Close, "onetwo", "onetwothree"},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		for percent, want := range map[int]string{0: step.least, 100: step.whole} {
			after, err := disk.AfterCrash(percent, 1)
			if err != nil {
				t.Fatal(err)
			}
			file, err := after.Open("/1.log")
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(file); string(got) != want || err != nil {
				t.Errorf("step %d, %d %% kept: %q, want %q: %v", i, percent, got, want, err)
			}
		}
	}
}
