// Package labdisk makes a disk slow or full at a word, for tests of whole nodes, for
// `vertebra dev` and for `vertebra serve --lab-disk`.
//
// The contract:
//   - Disk.FS is the file system that it wraps, until Set says otherwise; Set counts at
//     once, for files that are open too.
//   - A slow disk delays each fsync, before it happens. Those of several files are delayed
//     side by side, as a disk with a queue does.
//   - A full disk fails what would need room and nothing else: what is there can be read,
//     removed and closed. What it says about its room agrees.
//   - Only what goes through storage.FS is concerned, which the search index does not.
//   - Volatile is a file system in memory to put under a Disk, and to take the power from.
package labdisk
