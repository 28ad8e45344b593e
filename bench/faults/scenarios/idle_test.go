package scenarios

import (
	"strings"
	"testing"
)

// Two connections to 127.0.0.1:7081 (1BA9), one of them closing; one from there.
const tcpTable = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1BA9 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   1: 0100007F:1BA9 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 2 1 0 20 4 30 10 -1
   2: 0100007F:1BA9 0100007F:C351 06 00000000:00000000 00:00000000 00000000     0        0 3 1 0 20 4 30 10 -1
   3: 0100007F:C350 0100007F:1BA9 01 00000000:00000000 00:00000000 00000000     0        0 4 1 0 20 4 30 10 -1
`

func TestConnectionsAreCountedWhereTheyWereAccepted(t *testing.T) {
	counts, err := establishedAt(strings.NewReader(tcpTable), "127.0.0.1:7081", "127.0.0.1:7946")
	if err != nil || counts["127.0.0.1:7081"] != 1 || counts["127.0.0.1:7946"] != 0 {
		t.Errorf("%v, %v", counts, err)
	}
}
