// Package condlock provides a mutex for critical sections that wait for a timer or for the network.
//
// The time of a testing/synctest bubble does not advance while a goroutine waits for a sync.Mutex. If the holder of that
// mutex waits for a timer, the test hangs. A goroutine that waits for a condlock.Mutex lets time advance. Use sync.Mutex
// for all other critical sections, because it is faster.
package condlock
