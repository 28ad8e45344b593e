// Package condlock provides a mutex for critical sections that wait for a timer or for the network.
//
// The time of a testing/synctest bubble does not advance while a goroutine waits for a sync.Mutex. If the holder of that
// mutex waits for a timer, the test hangs. A goroutine that waits for a condlock.Mutex lets time advance. Use sync.Mutex
// for all other critical sections, because it is faster. Keep a condlock.Mutex off the path of requests: each waiter must
// be scheduled before the next can proceed, so on busy cores a queue of them drains slowly.
package condlock
