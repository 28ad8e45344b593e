package membership

import (
	"bytes"
	"encoding/base64"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"pgregory.net/rapid"

	"vertebra/lab/property"
)

func drawLoad(t *rapid.T) Load {
	number := rapid.Uint64()
	return Load{number.Draw(t, "w"), number.Draw(t, "r"), number.Draw(t, "c"), number.Draw(t, "u"), number.Draw(t, "f"), rapid.Bool().Draw(t, "ro"), rapid.Bool().Draw(t, "slow"),
		rapid.Bool().Draw(t, "flag"), rapid.Bool().Draw(t, "saturated"), rapid.Bool().Draw(t, "queued"),
		rapid.Bool().Draw(t, "ahead"), rapid.Bool().Draw(t, "behind"), rapid.Bool().Draw(t, "serving"), rapid.Bool().Draw(t, "stopping")}
}

func TestMetadataRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		text := rapid.StringN(0, 40, maxStringBytes)
		c := nodeMeta{
			node: Node{
				ID: "n" + rapid.StringN(0, 40, 200).Draw(t, "id"), Incarnation: "i", DataCentre: text.Draw(t, "dc"), HTTP: text.Draw(t, "http"),
				GRPC: text.Draw(t, "grpc"), Peer: text.Draw(t, "peer"), Version: text.Draw(t, "version"),
				Started: time.UnixMilli(rapid.Int64Range(0, 1<<45).Draw(t, "started")).UTC(), Load: drawLoad(t),
				Parent: rapid.Uint64().Draw(t, "parent"), Restoring: rapid.Bool().Draw(t, "restoring"),
			},
			founding: bootstrapState{rapid.Uint64().Draw(t, "expect"), rapid.Uint64().Draw(t, "seen"), rapid.Uint64().Draw(t, "vote"), rapid.Bool().Draw(t, "founded"), rapid.Uint64().Draw(t, "cluster")},
			leaving:  rapid.Bool().Draw(t, "leaving"),
		}
		encoded := c.encode()
		later := append(bytes.Clone(encoded), "what a later build adds"...)
		for _, b := range [][]byte{encoded, later} {
			if got, err := decodeMeta(b); err != nil || got != c {
				t.Fatalf("%+v became %+v: %v", c, got, err)
			}
		}
		for cut := range encoded {
			if _, err := decodeMeta(encoded[:cut]); err == nil {
				t.Fatalf("%d of %d bytes were taken for a card", cut, len(encoded))
			}
		}
	})
}

func TestReportsRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		r := report{"n1", rapid.Int64().Draw(t, "started"), rapid.Uint64().Draw(t, "number"), drawLoad(t)}
		encoded := r.encode()
		if got, err := decodeReport(encoded); err != nil || got != r {
			t.Fatalf("%+v became %+v: %v", r, got, err)
		}
		for cut := range encoded {
			if _, err := decodeReport(encoded[:cut]); err == nil {
				t.Fatalf("%d of %d bytes were taken for a report", cut, len(encoded))
			}
		}
	})
}

// The running process's load reports win despite a clock that was set back or a duplicate process.
func TestTheLoadIsThatOfTheProcessThatRuns(t *testing.T) {
	table := newTable("n1", time.Now)
	later := time.UnixMilli(2000).UTC()
	earlier := later.Add(-time.Second)
	of := func(started time.Time, number uint64, full bool) report {
		return report{id: "n2", started: started.UnixMilli(), number: number, load: Load{ReadOnly: full}}
	}
	for _, started := range []time.Time{later, earlier} {
		table.recordAlive(nodeMeta{node: Node{ID: "n2", Incarnation: "a", Started: started}}, "127.0.0.1:1")
		if !table.recordLoad(of(started, 1, started == earlier)) {
			t.Errorf("nobody heard the process of %v", started)
		}
	}
	if table.recordLoad(of(later, 9, false)) || !table.members["n2"].Load.ReadOnly {
		t.Error("a process that has ended was heard")
	}
}

// A new incarnation resets Member.Since even if the old one was never seen to fail. Otherwise the status would report
// the node as foreign.
func TestNewIncarnationResetsSince(t *testing.T) {
	now := time.UnixMilli(1000)
	table := newTable("n1", func() time.Time { return now })
	for _, of := range []struct {
		incarnation string
		since       int64
	}{{"a", 1000}, {"a", 1000}, {"b", 3000}, {"b", 3000}} {
		table.recordAlive(nodeMeta{node: Node{ID: "n2", Incarnation: of.incarnation}}, "127.0.0.1:1")
		if since := table.members["n2"].Since.UnixMilli(); since != of.since {
			t.Errorf("%s is alive since %d, want %d", of.incarnation, since, of.since)
		}
		now = now.Add(time.Second)
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(nodeMeta{node: Node{ID: "n1", Incarnation: "a"}}.encode())
	f.Add(report{id: "n1", number: math.MaxUint64}.encode())
	f.Add(append([]byte{metaFormat}, bytes.Repeat([]byte{62}, 2*memberlist.MetaMaxSize)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := decodeMeta(b); err == nil {
			encoded := c.encode()
			again, err := decodeMeta(encoded)
			if len(encoded)+nameBytes >= memberlist.MetaMaxSize && strings.HasPrefix(c.barred, again.barred) {
				c.barred = again.barred // full metadata omits the last barred names
			}
			if err != nil || again != c {
				t.Errorf("%+v became %+v: %v", c, again, err)
			}
		}
		v := newPublisher(nodeMeta{}, newTable("n1", time.Now))
		v.NotifyMsg(b)
		v.MergeRemoteState(b, false)
	})
}

func TestMetadataTooLarge(t *testing.T) {
	config := Config{Node: Node{ID: "n1", Incarnation: "a"}, Insecure: true, Bind: "127.0.0.1:0"}
	config.Node.HTTP, config.Node.GRPC = strings.Repeat("h", 250), strings.Repeat("g", 250)
	if _, err := Start(config); !errors.Is(err, ErrTooLarge) {
		t.Errorf("%v", err)
	}
	config.Node.HTTP, config.Node.GRPC = strings.Repeat("h", maxStringBytes+1), ""
	if _, err := Start(config); err == nil {
		t.Error("a text that nobody can read was taken")
	}
	usual := nodeMeta{node: Node{
		ID: "node-017", Incarnation: "0123456789abcdef", DataCentre: "leeds-east-2", HTTP: "node-017.leeds.example.org:8080",
		GRPC: "node-017.leeds.example.org:9090", Peer: "node-017.leeds.example.org:7000", Version: "v1.22.333-0123456789ab",
	}}
	if size := len(usual.encode()); size > memberlist.MetaMaxSize/2 {
		t.Errorf("a usual card takes %d bytes", size)
	}
}

func TestParseKeys(t *testing.T) {
	one, two := base64.StdEncoding.EncodeToString(testKey), base64.StdEncoding.EncodeToString(make([]byte, 32))
	keys, err := ParseKeys([]byte("# gossip\n\n" + one + "\r\n" + two))
	if err != nil || len(keys) != 2 || !bytes.Equal(keys[0], testKey) {
		t.Errorf("%d keys: %v", len(keys), err)
	}
	for name, file := range map[string]string{
		"empty": "", "not base64": "?secret?", "short": base64.StdEncoding.EncodeToString(make([]byte, 15)),
		"too many": strings.Repeat(one+"\n", maxKeys+1),
	} {
		if _, err := ParseKeys([]byte(file)); !errors.Is(err, ErrKeys) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestInvalidConfigs(t *testing.T) {
	good := Config{Node: Node{ID: "n1", Incarnation: "a"}, Keys: [][]byte{testKey}, Bind: "127.0.0.1:0"}
	for name, spoil := range map[string]func(*Config){
		"no id":          func(c *Config) { c.Node.ID = "" },
		"no incarnation": func(c *Config) { c.Node.Incarnation = "" },
		"no key":         func(c *Config) { c.Keys = nil },
		"odd key":        func(c *Config) { c.Keys = [][]byte{{1}} },
		"founders":       func(c *Config) { c.Expect = maxBootstrapNodes + 1 },
		"profile":        func(c *Config) { c.Profile = 9 },
		"bind":           func(c *Config) { c.Bind = "nowhere" },
		"advertise":      func(c *Config) { c.Advertise = "host:1" },
	} {
		config := good
		spoil(&config)
		if g, err := Start(config); err == nil {
			t.Errorf("%s was taken", name)
			_ = g.Close()
		}
	}
}

// The metadata holds as many whole barred names as fit, newest first.
func TestBarredNamesFitMetadata(t *testing.T) {
	names := strings.Repeat("01234567", 30)
	for length := 0; length <= maxStringBytes; length++ {
		c := nodeMeta{node: Node{ID: "n", Incarnation: "i", Version: strings.Repeat("v", length), HTTP: strings.Repeat("h", 200)}, barred: names}
		encoded := c.encode()
		got, err := decodeMeta(encoded)
		room := memberlist.MetaMaxSize - len(encoded)
		if err != nil || room < 0 || len(got.barred)%nameBytes != 0 || !strings.HasPrefix(names, got.barred) || got.barred != names && room > nameBytes {
			t.Fatalf("%d bytes with %d of names: %v", len(encoded), len(got.barred), err)
		}
	}
}
