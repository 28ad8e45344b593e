package harness

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"vertebra/bench/meter"
)

func TestAReportNamesTheNodesWhoseReadsAreNotLocal(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, `vertebra_cluster_problems{kind="reads_not_local",node="n3",severity="note"} 1`)
		fmt.Fprintln(w, `vertebra_cluster_problems{kind="reads_not_local",node="n1",severity="note"} 1`)
		fmt.Fprintln(w, `vertebra_cluster_problems{kind="other",node="n2",severity="note"} 1`)
	}))
	defer node.Close()
	server := meter.Server{Admin: node.Listener.Addr().String()}
	s := &Stage{existing: []meter.Server{server, server}}
	if warnings := clockWarnings(s.notLocal); warnings != nil {
		t.Errorf("before any reading: %q", warnings)
	}
	s.read(t.Context())
	if warnings := clockWarnings(s.notLocal); len(warnings) != 1 || !strings.HasPrefix(warnings[0], "reads at n1 and n3 were") {
		t.Errorf("got %q", warnings)
	}
}
