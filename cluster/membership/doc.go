// Package membership discovers nodes and their addresses, health and load through encrypted gossip
// (hashicorp/memberlist). Its information is only a hint; the control group decides membership and ownership.
//
//   - [Gossip.Members] returns the known nodes with their liveness and round-trip times. Config.OnEvent receives each
//     change once and in order, from one goroutine, and may call any method except Close.
//   - A second process that uses a live node's ID is never accepted. Every node that sees it, including the duplicate,
//     gets a Conflict event.
//   - Nodes that advertise a different cluster ID are not members.
//   - [Gossip.WaitForExpected] returns the same list on every bootstrap node on which it succeeds.
//   - Members, events, messages and retries are all bounded.
//
// A Gossip is safe for concurrent use.
package membership
