// Package simnet provides a network and machine clocks for tests that run in a testing/synctest bubble.
//
// A Network has hosts, which listen and dial as they would over TCP and exchange gossip packets as they would over UDP.
// Nothing leaves the process. Every delivery is an event on a Bus and takes simulated time. A test can delay, cut or
// degrade each Link, and switch each Host off. A Clock can be shifted or run fast without affecting other machines.
//
// Create all of these inside the bubble that uses them:
//
//	bus := simnet.NewBus(nil)
//	go bus.Run()
//	defer bus.Close()
//	host := simnet.NewNetwork(bus, seed).Host("127.0.0.1")
//
// The time of a bubble advances only while all its goroutines are blocked on channels, timers, wait groups or condition
// variables. A goroutine that waits for a sync.Mutex stops it, so code under test must not hold a contended sync.Mutex
// while it waits for the network or for a timer.
package simnet
