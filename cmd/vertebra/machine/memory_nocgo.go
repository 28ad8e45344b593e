//go:build !cgo

package machine

// storeOutsideHeap is false because without cgo pebble allocates its cache and memtables on the Go heap.
const storeOutsideHeap = false
