package membership

import (
	"testing"
	"time"
)

// A restarted node may first reach its peers in the background, after Join has reached only the node itself.
func TestContactKeepsARestartedNodeAlive(t *testing.T) {
	for range 20 { // memberlist chooses its peers and delays at random
		bubble(t, func(t *testing.T) {
			n := newNetwork(t)
			nodes, watchers := three(t, n)
			if err := nodes[2].Close(); err != nil {
				t.Fatal(err)
			}
			await(t, time.Minute, "n1 knows that n3 has left", func() bool { return liveness(nodes[0], "n3") != Alive })
			again := testConfig(n, 8)
			again.Node.ID, again.Node.Incarnation = "n3", "inc3"
			startGossip(t, again).contact(nodes[0].Address())
			await(t, 0, "n1 sees n3 after the contact", func() bool { return liveness(nodes[0], "n3") == Alive })
			before := len(watchers[0].of(Lost, "n3"))
			pass(time.Minute)
			if lost := watchers[0].of(Lost, "n3")[before:]; len(lost) > 0 {
				t.Errorf("n1 lost the running node: %+v", lost)
			}
		})
	}
}

// Memberlist rejects a node's new address until the old one has failed. The peers must then try the new one at once.
func TestCrashedNodeIsFoundAtItsNewAddress(t *testing.T) {
	for range 5 {
		bubble(t, func(t *testing.T) {
			n := newNetwork(t)
			nodes, _ := three(t, n)
			pass(time.Second)
			n.setCut(nodeAddress(3), true)
			again := testConfig(n, 8)
			again.Node.ID, again.Node.Incarnation = "n3", "inc3"
			if err := startGossip(t, again).Join(t.Context(), []string{nodes[0].Address()}); err != nil {
				t.Fatal(err)
			}
			moved := func() bool { m := member(nodes[0], "n3"); return m.Liveness == Alive && m.Address == nodeAddress(8) }
			await(t, 5*time.Minute, "the old address fails", func() bool { return moved() || liveness(nodes[0], "n3") != Alive })
			await(t, 5*time.Second, "n1 finds the new address", moved)
		})
	}
}

// The restarted node contacts nobody, and the next periodic retry is not yet due.
func TestSeekFindsANewIncarnationAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		nodes, _ := three(t, n)
		if err := nodes[2].Close(); err != nil {
			t.Fatal(err)
		}
		await(t, time.Minute, "n1 knows that n3 has left", func() bool { return liveness(nodes[0], "n3") != Alive })
		again := testConfig(n, 3)
		again.Node.Incarnation = "restarted"
		restarted := startGossip(t, again)
		nodes[0].Seek("n3", "restarted")
		await(t, 0, "n1 contacts n3", func() bool { return member(restarted, "n1").ID == "n1" })
	})
}
