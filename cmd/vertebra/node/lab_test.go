package node

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/logs"
	"vertebra/lab/testenv"
	"vertebra/lab/wan"
)

// Fault files apply at startup and when they change. An invalid one is ignored, and every change is logged.
func TestLabFollowsItsFiles(t *testing.T) {
	dir := t.TempDir()
	s := Settings{NodeID: "n1", WAN: filepath.Join(dir, "wan.json"), LabDisk: filepath.Join(dir, "disk.json")}
	file := wan.File{Nodes: map[string]wan.Place{"n1": {Peer: "127.0.0.1:1", Gossip: "127.0.0.1:2"}, "n2": {Peer: "127.0.0.1:3"}}}
	if err := file.Write(s.WAN); err != nil {
		t.Fatal(err)
	}
	cmdtest.ReplaceFile(t, s.LabDisk, `{}`)
	var text cmdtest.LockedBuffer
	log, err := logs.New(&text, "text", "info")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l, err := StartLab(ctx, s, log)
	if err != nil {
		t.Fatal(err)
	}
	if place, _ := l.Network.Place("127.0.0.1:3"); place != "n2" || l.fs() == nil {
		t.Errorf("the peer address of n2 is at %q", place)
	}
	file.Cuts = []wan.CutRule{{From: "n1", To: "n2", Cut: wan.Drop}}
	if err := file.Write(s.WAN); err != nil {
		t.Fatal(err)
	}
	cmdtest.ReplaceFile(t, s.LabDisk, "\ufeff"+`{"fsyncDelay":"200ms"}`)
	testenv.Eventually(t, "the cut", func() bool { return l.Network.Link("n1", "n2").Conditions().Cut == wan.Drop })
	testenv.Eventually(t, "the slow disk", func() bool { return time.Duration(l.Disk.Faults().FsyncDelay) == 200*time.Millisecond })
	if l.Network.Link("n2", "n1").Conditions().Cut != wan.Intact {
		t.Error("the way back is cut too")
	}
	cmdtest.ReplaceFile(t, s.WAN, `{"cuts":"all"}`)
	cmdtest.ReplaceFile(t, s.LabDisk, `{"fsyncDelay":"soon"}`)
	testenv.Eventually(t, "both complaints", func() bool { return strings.Count(text.String(), "level=ERROR") == 2 })
	if l.Network.Link("n1", "n2").Conditions().Cut != wan.Drop || l.Disk.Faults().FsyncDelay == 0 {
		t.Error("a bad file changed something")
	}
	if strings.Count(text.String(), "LAB ONLY") < 6 {
		t.Errorf("said %s", text.String())
	}
}

// The --wan file may have a byte order mark and CRLF line endings.
func TestWANFileWithByteOrderMark(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wan.json")
	cmdtest.ReplaceFile(t, path, "\ufeff"+`{"nodes":{"n1":{"dc":"leeds"}}}`+"\r\n")
	if f, err := ReadWAN(path); err != nil || f.Nodes["n1"].DataCentre != "leeds" {
		t.Errorf("%+v, %v", f, err)
	}
}

func TestLabRefusesBadFilesAtTheStart(t *testing.T) {
	log, err := logs.New(io.Discard, "text", "info")
	if err != nil {
		t.Fatal(err)
	}
	bad := filepath.Join(t.TempDir(), "bad.json")
	for text, s := range map[string]Settings{
		``:                    {NodeID: "n1", WAN: bad},
		`{"nodes":{"n2":{}}}`: {NodeID: "n1", WAN: bad}, // does not list this node
		`{"fsync":"1s"}`:      {NodeID: "n1", LabDisk: bad},
		`{}`:                  {NodeID: "n1", LabDisk: bad + ".missing"},
	} {
		cmdtest.ReplaceFile(t, bad, text)
		if _, err := StartLab(t.Context(), s, log); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}
