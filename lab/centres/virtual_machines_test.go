package centres

import (
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/services/pointers"
	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/lab/simnet"
)

// virtualCluster has three nodes on virtual machines that cannot notice a pause. dc1 leads every group.
type virtualCluster struct {
	*detourCluster
	far      *node
	farClock *simnet.Clock
}

func startVirtual(t *testing.T) *virtualCluster {
	v := &virtualCluster{detourCluster: &detourCluster{failingCluster: new(failingCluster)}}
	v.clients = startSmall(t, centres, func(c *cluster.Config) {
		c.SpreadLeaders, c.Machine = false, cluster.Machine{Virtual: true}
		if c.NodeID == "n3" {
			v.farClock = simnet.NewClock()
			c.Clock = v.farClock
		}
	})
	v.far = v.nodes[2]
	v.leadFrom(0)
	clustertest.Pause(t, 3*time.Second)
	return v
}

// pause pauses the far node while change runs and for three seconds more. The node gets a request before it hears from
// any other again.
func (v *virtualCluster) pause(change, request func()) {
	repair, resume := v.degradeLinks(cut, between(2, 0, 1)), v.farClock.Stop()
	change()
	clustertest.Pause(v.t, 3*time.Second)
	resume()
	var running sync.WaitGroup
	running.Go(request)
	clustertest.Pause(v.t, time.Millisecond)
	repair()
	running.Wait()
}

func (v *virtualCluster) pointerSearch() call.Request {
	query := url.Values{"subject:identifier": {"https://fhir.nhs.uk/Id/nhs-number|" + string(v.read[0].Number)}}
	return call.Request{Method: http.MethodGet, Path: "/record-locator/consumer/FHIR/R4/DocumentReference?" + query.Encode()}
}

func TestRulingOutAPauseAddsNoRoundTrip(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		v := startVirtual(t)
		var writing sync.WaitGroup
		defer writing.Wait()
		writing.Go(func() { // as tokens keep the control group changing
			for range 30 {
				writeAnother(t.Context(), v.nodes[0], 0)
			}
		})
		for i := range int64(5) {
			began := time.Now()
			patched := v.send(v.far, kindPatch, genderPatch(v.patched[0], i), http.StatusOK)
			v.patched[0].Gender = gjson.GetBytes(patched, "gender").Str
			if took := time.Since(began); took > oneCommit {
				t.Errorf("a PATCH takes %v", took)
			}
			began = time.Now()
			v.send(v.far, kindRead, v.pointerSearch(), http.StatusOK)
			if took := time.Since(began); took > oneCommit {
				t.Errorf("a search for pointers takes %v", took)
			}
		}
	})
}

func TestAPauseProlongsNoPermission(t *testing.T) {
	clustertest.RunSimulated(t, "a write of a removed application", func(t *testing.T) {
		v := startVirtual(t)
		p, remove := v.patched[0], "applications?apiKey="+v.profile.APIKey(call.Worker)
		v.get(v.far, kindRead, patientPath(p))
		v.pause(
			func() { clustertest.NoError(t, v.nodes[0].administer(t.Context(), http.MethodDelete, remove, nil)) },
			func() { v.send(v.far, kindPatch, genderPatch(p, 0), http.StatusUnauthorized) })
		read := call.Request{Method: http.MethodGet, Path: patientPath(p), Header: v.newToken(v.nodes[0], application)}
		if gender := gjson.GetBytes(v.send(v.nodes[0], kindRead, read, http.StatusOK), "gender").Str; gender != p.Gender {
			t.Error("the write was applied")
		}
	})
	clustertest.RunSimulated(t, "a write that is still allowed", func(t *testing.T) {
		v := startVirtual(t)
		v.pause(
			func() { writeAnother(t.Context(), v.nodes[0], 0) },
			func() { v.send(v.far, kindPatch, genderPatch(v.patched[0], 0), http.StatusOK) })
	})
	clustertest.RunSimulated(t, "a search for pointers", func(t *testing.T) {
		v := startVirtual(t)
		none := pointers.Permission{
			Application: v.profile.APIKey(call.Worker), Organisation: care.Organisation, Flags: []string{}, Types: []string{},
		}
		v.send(v.far, kindRead, v.pointerSearch(), http.StatusOK)
		v.pause(
			func() {
				clustertest.NoError(t, v.nodes[0].administer(t.Context(), http.MethodPost, "permissions", none))
			},
			func() { v.send(v.far, kindRead, v.pointerSearch(), http.StatusForbidden) })
	})
}
