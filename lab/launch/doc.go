// Package launch runs programs in the background for tests and benchmarks: nodes, and the servers that they are tested
// with or compared against. The caller describes a program with an exec.Cmd, and a [Process] watches and stops it.
//
// The package imports only the standard library, because the modules bench/peers and lab/deploy use it too.
package launch
