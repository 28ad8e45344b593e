package client

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"vertebra/storage/record"
)

var patientSlots = slotRanges{{record.Subject(nhsNumber).Slot(), record.Subject(nhsNumber).Slot()}}

func TestRequestsFollowReplicasAndLeaders(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.members[1].Holds, f.members[2].Holds, f.members[2].Leads = patientSlots, patientSlots, patientSlots
		c := f.connect()
		f.expectHosts(c, read, n2, n3)
		f.expectHosts(c, write, n3)
		f.change(func() { f.members[1].Leads, f.members[2].Leads = patientSlots, nil })
		time.Sleep(2 * refreshInterval)
		f.expectHosts(c, write, n2)
		f.change(func() { f.members = f.members[:1] })
		time.Sleep(2 * refreshInterval)
		f.expectHosts(c, write, n1)
	})
}

func TestRequestsStayInTheNearestDataCentre(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.latency = map[string]time.Duration{n1: 20 * time.Millisecond, n2: time.Millisecond, n3: 5 * time.Millisecond}
		f.members[0].Holds, f.members[0].Leads, f.members[2].Holds = patientSlots, patientSlots, patientSlots
		f.members[1].DataCentre, f.members[2].DataCentre = "leeds", "leeds"
		c := f.connect()
		f.expectHosts(c, read, n3)
		f.expectHosts(c, write, n3)
	})
}

func TestClientLeavesAFailedNodeAndReturns(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.members[0].Leads = patientSlots
		c := f.connect()
		f.kill(n1)
		f.expectHosts(c, write, n2, n3) // a write that was never sent need not be idempotent
		f.start(n1)
		time.Sleep(2 * refreshInterval)
		f.expectHosts(c, write, n1)

		f.change(func() { f.latency = map[string]time.Duration{n1: time.Hour} })
		start := time.Now()
		f.expectHosts(c, idempotent, n2, n3)
		if wait := time.Since(start); wait > c.pool.config.AttemptTimeout+time.Second {
			t.Errorf("waited %v for a node that hangs", wait)
		}
	})
}

func TestClientWorksWithoutDiscovery(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.members = nil
		f.kill(n1)
		if _, err := New(t.Context(), f.config); !errors.Is(err, ErrUnavailable) {
			t.Errorf("without a live endpoint: %v", err)
		}
		f.config.Endpoints = append(f.config.Endpoints, "https://"+n2+"/")
		f.expectHosts(f.connect(), write, n2)
	})
}

func TestDiscoveryCanBeDisabled(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.config.DisableDiscovery = true
		f.kill(n1)
		c := f.connect() // a single endpoint is not checked
		f.start(n1)
		f.expectHosts(c, write, n1)
		f.config.Endpoints = append(f.config.Endpoints, "https://"+n2)
		if nodes := f.connect().Nodes(); len(nodes) != 2 || nodes[1] != (Node{Endpoint: "https://" + n2, Ready: true}) {
			t.Errorf("got %v, want only the endpoints and their health", nodes)
		}
	})
}

func TestUnverifiedNodesReceiveNothing(t *testing.T) {
	const wrongName = "n4.example.org:1"
	for name, tc := range map[string]struct {
		host                      string
		endpointsOnly, skipVerify bool
	}{
		"wrong certificate": {host: wrongName},
		"no verification":   {host: wrongName, skipVerify: true},
		"endpoints only":    {host: "n4.example.com:1", endpointsOnly: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fakeCluster) {
				f.start(tc.host)
				f.members = []member{{HTTP: tc.host, Leads: patientSlots}}
				f.config.EndpointsOnly, f.config.TLS.InsecureSkipVerify = tc.endpointsOnly, tc.skipVerify
				c := f.connect()
				f.expectHosts(c, write, n1)
				f.kill(n1)
				_, err := c.Do(t.Context(), write)
				if !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown) {
					t.Errorf("with only the discovered node: %v", err)
				}
			})
		})
	}
}

func TestInvalidDiscoveredAddressesAreSkipped(t *testing.T) {
	members := parseMembers("https://"+n1, []byte(`{"nodes": [{}, {"http": "127.0.0.1:1"}, {"http": "a@b:1"},
		{"http": "http://b:1"}, {"http": "b:1/path"}, {"http": ":1"}, {"http": "good:1"}]}`))
	if got := slices.Collect(maps.Keys(members)); !slices.Equal(got, []string{"https://good:1"}) {
		t.Errorf("accepted %v", got)
	}
}
