package membership

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"vertebra/lab/simnet"
)

// three starts three nodes that know each other.
func three(t *testing.T, n *network) (nodes []*Gossip, watchers []*watcher) {
	t.Helper()
	for i := range 3 {
		w := &watcher{}
		config := testConfig(n, i+1)
		config.OnEvent = w.see
		nodes, watchers = append(nodes, startGossip(t, config)), append(watchers, w)
	}
	for _, g := range nodes[1:] {
		if err := g.Join(t.Context(), []string{nodes[0].Address()}); err != nil {
			t.Fatal(err)
		}
	}
	await(t, time.Minute, "all see each other", func() bool {
		for _, g := range nodes {
			for _, id := range []string{"n1", "n2", "n3"} {
				if liveness(g, id) != Alive {
					return false
				}
			}
		}
		return true
	})
	return nodes, watchers
}

func TestNodesFindEachOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		for from := 1; from <= 3; from++ {
			for to := 1; to <= 3; to++ {
				n.Host(nodeAddress(from)).To(n.Host(nodeAddress(to))).Degrade(simnet.Conditions{Delay: 20 * time.Millisecond})
			}
		}
		nodes, watchers := three(t, n)
		got := member(nodes[2], "n2")
		if got.DataCentre != "dc2" || got.Peer != "p:1" || got.Incarnation != "inc2" || got.Address != nodeAddress(2) {
			t.Errorf("n3 sees %+v", got)
		}
		if len(watchers[2].of(Joined, "n2")) != 1 {
			t.Errorf("n3 was told %v", watchers[2].events)
		}
		await(t, time.Minute, "the round trip is measured", func() bool {
			m := member(nodes[2], "n2")
			return m.RoundTrip >= 40*time.Millisecond && m.RoundTrip < 60*time.Millisecond && !m.LastProbe.IsZero()
		})
	})
}

func TestLoadIsSpread(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes, _ := three(t, newNetwork(t))
		for number := range uint64(20) {
			nodes[0].SetLoad(Load{WritesPerSecond: number, ReadOnly: number == 19})
		}
		want := Load{WritesPerSecond: 19, ReadOnly: true}
		await(t, time.Minute, "all know the newest load", func() bool {
			return member(nodes[0], "n1").Load == want && member(nodes[1], "n1").Load == want && member(nodes[2], "n1").Load == want
		})
	})
}

func TestDeadAndLeavingNodesAreDistinguished(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		nodes, watchers := three(t, n)
		if err := nodes[1].Close(); err != nil {
			t.Fatal(err)
		}
		await(t, 10*time.Second, "the goodbye is heard", func() bool { return liveness(nodes[0], "n2") == Gone })
		n.setCut(nodeAddress(3), true)
		await(t, 3*time.Minute, "the death is noticed", func() bool { return liveness(nodes[0], "n3") == Failed })
		if len(watchers[0].of(Left, "n2")) != 1 || len(watchers[0].of(Lost, "n3")) != 1 || len(watchers[0].of(Lost, "n2")) != 0 {
			t.Errorf("n1 was told %v", watchers[0].events)
		}
	})
}

// Close returns promptly even if all nodes stop together and none receives the announcement.
func TestCloseIsPrompt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes, _ := three(t, newNetwork(t))
		began := time.Now()
		var closing sync.WaitGroup
		for _, g := range nodes {
			closing.Go(func() {
				if err := g.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		closing.Wait()
		if took := time.Since(began); took > leaveTimeout {
			t.Errorf("three nodes took %v to leave", took)
		}
	})
}

func TestPartitionHeals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		nodes, watchers := three(t, n)
		n.setCut(nodeAddress(3), true)
		await(t, 5*time.Minute, "both sides notice", func() bool {
			return liveness(nodes[0], "n3") == Failed && liveness(nodes[2], "n1") == Failed && liveness(nodes[2], "n2") == Failed
		})
		pass(time.Hour) // long after memberlist stops retrying
		n.setCut(nodeAddress(3), false)
		await(t, time.Minute, "all are back", func() bool {
			return liveness(nodes[0], "n3") == Alive && liveness(nodes[2], "n1") == Alive && liveness(nodes[2], "n2") == Alive
		})
		if len(watchers[0].of(Joined, "n3")) != 2 {
			t.Errorf("n1 was told %v", watchers[0].events)
		}
	})
}

func TestACopiedFolderIsAConflict(t *testing.T) {
	for name, incarnation := range map[string]string{"copied": "inc2", "emptied": "other"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				n := newNetwork(t)
				nodes, watchers := three(t, n)
				pass(time.Second)
				w := &watcher{}
				second := testConfig(n, 9)
				second.Node.ID, second.Node.Incarnation, second.OnEvent = "n2", incarnation, w.see
				g := startGossip(t, second)
				_ = g.Join(t.Context(), []string{nodes[0].Address()}) // whether it succeeds does not matter
				await(t, time.Minute, "the conflict is told", func() bool {
					return len(watchers[0].of(Conflict, "n2")) > 0 && len(w.of(Conflict, "n2")) > 0
				})
				reported, own := watchers[0].of(Conflict, "n2")[0], w.of(Conflict, "n2")[0]
				if reported.Was.Incarnation != incarnation || reported.Self || reported.Member.Incarnation != "inc2" || !reported.Was.Started.After(reported.Member.Started) {
					t.Errorf("n1 was told %+v", reported)
				}
				if !own.Self || !own.Member.Started.After(own.Was.Started) {
					t.Errorf("the second n2 was told %+v", own)
				}
				pass(10 * time.Minute)
				if got := member(nodes[0], "n2"); got.Address != nodeAddress(2) || len(watchers[0].of(Conflict, "n2")) != 1 {
					t.Errorf("n2 is %+v, conflicts %v", got, watchers[0].of(Conflict, "n2"))
				}
				if err := g.Close(); err != nil {
					t.Error(err)
				}
				pass(time.Minute)
				if w := watchers[0]; len(w.of(Left, "n2"))+len(w.of(Lost, "n2")) > 0 {
					t.Errorf("the second n2 said goodbye for the first: %v", w.events)
				}
			})
		})
	}
}

// A node that restarts at a new address before its failure is detected causes no conflict, since the old address does
// not respond.
func TestANodeComesBackAtAnotherAddress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		nodes, watchers := three(t, n)
		n.setCut(nodeAddress(2), true) // a crash, with no announcement
		w := &watcher{}
		again := testConfig(n, 8)
		again.Node.ID, again.Node.Incarnation, again.OnEvent = "n2", "inc2", w.see
		g := startGossip(t, again)
		if err := g.Join(t.Context(), []string{nodes[0].Address()}); err != nil {
			t.Fatal(err)
		}
		defer func() {
			for _, w := range append(watchers, w) {
				if reported := w.of(Conflict, "n2"); len(reported) > 0 && reported[0].WasAddress != "" && w != watchers[1] {
					t.Errorf("a conflict: %+v", reported)
				}
			}
		}()
		await(t, 10*time.Minute, "it is known at its new address", func() bool {
			return member(nodes[2], "n2").Address == nodeAddress(8) && liveness(nodes[2], "n2") == Alive
		})
	})
}

// Peers repeat a node's leave announcement for some seconds. It must not apply to the node's next process.
func TestRestartedNodeStaysAlive(t *testing.T) {
	for name, port := range map[string]int{"same address": 3, "new address": 8} {
		t.Run(name, func(t *testing.T) {
			for range 20 { // memberlist chooses its peers and delays at random
				bubble(t, func(t *testing.T) {
					n := newNetwork(t)
					nodes, watchers := three(t, n)
					if err := nodes[2].Close(); err != nil {
						t.Fatal(err)
					}
					await(t, time.Minute, "n1 knows that n3 has left", func() bool { return liveness(nodes[0], "n3") != Alive })
					again := testConfig(n, port)
					again.Node.ID, again.Node.Incarnation = "n3", "inc3"
					if err := startGossip(t, again).Join(t.Context(), []string{nodes[0].Address()}); err != nil {
						t.Fatal(err)
					}
					await(t, 0, "n1 sees n3 when Join returns", func() bool { return liveness(nodes[0], "n3") == Alive })
					before := len(watchers[0].of(Lost, "n3"))
					pass(time.Minute)
					if lost := watchers[0].of(Lost, "n3")[before:]; len(lost) > 0 {
						t.Errorf("n1 lost the running node: %+v", lost)
					}
				})
			}
		})
	}
}

func TestJoinTriesAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		first := startGossip(t, testConfig(n, 1))
		n.setCut(nodeAddress(1), true)
		second := startGossip(t, testConfig(n, 2))
		time.AfterFunc(30*time.Second, func() { n.setCut(nodeAddress(1), false) })
		began := time.Now()
		if err := second.Join(t.Context(), []string{nodeAddress(7), first.Address()}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 30*time.Second || took > 45*time.Second {
			t.Errorf("joined after %v", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := second.Join(ctx, []string{nodeAddress(7)}); err == nil {
			t.Error("joined nobody without an error")
		}
	})
}

// Two partitioned nodes whose join lists include themselves keep trying until they find each other.
func TestJoinRetriesAfterReachingOnlySelf(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		first := startGossip(t, testConfig(n, 1))
		if err := first.Join(t.Context(), []string{nodeAddress(1), nodeAddress(2)}); err != nil {
			t.Fatal(err)
		}
		second := startGossip(t, testConfig(n, 2))
		await(t, time.Minute, "they find each other", func() bool { return liveness(first, "n2") == Alive && liveness(second, "n1") == Alive })
	})
}

func TestKeysAuthenticateAndRotate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		nodes, _ := three(t, n)
		next := []byte("fedcba9876543210fedcba9876543210")
		strange := testConfig(n, 9)
		strange.Keys = [][]byte{next}
		stranger := startGossip(t, strange)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := stranger.Join(ctx, []string{nodes[0].Address()}); err == nil {
			t.Fatal("a node with another key joined")
		}
		for _, keys := range [][][]byte{{testKey, next}, {next, testKey}, {next}} {
			for _, g := range nodes {
				if err := g.Rotate(keys); err != nil {
					t.Fatal(err)
				}
			}
			pass(10 * time.Minute)
			for _, g := range nodes {
				if liveness(g, "n1") != Alive || liveness(g, "n2") != Alive || liveness(g, "n3") != Alive {
					t.Fatalf("a node was lost with %d keys: %+v", len(keys), g.Members())
				}
			}
		}
		if err := stranger.Join(t.Context(), []string{nodes[0].Address()}); err != nil {
			t.Fatalf("with the new key: %v", err)
		}
	})
}

// Rotate revokes several keys at once, as is needed after a leak.
func TestKeysAreDroppedTogether(t *testing.T) {
	key := func(number int) []byte { return bytes.Repeat([]byte{byte(number)}, 16) }
	for old := 1; old < maxKeys; old++ {
		bubble(t, func(t *testing.T) {
			config := testConfig(newNetwork(t), 1)
			config.Keys = nil
			for number := range old {
				config.Keys = append(config.Keys, key(number))
			}
			g := startGossip(t, config)
			if err := g.Rotate([][]byte{key(old)}); err != nil {
				t.Fatal(err)
			}
			if left := g.ring.GetKeys(); len(left) != 1 || !bytes.Equal(left[0], key(old)) {
				t.Errorf("of %d old keys %d are left", old, len(left)-1)
			}
		})
	}
}
