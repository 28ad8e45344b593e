package placement

import (
	"strings"
	"testing"
)

func TestStatusShowsCopies(t *testing.T) {
	var s Status
	s.AddCopies(
		Copy{Shard: 9, Node: "n4", Phase: CopyCatchingUp, Stalled: true, Bytes: 1, BytesTotal: 1, EntriesBehind: 52000},
		Copy{Shard: 7, Node: "n4", Phase: CopyReceiving, Bytes: 38 << 30, BytesTotal: 95 << 30, SecondsLeft: 2700},
		Copy{Shard: 8, Node: "n5", Phase: CopyPreparing},
	)
	const want = `
COPY OF  TO  NOW                   PROGRESS       DONE IN
7        n4  receiving             40% of 95 GiB  45m0s
8        n5  preparing             -              not known
9        n4  catching up, stalled  52000 behind   not known
`
	if text := s.Text(); !strings.HasSuffix(text, want) {
		t.Errorf("got:\n%s\nwant at the end:%s", text, want)
	}
}
