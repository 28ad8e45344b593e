// Package gossipwan applies the delays, losses and partitions of a wan.Network to gossip. It is for tests and
// experiments; production nodes use memberlist's own transport.
//
//   - Each node wraps its own transport, so each direction's conditions apply once.
//   - Traffic to an address that the network does not know is unaffected.
//   - Packets sent over a cut link are lost. Streams behave like the connections of package wan.
package gossipwan
