//go:build cgo

package machine

// storeOutsideHeap is true because pebble allocates its cache and memtables with malloc when it can.
const storeOutsideHeap = true
