package consensus

import (
	"bytes"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestRaftChatterIsQuiet(t *testing.T) {
	var out bytes.Buffer
	handler := slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo})
	l := newRaftLogger(slog.New(handler), func() {})
	l.Debug("chatter")
	l.Info("entering follower state")
	if out.Len() != 0 {
		t.Errorf("at info level: %s", &out)
	}
	l.Error("failed to heartbeat to", "peer", "b") // logged by every shard
	if out.Len() != 0 {
		t.Errorf("of a peer that is away: %s", &out)
	}
	l.Error("failed to get log", "index", 1, "error", raft.ErrLogNotFound)
	if out.Len() != 0 {
		t.Errorf("of a new replica that needs a snapshot: %s", &out)
	}
	l.Error("failed to get log", "index", 1, "error", os.ErrPermission)
	if !strings.Contains(out.String(), `level=WARN msg="raft: failed to get log"`) {
		t.Errorf("of a log that cannot be read: %q", &out)
	}
	out.Reset()
	l.Warn("clearing log suffix", "from", hclog.Fmt("%s/%d", "a", 1))
	l.Named("sub").Error("failed to persist vote", "error", "b")
	for _, want := range []string{`level=INFO msg="raft: clearing log suffix" from=a/1`, "level=WARN", `error=b`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in %s", want, &out)
		}
	}
}

// Every demoted message prefix occurs in the raft version in use.
func TestPeerMessagePrefixesExistInRaft(t *testing.T) {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/hashicorp/raft").Output()
	if err != nil {
		t.Fatal(err)
	}
	var source []byte
	for _, name := range []string{"raft.go", "replication.go"} {
		text, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), name))
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	for _, begins := range append(peerMessagePrefixes(), quorumLostMessage) {
		if !bytes.Contains(source, []byte(`("`+begins)) {
			t.Errorf("raft does not say %q", begins)
		}
	}
}

// Payloads do not appear in the log even at debug level.
func TestNoPayloadIsLogged(t *testing.T) {
	const secret = "9000000009"
	var out bytes.Buffer
	c := loneConfig(newMemoryLog(), &ledger{})
	c.Logger = slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	g := openLone(t, c)
	propose(t, g, secret)
	must(t, g.Compactor.Snapshot())
	closeGroup(t, g)
	if out.Len() == 0 || strings.Contains(out.String(), secret) {
		t.Errorf("logged: %s", &out)
	}
}
