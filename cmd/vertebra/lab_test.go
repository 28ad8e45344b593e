package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/logs"
	"vertebra/lab/testenv"
	"vertebra/lab/wan"
)

// awaitLong waits until the condition holds.
func awaitLong(t *testing.T, what string, holds func() bool) {
	t.Helper()
	testenv.Eventually(t, what, holds)
}

// replaceFile replaces a file atomically.
func replaceFile(t *testing.T, path, text string) {
	t.Helper()
	draft := path + ".draft"
	if err := os.WriteFile(draft, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(draft, path); err != nil {
		t.Fatal(err)
	}
}

// Fault files apply at startup and when they change. An invalid one is ignored, and every change is logged.
func TestLabFollowsItsFiles(t *testing.T) {
	dir := t.TempDir()
	s := settings{NodeID: "n1", WAN: filepath.Join(dir, "wan.json"), LabDisk: filepath.Join(dir, "disk.json")}
	file := wan.File{Nodes: map[string]wan.Place{"n1": {Peer: "127.0.0.1:1", Gossip: "127.0.0.1:2"}, "n2": {Peer: "127.0.0.1:3"}}}
	if err := file.Write(s.WAN); err != nil {
		t.Fatal(err)
	}
	replaceFile(t, s.LabDisk, `{}`)
	var said lockedBuffer
	log, err := logs.New(&said, "text", "info")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l, err := startLab(ctx, s, log)
	if err != nil {
		t.Fatal(err)
	}
	if place, _ := l.network.Place("127.0.0.1:3"); place != "n2" || l.fs() == nil {
		t.Errorf("the peer address of n2 is at %q", place)
	}
	file.Cuts = []wan.CutLine{{From: "n1", To: "n2", Cut: wan.Drop}}
	if err := file.Write(s.WAN); err != nil {
		t.Fatal(err)
	}
	replaceFile(t, s.LabDisk, "\ufeff"+`{"fsyncDelay":"200ms"}`)
	awaitLong(t, "the cut", func() bool { return l.network.Link("n1", "n2").Conditions().Cut == wan.Drop })
	awaitLong(t, "the slow disk", func() bool { return time.Duration(l.disk.Faults().FsyncDelay) == 200*time.Millisecond })
	if l.network.Link("n2", "n1").Conditions().Cut != wan.Whole {
		t.Error("the way back is cut too")
	}
	replaceFile(t, s.WAN, `{"cuts":"all"}`)
	replaceFile(t, s.LabDisk, `{"fsyncDelay":"soon"}`)
	awaitLong(t, "both complaints", func() bool { return strings.Count(said.String(), "level=ERROR") == 2 })
	if l.network.Link("n1", "n2").Conditions().Cut != wan.Drop || l.disk.Faults().FsyncDelay == 0 {
		t.Error("a bad file changed something")
	}
	if strings.Count(said.String(), "LAB ONLY") < 6 {
		t.Errorf("said %s", said.String())
	}
}

// The --wan file may have a byte order mark and CRLF line endings.
func TestWANFileWithByteOrderMark(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wan.json")
	replaceFile(t, path, "\ufeff"+`{"nodes":{"n1":{"dc":"leeds"}}}`+"\r\n")
	if f, err := readWAN(path); err != nil || f.Nodes["n1"].DataCentre != "leeds" {
		t.Errorf("%+v, %v", f, err)
	}
}

func TestLabRefusesBadFilesAtTheStart(t *testing.T) {
	log, err := logs.New(io.Discard, "text", "info")
	if err != nil {
		t.Fatal(err)
	}
	bad := filepath.Join(t.TempDir(), "bad.json")
	for text, s := range map[string]settings{
		``:                    {NodeID: "n1", WAN: bad},
		`{"nodes":{"n2":{}}}`: {NodeID: "n1", WAN: bad}, // does not list this node
		`{"fsync":"1s"}`:      {NodeID: "n1", LabDisk: bad},
		`{}`:                  {NodeID: "n1", LabDisk: bad + ".missing"},
	} {
		replaceFile(t, bad, text)
		if _, err := startLab(t.Context(), s, log); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}
