// Package dial opens connections to host names, however slow the name servers are.
//
// A resolver asks its second name server only after five seconds, which is longer than most callers wait for a
// connection. If one timeout covered both steps, a silent first name server would fail every dial. A [Dialer] therefore
// follows these rules:
//
//  1. A look-up has its own time limit, and the timeout of the connection begins after it.
//  2. A look-up outlasts a caller that gives up, and its result is remembered.
//  3. Every dial starts or joins a look-up, and uses its result if that is prompt. So a name that has moved wins.
//  4. Otherwise the dial tries a recent result. [Dialer.DialPeer] also tries older and second-hand addresses.
//
// Two kinds of gRPC client use gRPC's own resolver instead, which also gives a look-up its own time limit: that of package
// leaders, whose caller chooses the options, and the exporter of traces. A dialler would disable their proxies.
//
// The package imports no other of this module, so that every layer can use it.
package dial
