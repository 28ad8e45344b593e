// Package labdisk injects disk faults, for tests, `vertebra dev` and `vertebra serve --lab-disk`.
//
//   - Disk.FS behaves like the wrapped file system until [Disk.Set] is called. Faults apply immediately, even to open
//     files.
//   - A slow disk delays each fsync before performing it. Concurrent fsyncs wait in parallel.
//   - A full disk reports no free space and fails operations that need it. Files can still be read, removed and closed.
//   - Only I/O through storage.FS is affected, which excludes the search index.
//   - [Volatile] is an in-memory file system that simulates power loss.
//   - [ThinFS] injects no fault, and only makes a node of a test start sooner.
package labdisk
